// SPDX-License-Identifier: Apache-2.0

//! Measures what fills the file system of a member's data.

use std::cmp::Reverse;

use diagnosis::model::{DiskEntry, FileSystem};
use futures_util::future::join_all;
use machine::Machine;

const MAX_ENTRIES: usize = 4;
/// Measuring a node's container images can take minutes. `du` prints each entry when it is done.
const MEASURING_SECONDS: &str = "2";

/// Describes the fullest file system that holds one of `trees`, which are the member's own files.
pub(super) async fn read(
    machine: &dyn Machine,
    data_dir: &str,
    trees: &[String],
) -> Option<FileSystem> {
    let data_dir = machine.real_path(data_dir).await.ok()?;
    let mut found = Vec::new();
    for path in [&data_dir].into_iter().chain(trees) {
        let command = [
            "df",
            "-B1",
            "--output=size,avail,itotal,iavail,target",
            path,
        ];
        let output = machine.run(&command).await.ok()?;
        found.push((parse_df(&String::from_utf8_lossy(&output.stdout))?, path));
    }
    let (mut system, path) = found
        .into_iter()
        .min_by_key(|(it, _)| (!it.is_out_of_inodes, it.free_bytes))?;
    let mut directories = ancestors(path, &system.mount_point);
    directories.retain(|directory| trees.iter().all(|tree| tree != directory));
    let results = join_all(
        directories
            .iter()
            .map(|directory| measure(machine, directory, &directories)),
    )
    .await;
    system.is_fully_measured = results.iter().all(|(_, is_complete)| *is_complete);
    let entries = results.into_iter().flat_map(|(entries, _)| entries);
    let holds_data = |entry: &DiskEntry| {
        trees
            .iter()
            .chain([path])
            .any(|own| ancestors(own, "/").contains(&entry.path.as_str()))
    };
    system.largest = entries.filter(|entry| !holds_data(entry)).collect();
    system.largest.sort_by_key(|entry| Reverse(entry.bytes));
    system.largest.truncate(MAX_ENTRIES);
    Some(system)
}

/// The path and the directories above it, up to the mount point.
fn ancestors<'a>(path: &'a str, mount_point: &str) -> Vec<&'a str> {
    let parents = path
        .rmatch_indices('/')
        .filter_map(|(end, _)| path.get(..end.max(1)));
    [path]
        .into_iter()
        .chain(parents)
        .filter(|it| it.len() >= mount_point.len())
        .collect()
}

/// The entries of a directory, and whether all were measured. Those in `all` have their own call.
async fn measure(machine: &dyn Machine, directory: &str, all: &[&str]) -> (Vec<DiskEntry>, bool) {
    let mut command = vec![
        "timeout",
        MEASURING_SECONDS,
        "du",
        "-xa0",
        "-B1",
        "-d1",
        "-t1M",
    ];
    for below in all.iter().filter(|other| other.len() > directory.len()) {
        command.extend(["--exclude", below]);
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
