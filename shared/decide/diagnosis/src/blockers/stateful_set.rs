// SPDX-License-Identifier: Apache-2.0

//! The reasons not to change the pods of a StatefulSet.

use base::plugin::Plugin;
use base::shell::join;
use model::Exclusion;
use planner::{Command, Refusal, RefusalId};

use super::Check;
use crate::view::ClusterView;

pub(super) const CHECKS: &[Check] = &[
    |it| it.view.rollout_refusal(),
    |it| it.view.service_refusal(),
];

impl ClusterView<'_> {
    /// Says why no operation may touch these pods.
    pub fn exclusion_refusal(&self) -> Option<Refusal> {
        let set = self.observation.stateful_set()?;
        let refusal = |id, why: &str, remedy| {
            Refusal::new(
                id,
                format!(
                    "this tool does not change StatefulSet {}, because {why}",
                    set.name
                ),
                remedy,
            )
        };
        let (id, namespace) = (
            RefusalId::NotOursToChange,
            join(["--namespace", &set.namespace]),
        );
        Some(match set.exclusion.as_ref()? {
            Exclusion::Unnamed => refusal(
                id,
                "it is not the etcd of the control plane, and you did not select it",
                "Name its namespace.",
            )
            .with_commands([self
                .commands()
                .health_with(&[namespace, join(["--statefulset", &set.name])])]),
            Exclusion::Unreadable(error) => refusal(
                RefusalId::NoRight,
                error,
                "Ask for the Role that this command prints.",
            )
            .with_commands([Command::read(
                Plugin::Health.line_with("--rbac", &[namespace]),
            )]),
            Exclusion::Owned(owner) => refusal(
                id,
                &format!("{owner} owns it"),
                "Follow the procedure of that operator.",
            ),
            Exclusion::RestoresItself(what) => refusal(
                id,
                &format!("{what} can restore a snapshot by itself"),
                "Save a snapshot, and follow the procedure of its chart.",
            ),
            Exclusion::Unsupported(why) => refusal(
                id,
                why,
                "Save a snapshot, and follow the procedure of its chart without deleting a volume claim.",
            ),
        })
    }

    /// A repaired pod would let the rollout restart the others during the operation.
    pub fn rollout_refusal(&self) -> Option<Refusal> {
        let set = self
            .observation
            .stateful_set()
            .filter(|it| it.is_rolling_out && it.exclusion.is_none())?;
        let patch = format!(
            r#"{{"spec":{{"updateStrategy":{{"rollingUpdate":{{"partition":{}}}}}}}}}"#,
            set.replicas
        );
        let sentence = format!(
            "StatefulSet {} has an unfinished rollout, which would restart other members",
            set.name
        );
        let remedy = "If the rollout is stuck, pause it with this partition, and set the partition back after the repair.";
        Some(
            Refusal::new(RefusalId::RolloutUnfinished, sentence, remedy)
                .with_commands([self.patch_command("statefulset", &set.name, &patch)?]),
        )
    }

    /// A joining member's pod is not ready, and its peers must still find it.
    pub fn service_refusal(&self) -> Option<Refusal> {
        let service = self
            .observation
            .stateful_set()
            .filter(|it| it.exclusion.is_none())?
            .unpublished_service
            .as_ref()?;
        let command = self.patch_command(
            "service",
            service,
            r#"{"spec":{"publishNotReadyAddresses":true}}"#,
        )?;
        let sentence = format!("Service {service} gives a pod no DNS name until it is ready");
        Some(
            Refusal::new(
                RefusalId::AddressUnpublished,
                sentence,
                "Publish the addresses of all pods, which restarts none of them.",
            )
            .with_commands([command]),
        )
    }

    fn patch_command(&self, kind: &str, name: &str, patch: &str) -> Option<String> {
        let namespace = &self.observation.stateful_set()?.namespace;
        Some(self.commands().kubectl(&join([
            "patch",
            kind,
            name,
            "--namespace",
            namespace,
            "--patch",
            patch,
        ])))
    }
}
