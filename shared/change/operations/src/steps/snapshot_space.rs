// SPDX-License-Identifier: Apache-2.0

//! Refuses a snapshot that would fill a disk, and names the files that could make room.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use base::human::pluralize;
use base::terminal::printable;
use cli::system::{DiskSpace, RESERVED_PERCENT};
use engine::{Failure, refuse};
use planner::{Refusal, RefusalId};

use super::snapshot::unwritable_refusal;

pub(super) const MB: u64 = 1_000_000;
const MAX_NAMED_FILES: usize = 5;

/// Refuses if `needed` bytes in `directory` would leave too little of its disk. Unknown free space is
/// accepted, because a failed write also stops the run before any change.
pub fn check_space(directory: &Path, needed: u64) -> Result<(), Failure> {
    let disk = DiskSpace::of(directory).map_err(|error| unwritable_refusal(directory, &error))?;
    let place = format!("\"{}\"", directory.display());
    let Some(mut sentence) = disk.and_then(|it| lack_of_room(&place, it, needed)) else {
        return Ok(());
    };
    sentence.extend(superseded_snapshots(directory));
    refuse(Refusal::new(
        RefusalId::SnapshotNoRoom,
        sentence,
        "Free that space, or choose another disk with `--snapshot-dir DIRECTORY`. Then run the command again.",
    ))
}

/// Says why `needed` bytes do not fit in `place`, if they do not.
pub(super) fn lack_of_room(place: &str, disk: DiskSpace, needed: u64) -> Option<String> {
    let missing = disk.shortfall(needed)?;
    Some(format!(
        "the snapshot needs about {} MB in {place}, where {} MB are free. {RESERVED_PERCENT}% of that disk must stay free, so {} MB are missing",
        needed.div_ceil(MB),
        disk.free_bytes / MB,
        missing.div_ceil(MB)
    ))
}

/// Names the files `etcd-CLUSTER-TIME.db` for whose cluster there is a later one. Any other file may be the
/// only copy of its data, such as those that a recovery saves.
fn superseded_snapshots(directory: &Path) -> Option<String> {
    let mut clusters = BTreeMap::<_, Vec<_>>::new();
    for entry in fs::read_dir(directory).ok()?.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if let Some(middle) = name.strip_circumfix("etcd-", ".db")
            && let Some((cluster, time)) = middle.split_once('-')
            && u64::from_str_radix(cluster, 16).is_ok()
            && base::stamp::is_stamp(time)
        {
            let bytes = entry.metadata().map_or(0, |it| it.len());
            let files = clusters.entry(cluster.to_owned()).or_default();
            files.push((time.to_owned(), printable(&name), bytes));
        }
    }
    let mut older = Vec::new();
    for mut files in clusters.into_values() {
        files.sort();
        files.pop();
        older.append(&mut files);
    }
    older.sort();
    let names = Vec::from_iter(older.iter().take(MAX_NAMED_FILES).map(|it| it.1.as_str()));
    (!older.is_empty()).then(|| {
        format!(
            ". If you no longer need to go back to them, you can delete {} there ({} MB), beginning with {}",
            pluralize(older.len() as u64, "older snapshot"),
            older.iter().map(|it| it.2).sum::<u64>().div_ceil(MB),
            names.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_leaves_five_percent_of_the_disk() {
        let disk = |free_mb| DiskSpace {
            free_bytes: free_mb * MB,
            total_bytes: 1000 * MB,
        };
        assert_eq!(lack_of_room("d", disk(60), 10 * MB), None);
        let refusal = lack_of_room("d", disk(32), 10 * MB).unwrap();
        assert!(refusal.ends_with("28 MB are missing"), "{refusal}");
    }

    #[cfg(unix)]
    #[test]
    fn the_refusal_names_only_snapshots_that_have_a_successor() {
        let directory = tempfile::tempdir().unwrap();
        for name in [
            "etcd-a1-20270101T000000Z.db",
            "etcd-a1-20270102T000000Z.db",
            "etcd-b2-20260101T000000Z.db",
            "etcd-20260101T000000Z-recover-before.db",
            "backup.db",
        ] {
            fs::write(directory.path().join(name), "a").unwrap();
        }
        // This would fit, but not beside the reserve.
        let disk = DiskSpace::of(directory.path()).unwrap().unwrap();
        let needed = disk.free_bytes.saturating_sub(disk.total_bytes / 40);
        let Err(Failure::Refused(mut refusals)) = check_space(directory.path(), needed) else {
            panic!("the snapshot was not refused");
        };
        // The start of the sentence has this machine's figures.
        let end = refusals[0].sentence.find("are missing").unwrap();
        refusals[0].sentence.replace_range(..end, "[figures] ");
        diagnosis::testing::recorded::assert_refusal(&refusals[0]);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 5);
    }
}
