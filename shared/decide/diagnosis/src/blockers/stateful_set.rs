// SPDX-License-Identifier: Apache-2.0

//! The reasons not to change the pods of a StatefulSet.

use base::plugin::Plugin;
use base::shell::join;
use model::{Exclusion, Reconciler};
use planner::{Command, Refusal, RefusalId};
use serde_json::{Value, json};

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
        let id = RefusalId::NotOursToChange;
        let namespace = join(["--namespace", &set.namespace]);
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
        let patch = json!({"updateStrategy": {"rollingUpdate": {"partition": set.replicas}}});
        let sentence = format!(
            "StatefulSet {} has an unfinished rollout, which would restart other members",
            set.name
        );
        let remedy = "If the rollout is stuck, pause it with this partition, and set the partition back after the repair.";
        let refusal = Refusal::new(RefusalId::RolloutUnfinished, sentence, remedy);
        self.with_patch(refusal, "statefulset", &set.name, &patch)
    }

    /// A joining member's pod is not ready, and its peers must still find it.
    pub fn service_refusal(&self) -> Option<Refusal> {
        let service = self
            .observation
            .stateful_set()
            .filter(|it| it.exclusion.is_none())?
            .unpublished_service
            .as_ref()?;
        let refusal = Refusal::new(
            RefusalId::AddressUnpublished,
            format!("Service {service} gives a pod no DNS name until it is ready"),
            "Publish the addresses of all pods, which restarts none of them.",
        );
        self.with_patch(
            refusal,
            "service",
            service,
            &json!({"publishNotReadyAddresses": true}),
        )
    }

    /// Adds the command that changes an object's `spec`, in a way that lasts until the end of the repair.
    fn with_patch(
        &self,
        mut refusal: Refusal,
        kind: &str,
        name: &str,
        spec: &Value,
    ) -> Option<Refusal> {
        let set = self.observation.stateful_set()?;
        let mut patch = json!({"spec": spec});
        let annotation = match set.reconciler {
            Some(Reconciler::FluxKustomization) => Some("kustomize.toolkit.fluxcd.io/reconcile"),
            Some(Reconciler::FluxHelmRelease) => Some("helm.toolkit.fluxcd.io/driftDetection"),
            Some(Reconciler::ArgoCd) => {
                refusal.remedy += " First turn off the automated sync of its Argo CD Application, which would undo that.";
                None
            }
            None => None,
        };
        if let Some(annotation) = annotation {
            patch["metadata"] = json!({"annotations": {annotation: "disabled"}});
            refusal.remedy +=
                " The annotation keeps Flux from undoing that, so remove it after the repair.";
        }
        let words = [
            "patch",
            kind,
            name,
            "--namespace",
            &set.namespace,
            "--patch",
            &patch.to_string(),
        ];
        Some(refusal.with_commands([self.commands().kubectl(&join(words))]))
    }
}
