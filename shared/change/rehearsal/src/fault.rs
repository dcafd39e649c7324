// SPDX-License-Identifier: Apache-2.0
//! Injects the fault that a rehearsal repairs: a corrupt database that makes a member crash.

use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, Instant};

use docker_client::Engine;

use super::error::RehearsalError;
use super::tar_file::TAR_TRANSFER_TIMEOUT;
use super::{damage, request, tar_file};

/// Describes the fault to the user.
pub const DESCRIPTION: &str = "its database refers to one page twice: it panics at every start";

/// The number of restarts that counts as a crash loop.
const CRASH_LOOP_RESTARTS: u64 = 2;
/// etcd walks the whole database before it finds the fault.
const CRASH_LOOP_TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// Corrupts a member's database and waits until it crash-loops. Returns the database's size. The database
/// is downloaded to the local `directory` for the change.
pub(crate) async fn break_member(
    engine: &Engine,
    container: &str,
    directory: &Path,
) -> Result<u64, RehearsalError> {
    let break_error = |error: std::io::Error| RehearsalError::Break {
        why: error.to_string(),
    };
    engine.stop_container(container, Some(STOP_TIMEOUT)).await?;
    let tar = directory.join("database.tar");
    let snap_dir = format!("{}/member/snap", request::DATA_DIR);
    tar_file::fetch(engine, container, &format!("{snap_dir}/db"), &tar).await?;
    let (offset, database_bytes) = tar_file::locate_file(&tar).map_err(break_error)?;
    damage::duplicate_page_reference(&tar, offset).map_err(break_error)?;
    // Upload the same tar file, to preserve the owner, mode and times.
    let tar_stream = tar_file::stream_chunks(File::open(&tar).map_err(break_error)?);
    engine
        .put_archive_stream(container, &snap_dir, tar_stream, TAR_TRANSFER_TIMEOUT)
        .await?;
    fs::remove_file(&tar).map_err(break_error)?;
    engine.start_container(container).await?;
    let started = Instant::now();
    loop {
        let inspect = engine.inspect_container(container).await?;
        if inspect["RestartCount"].as_u64() >= Some(CRASH_LOOP_RESTARTS) {
            return Ok(database_bytes);
        }
        if started.elapsed() > CRASH_LOOP_TIMEOUT {
            let why = "etcd is still running".to_owned();
            return Err(RehearsalError::Break { why });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
