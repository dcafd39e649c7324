// SPDX-License-Identifier: Apache-2.0

//! Recognizes a pod of a StatefulSet, and checks that it may be changed.

use std::rc::Rc;
use std::time::Duration;

use async_trait::async_trait;
use base::error::ShownError;
use diagnosis::view::ClusterView;
use kubernetes::stateful_set::MemberPod;
use model::NodeObservation;
use planner::{Refusal, RefusalId};

use super::replica::Replica;
use crate::transport::ephemeral::{EphemeralRunner, pod_error};
use crate::{MemberManager, NodeKind, NodeRequest};

pub struct StatefulSet;

/// `None` if the user may not list the nodes.
fn node<'a>(request: &NodeRequest<'a>) -> Option<&'a NodeObservation> {
    let name = request.process?.node.as_ref()?;
    request
        .observation
        .kubernetes
        .as_ref()?
        .nodes
        .iter()
        .find(|it| it.name == *name)
}

#[async_trait(?Send)]
impl NodeKind for StatefulSet {
    fn matches(&self, request: &NodeRequest<'_>) -> bool {
        request
            .observation
            .stateful_set()
            .is_some_and(|it| it.exclusion.is_none())
            && request
                .process
                .and_then(|it| it.replica())
                .is_some_and(|it| it.unscheduled.is_none())
            && node(request).is_none_or(|it| it.ready == Some(true))
    }

    async fn open(&self, request: &NodeRequest<'_>) -> Result<Box<dyn MemberManager>, ShownError> {
        let view = ClusterView::new(request.observation);
        if let Some(refusal) = view.rollout_refusal() {
            return Err(refusal.to_error());
        }
        if let Some(path) = request.aside_dir {
            return Err(ShownError::usage(format!(
                "the old data of a StatefulSet cannot be moved to \"{path}\""
            ))
            .with_hint(
                "omit it, and enlarge the volume claim if it has no room for the old data",
            ));
        }
        let (namespace, name) = request
            .process
            .and_then(|it| it.name.split_once('/'))
            .unwrap_or_default();
        let place = format!("pod {namespace}/{name}");
        let failed = |error| pod_error(&place, namespace, error);
        let pod = MemberPod::open(request.kubernetes_api().await?, namespace, name)
            .await
            .map_err(failed)?;
        let state = pod.state().await.map_err(failed)?;
        pod.check_access(&state).await.map_err(failed)?;
        pod.check_start(&state, Duration::MAX)
            .await
            .map_err(failed)?;
        // The check may have added a container.
        let state = pod.state().await.map_err(failed)?;
        let architecture = pod.architecture(&state).await;
        let helper = request
            .settings
            .helper
            .load_binary(architecture.as_deref().unwrap_or("amd64"))
            .map_err(|why| {
                ShownError::refused(why)
                    .with_hint("pass a helper for that architecture with `--helper-binary FILE`")
            })?;
        let is_recreatable = request
            .observation
            .stateful_set()
            .is_some_and(|it| it.recreatable_pods.contains(&pod.name));
        Ok(Box::new(Replica {
            runner: Rc::new(EphemeralRunner::new(pod, place, helper)),
            may_recreate: is_recreatable && node(request).is_none_or(|it| !it.unschedulable),
            join_refusal: view.service_refusal(),
            version: Default::default(),
            initial: state,
        }))
    }

    fn missing_process_refusal(&self, request: &NodeRequest<'_>) -> Option<Refusal> {
        request.observation.stateful_set()?;
        let view = ClusterView::new(request.observation);
        view.exclusion_refusal().or_else(|| {
            let sentence = format!("{} has no pod on a node that is ready", request.target_name);
            Some(
                Refusal::new(
                    RefusalId::NodeUnreachable,
                    sentence,
                    "Bring its pod back first, as the health report advises.",
                )
                .with_commands([view.commands().health_command()]),
            )
        })
    }
}
