// SPDX-License-Identifier: Apache-2.0

use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use db_report::{CheckOptions, FileSource, InspectOptions, check_source, inspect};
use diagnosis::model::{Assessment, Evidence};
use futures_util::future::join_all;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::candidate::{Candidate, candidates};
use super::copy::copy_file;
use super::evidence::{of_database, of_files};
use super::place::{Place, find};

/// How long the files of this machine are read: some gigabytes from a good disk.
const READ_DEADLINE: Duration = Duration::from_secs(10);
/// How long a copy through an engine may take.
const COPY_DEADLINE: Duration = Duration::from_secs(120);

/// How far to go for a dead member's files.
#[derive(Clone, Debug, Default)]
pub struct PostmortemOptions {
    /// Copy a database of up to so many bytes through its engine, where it is not on this machine.
    pub copy_bytes: Option<u64>,
    /// The Docker context that was named.
    pub docker_context: Option<String>,
}

/// Reads the files of members that died of them, where that is possible, and adds what they show
/// to the findings. Never fails: what cannot be read adds nothing, or why.
pub async fn add_evidence(assessment: &mut Assessment, options: &PostmortemOptions) {
    let candidates = candidates(assessment);
    let looks = join_all(candidates.iter().map(|one| look(one, options))).await;
    for (candidate, evidence) in candidates.iter().zip(looks) {
        if let Some(finding) = assessment.findings.get_mut(candidate.finding) {
            finding.evidence.extend(evidence);
        }
    }
}

async fn look(candidate: &Candidate, options: &PostmortemOptions) -> Vec<Evidence> {
    let context = options.docker_context.as_deref();
    let place = timeout(READ_DEADLINE, find(candidate, context, COPY_DEADLINE)).await;
    let (source, texts) = match place {
        Ok(Some(Place::Here { data_dir, wal_dir })) => {
            let mut source = format!("kubectl etcd-health db {}", data_dir.display());
            if let Some(wal_dir) = &wal_dir {
                source.push_str(&format!(" --wal-dir {}", wal_dir.display()));
            }
            (source, read_here(data_dir, wal_dir).await)
        }
        Ok(Some(Place::Container {
            engine,
            id,
            data_dir,
        })) => {
            let Some(limit) = options.copy_bytes else {
                return Vec::new();
            };
            let path = format!("{}/member/snap/db", data_dir.trim_end_matches('/'));
            let source = format!("{path} in {} of {}", candidate.process.name, engine.host());
            let copied = timeout(COPY_DEADLINE, copy_file(&engine, &id, &path, limit)).await;
            let texts = match copied {
                Ok(Ok(file)) => read_copy(file).await,
                Ok(Err(error)) => vec![format!("the database was not read: {error}")],
                Err(_) => vec![too_slow(COPY_DEADLINE)],
            };
            (source, texts)
        }
        Ok(None) | Err(_) => return Vec::new(),
    };
    let evidence = texts.into_iter().map(|text| Evidence {
        source: source.clone(),
        text,
    });
    evidence.collect()
}

async fn read_here(data_dir: PathBuf, wal_dir: Option<PathBuf>) -> Vec<String> {
    let work = move || {
        let options = InspectOptions {
            check: CheckOptions::for_this_machine(),
            wal_dir,
        };
        // Another user's files, or none at all: the log has said enough.
        inspect(&data_dir, &options, &|_| ())
            .map_or_else(|_| Vec::new(), |report| of_files(&report))
    };
    within(READ_DEADLINE, work).await
}

async fn read_copy(file: File) -> Vec<String> {
    let work = move || match FileSource::new(file) {
        Ok(file) => of_database(&check_source(
            &file,
            CheckOptions::for_this_machine(),
            &|_| (),
        )),
        Err(error) => vec![format!("the copy of the database cannot be read: {error}")],
    };
    within(COPY_DEADLINE, work).await
}

/// Works on a thread of its own, which nobody waits for when the time is over: the end of the
/// program ends it.
async fn within(
    deadline: Duration,
    work: impl FnOnce() -> Vec<String> + Send + 'static,
) -> Vec<String> {
    let (done, found) = oneshot::channel();
    let begun = std::thread::Builder::new().spawn(move || {
        let _ = done.send(work());
    });
    if begun.is_err() {
        return Vec::new();
    }
    match timeout(deadline, found).await {
        Ok(found) => found.unwrap_or_default(),
        Err(_) => vec![too_slow(deadline)],
    }
}

fn too_slow(deadline: Duration) -> String {
    format!(
        "the database was not read whole within {} s",
        deadline.as_secs()
    )
}
