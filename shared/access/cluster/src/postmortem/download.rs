// SPDX-License-Identifier: Apache-2.0

//! Checks a copy of a member's files, if `--read-db` allows one and the inspector cannot run.

use std::collections::BTreeMap;

use docker_client::Engine;
use etcd_files::{CheckOptions, FileCheck, FileSource, WalReport, check_source, compare_with_log};
use machine::Machine;
use model::StorageFacts;

use super::copy::{CopyError, copy_file};

/// Checks the files in memory, so that the cluster's Secrets never reach the local disk.
pub(super) async fn from_node(
    machine: &dyn Machine,
    storage: &StorageFacts,
    mut limit: u64,
) -> FileCheck {
    let path = format!("{}/member/snap/db", storage.data_dir);
    let database = match read_unchanged_file(machine, &path, limit).await {
        Ok(database) => database,
        Err(error) => return not_read(&error),
    };
    let (database, options) = (database.as_slice(), CheckOptions::for_this_machine());
    let mut report = check_source(&database, options, /* progress */ &|_| ());

    let default_wal_dir = format!("{}/member/wal", storage.data_dir);
    let wal_dir = storage.wal_dir.as_ref().unwrap_or(&default_wal_dir);
    let mut names = machine.list(wal_dir).await.unwrap_or_default();
    names.retain(|name| name.ends_with(".wal"));
    let mut segments = BTreeMap::new();
    for name in names.iter().rev() {
        let Ok(bytes) = read_unchanged_file(machine, &format!("{wal_dir}/{name}"), limit).await
        else {
            break;
        };
        limit = limit.saturating_sub(bytes.len() as u64);
        segments.insert(name.clone(), bytes);
    }
    let log = WalReport::from_segments(&segments);
    let open = |name: &str| Ok(segments.get(name).map(Vec::as_slice).unwrap_or_default());
    compare_with_log(&database, &mut report, &log, open, &|_| ());
    // Without a segment, the only fault is that the log is missing.
    let faults = log.faults.iter().filter(|_| !segments.is_empty());
    partly_read(FileCheck::of_parts(Some(&report), faults))
}

pub(super) async fn from_container(
    engine: &Engine,
    container: &str,
    data_dir: &str,
    limit: u64,
) -> FileCheck {
    let path = format!("{}/member/snap/db", data_dir.trim_end_matches('/'));
    let copy = async {
        Ok(FileSource::new(
            copy_file(engine, container, &path, limit).await?,
        )?)
    };
    match copy.await {
        Ok(file) => {
            let report = check_source(&file, CheckOptions::for_this_machine(), &|_| ());
            partly_read(FileCheck::of_parts(Some(&report), [].iter()))
        }
        Err(error) => not_read(&error),
    }
}

/// A copy lacks the raft snapshots and may lack the log, so it can show damage but not that there is none.
fn partly_read(found: FileCheck) -> FileCheck {
    match found {
        FileCheck::Sound => FileCheck::NotChecked(
            "every page of the database is sound, but the other files were not all read".to_owned(),
        ),
        found => found,
    }
}

fn not_read(error: &CopyError) -> FileCheck {
    FileCheck::NotChecked(format!("the database was not read: {error}"))
}

/// Reads a whole file. Fails if it exceeds `limit` bytes or changes during the read.
async fn read_unchanged_file(
    machine: &dyn Machine,
    path: &str,
    limit: u64,
) -> Result<Vec<u8>, CopyError> {
    let before = machine.metadata(path).await?;
    let bytes = before.size_bytes;
    if bytes > limit {
        return Err(CopyError::TooLarge { bytes });
    }
    let content = machine.read_range(path, 0, bytes).await?;
    // A mix of old and new pages would look like damage.
    if machine.metadata(path).await? != before {
        return Err(std::io::Error::other("etcd modified the file while it was being read").into());
    }
    Ok(content)
}
