// SPDX-License-Identifier: Apache-2.0

//! Runs the inspector where a member's files are: on its node, or in a helper container beside it.

use std::time::Duration;

use etcd_files::FileCheck;
use futures_util::future::join_all;
use machine::Machine;
use machine::container::{cleanup, names};
use model::{Observation, ProcessKind, ProcessObservation, ProcessState};
use tokio::time::timeout;

use super::{container, download};
use crate::access::Settings;
use crate::access::container_paths;

/// A report must not wait long for a failing disk. This is enough for several gigabytes on a sound one.
const TIMEOUT: Duration = Duration::from_secs(30);
/// A repair depends on the result, and `--read-db` asks for it.
const LONG_TIMEOUT: Duration = Duration::from_secs(300);

/// `copy_bytes` is the size limit from `--read-db`. Without it, no database leaves its node.
pub(crate) async fn check_members(
    observation: &mut Observation,
    settings: &Settings,
    copy_bytes: Option<u64>,
) {
    let limit = match settings.is_repair || copy_bytes.is_some() {
        true => LONG_TIMEOUT,
        false => TIMEOUT,
    };
    let mut checks = Vec::new();
    for member in observation.members.iter_mut().filter(|it| !it.answered()) {
        let Some(process) = &mut member.process else {
            continue;
        };
        // A rehearsal observes its members again and again while they start.
        let is_starting = settings.disposable.is_some() && process.state == ProcessState::Running;
        if is_starting || process.setup.files.is_some() {
            continue;
        }
        checks.push(async move {
            let found = timeout(limit, Box::pin(check(process, settings, copy_bytes))).await;
            process.setup.files = found.unwrap_or_else(|_| {
                let reason = format!("reading them took more than {} s", limit.as_secs());
                Some(FileCheck::NotChecked(reason))
            });
        });
    }
    join_all(checks).await;
}

/// Returns `None` if this access method does not reach the files, or if there are none.
async fn check(
    process: &ProcessObservation,
    settings: &Settings,
    copy_bytes: Option<u64>,
) -> Option<FileCheck> {
    let Some(machine) = settings.nodes.machine(&process.seen_on) else {
        let is_container = process.kind == ProcessKind::DockerContainer;
        let context = settings.docker_context.as_deref();
        let engine = container::engine(process, context, TIMEOUT).filter(|_| is_container)?;
        return check_in_container(&engine, process, settings, copy_bytes).await;
    };
    let Some(storage) = process.host.as_ref().and_then(|it| it.storage.as_ref()) else {
        let reason = "its data directory could not be located".to_owned();
        return Some(FileCheck::NotChecked(reason));
    };
    if storage.is_empty {
        return None;
    }
    let (data_dir, wal_dir) = (&storage.data_dir, storage.wal_dir.as_deref());
    let found = check_on(machine.as_ref(), data_dir, wal_dir).await;
    Some(match (found, copy_bytes) {
        (Ok(found), _) => found,
        (Err(_), Some(limit)) => download::from_node(machine.as_ref(), storage, limit).await,
        (Err(reason), None) => not_run(&reason),
    })
}

/// Fails with the reason if the inspector cannot run.
pub(crate) async fn check_on(
    machine: &dyn Machine,
    data_dir: &str,
    wal_dir: Option<&str>,
) -> Result<FileCheck, String> {
    let (data_dir, wal_dir) = (data_dir.into(), wal_dir.map(Into::into));
    machine
        .ask(machine::queries::CheckFiles { data_dir, wal_dir })
        .await
}

async fn check_in_container(
    engine: &docker_client::Engine,
    process: &ProcessObservation,
    settings: &Settings,
    copy_bytes: Option<u64>,
) -> Option<FileCheck> {
    let (id, data_dir) = (process.id.as_ref()?, process.config.get("data-dir")?);
    let wal_dir = process.config.get("wal-dir").filter(|it| !it.is_empty());
    let in_helper = async {
        let container = engine.inspect_container(id).await;
        let container = container.map_err(|error| error.to_string())?;
        let mut directories = [data_dir].into_iter().chain(wal_dir);
        if directories.any(|it| container_paths(&container).on_node(it).is_err()) {
            return Err("they are not in a volume".to_owned());
        }
        let name = names::unique_helper_name(&process.name);
        let helper = container::start_reader(settings, engine, &container, &name).await?;
        let found = check_on(helper.as_ref(), data_dir, wal_dir).await;
        // If this fails, the command's own clean-up tries again and reports it.
        let _ = cleanup::remove(engine, &name).await;
        found
    };
    Some(match (in_helper.await, copy_bytes) {
        (Ok(found), _) => found,
        (Err(_), Some(limit)) => download::from_container(engine, id, data_dir, limit).await,
        (Err(reason), None) => not_run(&reason),
    })
}

fn not_run(reason: &str) -> FileCheck {
    FileCheck::NotChecked(format!(
        "{reason}; `kubectl etcd-health --read-db` copies them to this machine"
    ))
}
