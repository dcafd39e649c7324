// SPDX-License-Identifier: Apache-2.0

//! Asks the member's manager about its links, and adds what the node shows about the data.

use std::sync::Arc;
use std::time::Duration;

use machine::Machine;
use model::{
    Definition, NodeCheck, ProcessKind, ProcessObservation, ProcessState, StartChain, Unmapped,
};
use tokio::time::timeout;

use super::evidence::ScriptError;
use super::kernel::KernelLog;
use super::{dormant, kubelet, mounts, other_data, service, static_pod};
use crate::access::nodes::Installation;

/// The kubelet and the runtime of a member that runs are not examined, which would take more round trips.
pub async fn follow(
    machine: &Arc<dyn Machine>,
    installation: Option<&Installation>,
    definition: impl Future<Output = Option<Definition>>,
    process: &ProcessObservation,
    limit: Duration,
) -> StartChain {
    let (node, mut chain) = (machine.as_ref(), process.setup.start_chain.clone());
    let is_down = !matches!(process.state, ProcessState::Running | ProcessState::Paused);
    let mut failures = Vec::new();
    let manager = async {
        match installation {
            Some(installation) if process.is_kubelet_managed() => {
                static_pod::examine(node, installation, is_down, &mut failures).await
            }
            _ if process.kind == ProcessKind::DockerContainer && is_down => Some((
                kubelet::stopped_runtime(node, &["dockerd", "podman"], "docker").await,
                Vec::new(),
            )),
            Some(installation) if process.kind == ProcessKind::LocalProcess => {
                service::examine(node, installation.unit.as_ref()?, process).await
            }
            _ => None,
        }
    };
    let data = async {
        let definition = definition.await?;
        let seen = process.config.get("data-dir")?;
        let (running_in, home) = ((!is_down).then_some(seen), definition.paths.on_node(seen));
        let wal_dir = process
            .config
            .get("wal-dir")
            .and_then(|it| definition.paths.on_node(it).ok());
        let data_dir = home.clone().ok();
        let directories = Vec::from_iter(data_dir.iter().chain(&wal_dir).map(String::as_str));
        let search = async {
            match &home {
                // The member's own directory would be taken for another one.
                Err(Unmapped::Unknown { .. }) => Ok(other_data::Found::default()),
                _ => other_data::find(node, installation, process, &definition.paths).await,
            }
        };
        let log = async {
            // A log directory outside the mounts cannot be seen from the node.
            let is_visible = process.config.get("wal-dir").is_none() || wal_dir.is_some();
            let data_dir = data_dir.as_deref().filter(|_| !is_down && is_visible)?;
            dormant::missing_log(node, process, data_dir, wal_dir.as_deref()).await
        };
        let kernel = async {
            let data_dir = data_dir.as_deref().filter(|_| is_down)?;
            let log = timeout(limit, KernelLog::read(node, data_dir)).await;
            Some(log.unwrap_or(Err(ScriptError::TimedOut)))
        };
        let (log, kernel, unmounted, others) = tokio::join!(
            log,
            kernel,
            mounts::examine(node, &directories, running_in),
            timeout(limit, search)
        );
        Some((
            home,
            log,
            kernel,
            unmounted,
            others.unwrap_or(Err(ScriptError::TimedOut)),
        ))
    };
    // A runtime that hangs takes one timeout of its own to detect.
    let next_start = async {
        let installation = installation.filter(|_| !is_down);
        tokio::join!(
            dormant::disabled_service(node, installation),
            dormant::changed_directory(node, installation, process)
        )
    };
    let (manager, data, next_start) = tokio::join!(
        timeout(limit * 2, manager),
        timeout(limit * 2, data),
        timeout(limit * 2, next_start)
    );
    let (disabled, changed) = next_start.unwrap_or_default();
    chain.dormant.extend(disabled.into_iter().chain(changed));
    match manager {
        Ok(Some((broken, settings))) => {
            chain.breaks.extend(broken);
            chain.settings.extend(settings);
        }
        Ok(None) => {}
        Err(_) => failures.push(ScriptError::TimedOut),
    }
    for error in failures {
        chain.add_failure(NodeCheck::Supervisor, error);
    }
    match data {
        Ok(Some((home, log, kernel, unmounted, others))) => {
            if is_down && let Err(error @ Unmapped::Unknown { .. }) = &home {
                chain.add_failure(NodeCheck::Mounts, error);
            }
            chain.data_home = home.into();
            if let Some(kernel) = kernel {
                KernelLog::record(kernel, &mut chain);
            }
            chain.dormant.extend(log);
            match unmounted {
                Ok(found) => chain.breaks.extend(found),
                Err(error) => chain.add_failure(NodeCheck::Mounts, error),
            }
            match others {
                Ok(found) => {
                    chain.other_data = found.data;
                    for reason in found.unreadable {
                        chain.add_failure(NodeCheck::OtherData, reason);
                    }
                }
                Err(error) => chain.add_failure(NodeCheck::OtherData, error),
            }
        }
        Ok(None) => {}
        Err(_) => {
            chain.add_failure(NodeCheck::Mounts, ScriptError::TimedOut);
            chain.add_failure(NodeCheck::OtherData, ScriptError::TimedOut);
        }
    }
    chain.breaks.sort_by_key(|found| found.link);
    chain
}
