// SPDX-License-Identifier: Apache-2.0

//! Checks the files of crashed members within time and size limits, and adds the results as evidence.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use base::plugin::Plugin;
use diagnosis::report::{Assessment, Evidence};
use etcd_files::sentences::{describe_database, describe_file_faults, describe_files, is_sound};
use etcd_files::{
    CheckOptions, FileSource, InspectOptions, WalReport, check_source, compare_with_log, inspect,
};
use futures_util::future::join_all;
use machine::Machine;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::candidate::{Candidate, candidates};
use super::copy::{CopyError, copy_file};
use super::location::{DataLocation, find};
use crate::access::DiscoveredNodes;

/// The timeout for reading files, which is enough for several gigabytes on a fast local disk.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for copying a database, or checking the copy, when `--read-db` was given.
const COPY_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Clone, Debug, Default)]
pub struct PostmortemOptions {
    /// The size limit from `--read-db`. Without it, no database is copied.
    pub copy_bytes: Option<u64>,
    pub docker_context: Option<String>,
    /// The machines that the observation reached.
    pub nodes: DiscoveredNodes,
}

/// Checks the files of crashed members, and adds the results to their findings. It never fails: an
/// unreadable file adds either nothing or the reason.
pub async fn add_evidence(assessment: &mut Assessment, options: &PostmortemOptions) {
    let candidates = candidates(assessment);
    let results = join_all(candidates.iter().map(|c| check_member_files(c, options))).await;
    for (candidate, evidence) in candidates.iter().zip(results) {
        if let Some(finding) = assessment.findings.get_mut(candidate.finding_index) {
            finding.evidence.extend(evidence);
        }
    }
}

/// Locates and checks one member's files. Returns no evidence if they cannot be reached, or need a
/// copy through Docker that `--read-db` has not allowed.
async fn check_member_files(candidate: &Candidate, options: &PostmortemOptions) -> Vec<Evidence> {
    let context = options.docker_context.as_deref();
    let search = find(candidate, &options.nodes, context, COPY_TIMEOUT);
    let (source, sentences) = match timeout(READ_TIMEOUT, search).await {
        Ok(Some(DataLocation::Local { data_dir, wal_dir })) => {
            let mut source = format!("{} db {}", Plugin::Health.name(), data_dir.display());
            if let Some(wal_dir) = &wal_dir {
                source.push_str(&format!(" --wal-dir {}", wal_dir.display()));
            }
            (source, check_local(data_dir, wal_dir).await)
        }
        Ok(Some(DataLocation::Container {
            engine,
            id,
            data_dir,
        })) => {
            let Some(limit) = options.copy_bytes else {
                return Vec::new();
            };
            let path = format!("{}/member/snap/db", data_dir.trim_end_matches('/'));
            let source = format!("{path} in {} of {}", candidate.process.name, engine.host());
            let copied = timeout(COPY_TIMEOUT, copy_file(&engine, &id, &path, limit)).await;
            let sentences = match copied {
                Ok(Ok(file)) => check_copy(file).await,
                Ok(Err(error)) => vec![format!("the database was not read: {error}")],
                Err(_) => vec![timeout_message(COPY_TIMEOUT)],
            };
            (source, sentences)
        }
        Ok(Some(DataLocation::Remote {
            machine,
            wal,
            data_dir,
        })) => {
            let limit = options
                .copy_bytes
                .map_or(READ_TIMEOUT * 3, |_| COPY_TIMEOUT);
            let sentences = match (
                timeout(limit, machine.inspect(&["describe", &data_dir, &wal])).await,
                options.copy_bytes,
            ) {
                (Ok(Ok(sentences)), _) => sentences,
                (Ok(Err(_)), Some(bytes)) => check_remote(machine.as_ref(), &data_dir, &wal, bytes)
                    .await
                    .unwrap_or_else(|error| vec![format!("the database was not read: {error}")]),
                (Ok(Err(reason)), None) => vec![format!(
                    "the files were not checked: {reason}. `--read-db` copies them to this machine"
                )],
                (Err(_), _) => vec![timeout_message(limit)],
            };
            (format!("{data_dir} on {}", machine.name()), sentences)
        }
        Ok(None) | Err(_) => return Vec::new(),
    };
    let evidence = sentences.into_iter().map(|text| Evidence {
        source: source.clone(),
        text: base::terminal::printable(&text),
    });
    evidence.collect()
}

async fn check_local(data_dir: PathBuf, wal_dir: Option<PathBuf>) -> Vec<String> {
    let work = move || {
        let options = InspectOptions {
            check: CheckOptions::for_this_machine(),
            wal_dir,
        };
        // The files may be missing or belong to another user. The finding then rests on etcd's log output.
        inspect(&data_dir, &options, /* progress */ &|_| ())
            .map_or_else(|_| Vec::new(), |report| describe_files(&report))
    };
    on_thread(READ_TIMEOUT, work).await
}

/// Checks a node's files in memory, so that the cluster's Secrets never reach the local disk.
/// `limit` is the size from `--read-db`.
pub(super) async fn check_remote(
    machine: &dyn Machine,
    data_dir: &str,
    wal: &str,
    mut limit: u64,
) -> Result<Vec<String>, CopyError> {
    let time_limit = COPY_TIMEOUT;
    let check = async {
        let database =
            read_unchanged_file(machine, &format!("{data_dir}/member/snap/db"), limit).await?;
        let (database, options) = (database.as_slice(), CheckOptions::for_this_machine());
        let mut report = check_source(&database, options, /* progress */ &|_| ());
        if !is_sound(&report) {
            return Ok(describe_database(&report));
        }
        // The database looks sound, so check the newest WAL segments that fit in the limit.
        let mut segments = BTreeMap::new();
        let mut names = machine.list(wal).await.unwrap_or_default();
        names.retain(|name| name.ends_with(".wal"));
        for name in names.into_iter().rev() {
            let Ok(bytes) = read_unchanged_file(machine, &format!("{wal}/{name}"), limit).await
            else {
                break;
            };
            limit = limit.saturating_sub(bytes.len() as u64);
            segments.insert(name, bytes);
        }
        let log = WalReport::from_segments(&segments);
        let open = |name: &str| Ok(segments.get(name).map(Vec::as_slice).unwrap_or_default());
        compare_with_log(
            &database,
            &mut report,
            &log,
            open,
            /* progress */ &|_| (),
        );
        // If no segment was read, `faults` claims that the WAL is missing, and is ignored below.
        let faults = describe_file_faults(log.faults.iter());
        // The comparison with the WAL may have found damage in the database, so its verdict is read again. A
        // sound database is mentioned only if there is no WAL fault to report.
        Ok(if segments.is_empty() || faults.is_empty() {
            describe_database(&report)
        } else if !is_sound(&report) {
            [describe_database(&report), faults].concat()
        } else {
            faults
        })
    };
    timeout(time_limit, check)
        .await
        .unwrap_or_else(|_| Ok(vec![timeout_message(time_limit)]))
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

async fn check_copy(file: File) -> Vec<String> {
    let work = move || match FileSource::new(file) {
        Ok(file) => describe_database(&check_source(
            &file,
            CheckOptions::for_this_machine(),
            /* progress */ &|_| (),
        )),
        Err(error) => vec![format!("the copy of the database cannot be read: {error}")],
    };
    on_thread(COPY_TIMEOUT, work).await
}

/// Runs `work` on a separate thread, which is abandoned after `time_limit` and ends with the program.
async fn on_thread(
    time_limit: Duration,
    work: impl FnOnce() -> Vec<String> + Send + 'static,
) -> Vec<String> {
    let (sender, result) = oneshot::channel();
    let spawned = std::thread::Builder::new().spawn(move || {
        let _ = sender.send(work());
    });
    if spawned.is_err() {
        return Vec::new();
    }
    match timeout(time_limit, result).await {
        Ok(result) => result.unwrap_or_default(),
        Err(_) => vec![timeout_message(time_limit)],
    }
}

fn timeout_message(time_limit: Duration) -> String {
    let seconds = time_limit.as_secs();
    format!("the database could not be read within {seconds} s")
}
