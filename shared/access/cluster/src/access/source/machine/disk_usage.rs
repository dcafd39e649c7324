// SPDX-License-Identifier: Apache-2.0

//! Measures what fills the file system of a member that has logged "no space left".

use std::cmp::Reverse;

use futures_util::future::join_all;
use machine::Machine;
use model::{DiskEntry, FileSystem};

/// How many of the largest files and directories are reported.
const MAX_ENTRIES: usize = 4;
/// Limits `du`, which can take minutes on container images. The entries printed until then are used.
const DU_TIMEOUT_SECONDS: &str = "2";

/// Describes the fullest file system among those of `data_dir` and `etcd_dirs` (`member` and the WAL).
pub(super) async fn read(
    machine: &dyn Machine,
    data_dir: &str,
    etcd_dirs: &[String],
) -> Option<FileSystem> {
    let data_dir = machine.real_path(data_dir).await.ok()?;
    let mut file_systems = Vec::new();
    for path in [&data_dir].into_iter().chain(etcd_dirs) {
        let columns = "--output=size,avail,itotal,iavail,target";
        let output = machine.run(&["df", "-B1", columns, path]).await.ok()?;
        file_systems.push((parse_df(&String::from_utf8_lossy(&output.stdout))?, path));
    }
    // A file system without free inodes counts as the fullest.
    let (mut file_system, path) = file_systems
        .into_iter()
        .min_by_key(|(usage, _)| (!usage.is_out_of_inodes, usage.free_bytes))?;
    // Look for other large files in each directory from etcd's up to the mount point.
    let mut directories = ancestors(path, &file_system.mount_point);
    directories.retain(|directory| etcd_dirs.iter().all(|etcd_dir| etcd_dir != directory));
    let mut measurements = Vec::new();
    for directory in &directories {
        measurements.push(measure(machine, directory, &directories));
    }
    let results = join_all(measurements).await;
    file_system.is_fully_measured = results.iter().all(|(_, is_complete)| *is_complete);
    let entries = results.into_iter().flat_map(|(entries, _)| entries);
    // etcd's directories and their parents are not reported, because their sizes include the data.
    let holds_data = |entry: &DiskEntry| {
        etcd_dirs
            .iter()
            .chain([path])
            .any(|data_path| ancestors(data_path, "/").contains(&entry.path.as_str()))
    };
    let mut largest: Vec<DiskEntry> = entries.filter(|entry| !holds_data(entry)).collect();
    largest.sort_by_key(|entry| Reverse(entry.bytes));
    largest.truncate(MAX_ENTRIES);
    file_system.largest = largest;
    Some(file_system)
}

/// Returns the path and the directories above it, up to the mount point.
fn ancestors<'a>(path: &'a str, mount_point: &str) -> Vec<&'a str> {
    // `max(1)` keeps the slash of the root directory.
    let parents = path
        .rmatch_indices('/')
        .filter_map(|(end, _)| path.get(..end.max(1)));
    [path]
        .into_iter()
        .chain(parents)
        .filter(|ancestor| ancestor.len() >= mount_point.len())
        .collect()
}

/// Returns the sizes of a directory's entries of 1 MiB or more, and whether `du` succeeded.
/// Subdirectories in `measured_dirs` are skipped, because each has its own call.
async fn measure(
    machine: &dyn Machine,
    directory: &str,
    measured_dirs: &[&str],
) -> (Vec<DiskEntry>, bool) {
    // `du` stays on one file system (-x), includes files (-a), ends entries with NUL (-0), counts bytes
    // (-B1) and lists one level (-d1).
    let mut command = vec!["timeout", DU_TIMEOUT_SECONDS];
    command.extend(["du", "-xa0", "-B1", "-d1", "-t1M"]);
    for other in measured_dirs {
        if other.len() > directory.len() {
            command.extend(["--exclude", other]);
        }
    }
    command.push(directory);
    let output = machine.run(&command).await.unwrap_or_default();
    let text = String::from_utf8_lossy(&output.stdout);
    let entries = text.split('\0').filter_map(|line| {
        let (bytes, path) = line.split_once('\t')?;
        Some(DiskEntry {
            path: path.to_owned(),
            bytes: bytes.parse().ok()?,
        })
    });
    (entries.collect(), output.code == Some(0))
}

/// Parses the line below the header of `df`, such as `900 10 64 0 /mnt`.
fn parse_df(text: &str) -> Option<FileSystem> {
    let (numbers, mount_point) = text.lines().nth(1)?.split_once('/')?;
    let [total, free, inodes, free_inodes] = numbers.split_whitespace().collect::<Vec<_>>()[..]
    else {
        return None;
    };
    Some(FileSystem {
        mount_point: format!("/{mount_point}"),
        total_bytes: total.parse().ok()?,
        free_bytes: free.parse().ok()?,
        // Btrfs has no fixed number of inodes, and reports zero for both.
        is_out_of_inodes: inodes != "0" && free_inodes == "0",
        ..FileSystem::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_search_ends_at_the_mount_point() {
        assert_eq!(
            ancestors("/var/lib/etcd", "/"),
            ["/var/lib/etcd", "/var/lib", "/var", "/"]
        );
        assert_eq!(
            ancestors("/mnt/a b/etcd", "/mnt/a b"),
            ["/mnt/a b/etcd", "/mnt/a b"]
        );
    }

    #[test]
    fn a_file_system_without_an_inode_limit_is_not_out_of_inodes() {
        let parse = |line| {
            parse_df(&format!(
                "1B-blocks Avail Inodes IFree Mounted on\n{line}\n"
            ))
            .unwrap()
        };
        assert!(!parse(" 900 10 0 0 /").is_out_of_inodes);
        let full = parse(" 900 10 64 0 /mnt/a b");
        assert!(full.is_out_of_inodes);
        assert_eq!(
            (full.mount_point.as_str(), full.free_bytes),
            ("/mnt/a b", 10)
        );
    }
}
