// SPDX-License-Identifier: Apache-2.0

//! Asks a node's container runtime how a container last ended, and which cgroup driver the runtime uses.
//! `cluster` calls this when it examines the kubelet on a member's node.

use jiff::Timestamp;
use model::{CgroupDriver, Termination};
use serde_json::Value;
use tokio::time::timeout;
use tonic::transport::Channel;

use super::client::{SOCKETS, TIMEOUT, call, connect, list};
use super::wire::{
    ContainerStatusResponse, EXITED, IdRequest, PodSandboxStatusResponse, SANDBOX_READY,
    StatusRequest, StatusResponse,
};
use crate::Machine;

pub struct Inspection {
    pub last_termination: Option<Termination>,
    /// Whether the sandbox of the container that exited last is still running.
    pub is_sandbox_running: bool,
    /// The driver in effect, which a configuration file may not show. Only containerd reports it here.
    pub cgroup_driver: Option<CgroupDriver>,
    /// Whether the runtime tells the kubelet its driver, as containerd 2 does.
    pub reports_driver: bool,
}

/// Asks the first runtime that answers about the containers with these labels.
pub async fn inspect(machine: &dyn Machine, labels: &[(&str, &str)]) -> Option<Inspection> {
    for socket in SOCKETS {
        let query = async { inspect_on(&connect(machine, socket).await?, labels).await };
        if let Ok(Some(inspection)) = timeout(TIMEOUT, query).await {
            return Some(inspection);
        }
    }
    None
}

/// Queries one runtime. Returns `None` only if it cannot list its containers.
async fn inspect_on(channel: &Channel, labels: &[(&str, &str)]) -> Option<Inspection> {
    let exited = list(channel, EXITED, labels).await?.containers;
    let last = exited
        .into_iter()
        .max_by_key(|container| container.created_at);
    // If no container has exited, the IDs are empty and the first two calls find nothing.
    let (id, pod_id) = last.map_or_default(|last| (last.id, last.pod_sandbox_id));
    let (container, sandbox, status, runtime_config) = tokio::join!(
        call::<_, ContainerStatusResponse>(channel, "ContainerStatus", IdRequest { id }),
        call::<_, PodSandboxStatusResponse>(channel, "PodSandboxStatus", IdRequest { id: pod_id }),
        call::<_, StatusResponse>(channel, "Status", StatusRequest { verbose: true }),
        call::<_, ()>(channel, "RuntimeConfig", ()),
    );
    let time = |nanoseconds: i64| Timestamp::from_nanosecond(nanoseconds.into()).ok();
    Some(Inspection {
        last_termination: container
            .and_then(|response| response.status)
            .map(|status| Termination {
                exit_code: status.exit_code.into(),
                // Any other message was written by the container itself.
                message: (status.reason == "StartError").then_some(status.message),
                reason: Some(status.reason),
                started_at: time(status.started_at),
                finished_at: time(status.finished_at),
                ..Termination::default()
            }),
        is_sandbox_running: sandbox
            .and_then(|response| response.status)
            .is_some_and(|status| status.state == SANDBOX_READY),
        cgroup_driver: status.and_then(|status| parse_driver(status.info.get("config")?)),
        reports_driver: runtime_config.is_some(),
    })
}

/// Extracts only the cgroup driver, because containerd's configuration can hold registry passwords.
fn parse_driver(config: &str) -> Option<CgroupDriver> {
    let config: Value = serde_json::from_str(config).ok()?;
    let containerd = &config["containerd"];
    let runtime = containerd["runtimes"].get(containerd["defaultRuntimeName"].as_str()?)?;
    // `systemdCgroup` belongs to the old runtime, which containerd 2 has removed.
    match runtime["options"]["SystemdCgroup"] == true || config["systemdCgroup"] == true {
        true => Some(CgroupDriver::Systemd),
        false => Some(CgroupDriver::Cgroupfs),
    }
}
