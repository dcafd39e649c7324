// SPDX-License-Identifier: Apache-2.0

//! Advice for a kubeadm member that the operator stopped by moving its manifest.

use model::{ACTIVE_MANIFEST, EtcdConfig, Observation, ProcessObservation, STOPPED_MANIFEST, Via};
use planner::script::bash;

use crate::commands::{Commands, ssh};

/// Returns script lines that move the manifest to [`STOPPED_MANIFEST`], unless that is already done.
pub(crate) fn move_manifest_away() -> [String; 2] {
    [
        "mkdir -p /etc/kubernetes/kubectl-etcd".to_owned(),
        format!(
            "test ! -e {ACTIVE_MANIFEST} || mv -T --backup=numbered {ACTIVE_MANIFEST} {STOPPED_MANIFEST}"
        ),
    ]
}

/// Returns a script after which etcd no longer runs. A kubelet that has not reached an API server would leave
/// the pod running, and after SIGTERM, etcd can still answer its peers for a minute.
pub(crate) fn static_pod_stop_script() -> String {
    let stop = [
        "systemctl try-restart kubelet",
        "pkill -KILL -x etcd || test $? = 1",
    ];
    bash(&[move_manifest_away(), stop.map(str::to_owned)].concat())
}

/// Says how to let the plugins check the member. Moving the manifest back would start it unchecked.
pub fn moved_manifest_hint() -> String {
    format!(
        "If etcd was stopped on kubeadm by moving its manifest, make sure that the file is at \
         {STOPPED_MANIFEST} on each such node, creating the directory if necessary. etcd then stays stopped, \
         and its data can be checked."
    )
}

/// Returns the command that starts the static pod on the machine at `address`, unless its settings forbid it.
pub fn static_pod_start_command(
    observation: &Observation,
    address: &str,
    settings: &EtcdConfig,
    has_active_manifest: bool,
) -> Option<String> {
    if settings.is_true("force-new-cluster") {
        return None;
    }
    // A kubelet whose API server is down can ignore a new manifest for minutes, unless it is restarted.
    let mut command = "systemctl restart kubelet".to_owned();
    if !has_active_manifest {
        let activate = format!("mv -nT {STOPPED_MANIFEST} {ACTIVE_MANIFEST}");
        command = bash(&[activate, command]);
    }
    match observation.access.via {
        Via::Local => Some(format!("sudo {command}")),
        Via::Ssh => Some(ssh(address, &command)),
        _ => None,
    }
}

/// The command that brings a stopped or paused member back.
pub fn start_command(observation: &Observation, process: &ProcessObservation) -> Option<String> {
    match process.state {
        model::ProcessState::Paused => Commands(observation).unpause_command(process),
        _ => Commands(observation).start_command(process),
    }
}
