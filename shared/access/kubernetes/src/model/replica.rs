// SPDX-License-Identifier: Apache-2.0

//! Interprets a pod of a StatefulSet: what starts etcd, and what an operation has done to it.

use jiff::SignedDuration;
use k8s_openapi::api::core::v1::{Container, ContainerStatus, Pod};
use model::{PodControl, ProcessState, ReplicaFacts};

use super::{EtcdPod, Mount};

/// Makes an image name invalid. The kubelet then stops the container, keeps the pod, and pulls nothing.
pub(crate) const STOPPED_SUFFIX: &str = "#stopped-by-kubectl-etcd";
/// Holds the restart count with which the container first runs after a repair. Earlier crashes are not reported.
pub(crate) const FIRST_RUN_ANNOTATION: &str = "kubectl-etcd/first-run";
/// The reasons with which a container waits for its image, or for an object that its variables name.
pub(crate) const START_ERRORS: [&str; 4] = [
    "ErrImagePull",
    "ImagePullBackOff",
    "ErrImageNeverPull",
    "CreateContainerConfigError",
];
const BITNAMI_DATA_DIR: &str = "/bitnami/etcd/data";

/// What the container runs in order to start etcd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Launcher {
    /// etcd itself, under this name.
    Etcd(String),
    Bitnami,
    /// Another program, with its arguments.
    Script(String),
}

impl Launcher {
    pub(super) fn of(container: &Container, config: &model::EtcdConfig) -> Self {
        let words = Vec::from_iter(
            container
                .command
                .iter()
                .chain(&container.args)
                .flatten()
                .map(String::as_str),
        );
        match words.first() {
            Some(first)
                if first.rsplit('/').next() == Some("etcd") && container.command.is_some() =>
            {
                Self::Etcd((*first).to_owned())
            }
            None if config.get("data-dir") == Some(BITNAMI_DATA_DIR) => Self::Bitnami,
            Some(first) if !first.starts_with('-') && first.rsplit('/').next() != Some("etcd") => {
                Self::Script(words.join(" "))
            }
            _ => Self::Etcd("etcd".to_owned()),
        }
    }

    /// Whether the container's log shows that any script has ended. Bitnami's runs etcd before that. The log of
    /// that trial is hidden, unless `image.debug` is set.
    pub fn has_reached_etcd(&self, log: &[String]) -> bool {
        if matches!(self, Self::Etcd(_)) {
            return true;
        }
        // Each message of Bitnami's scripts has this arrow.
        if *self == Self::Bitnami
            && let Some(message) = log.iter().rfind(|line| line.contains("==> "))
        {
            return message.contains("** Starting etcd **");
        }
        let last = log.iter().rfind(|line| !line.trim().is_empty());
        last.is_some_and(|line| line.starts_with("{\"level\"") || line.contains(" | "))
    }
}

pub(crate) fn stateful_set_name(pod: &Pod) -> Option<&str> {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    Some(
        &owners
            .find(|it| it.kind == "StatefulSet" && it.api_version.starts_with("apps/"))?
            .name,
    )
}

impl EtcdPod {
    pub fn data_mount(&self) -> Option<&Mount> {
        Some(Mount::holding(&self.mounts, self.process.config.get("data-dir")?)?.0)
    }

    pub fn control(&self) -> PodControl {
        self.process.replica().map_or_default(|it| it.control)
    }

    pub(super) fn add_replica_facts(&mut self, pod: &Pod, status: Option<&ContainerStatus>) {
        let mut conditions = pod
            .status
            .iter()
            .flat_map(|it| it.conditions.iter().flatten());
        let mut replica = ReplicaFacts {
            unscheduled: conditions
                .find(|it| it.type_ == "PodScheduled" && it.status == "False")
                .and_then(|it| it.message.clone()),
            claim: self.data_mount().and_then(|it| {
                Some(
                    it.volume
                        .persistent_volume_claim
                        .as_ref()?
                        .claim_name
                        .clone(),
                )
            }),
            ..ReplicaFacts::default()
        };
        let process = &mut self.process;
        let Some(facts) = &mut process.pod else {
            return;
        };
        let back_off = process.error.as_ref().and_then(|it| {
            it.strip_prefix("back-off ")?
                .split(' ')
                .next()?
                .parse::<SignedDuration>()
                .ok()
        });
        replica.starts_at = process
            .finished_at
            .zip(back_off)
            .and_then(|(end, wait)| end.checked_add(wait).ok());
        if status.is_none() && facts.phase == "Pending" {
            process.state = ProcessState::Created;
        }

        let first_run = pod
            .metadata
            .annotations
            .as_ref()
            .and_then(|it| it.get(FIRST_RUN_ANNOTATION)?.parse::<u64>().ok());
        if let Some((count, first)) = process.restart_count.zip(first_run) {
            process.restart_count = Some(count.saturating_sub(first));
            if count < first && process.state != ProcessState::Running {
                (replica.control, process.state) = (PodControl::Starting, ProcessState::Created);
                // Any other reason is left over from the stop, or from the crashes before it.
                if !START_ERRORS.contains(&process.state_text.as_str()) {
                    process.error = None;
                    "waiting for the kubelet".clone_into(&mut process.state_text);
                }
            }
            if count < first || count == first && process.state == ProcessState::Running {
                (
                    process.exit_code,
                    process.finished_at,
                    process.oom_killed,
                    facts.last_termination,
                ) = (None, None, false, None);
            }
        }
        if let Some(image) = process
            .image
            .as_ref()
            .and_then(|it| it.strip_suffix(STOPPED_SUFFIX))
        {
            (process.image, replica.control, replica.starts_at) =
                (Some(image.to_owned()), PodControl::Stopped, None);
            if process.state != ProcessState::Running {
                (process.state, process.error) = (ProcessState::Exited, None);
                "stopped by etcd-replace".clone_into(&mut process.state_text);
            }
        }
        facts.replica = Some(replica);
    }
}
