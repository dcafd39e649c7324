// SPDX-License-Identifier: Apache-2.0

//! Recognizes a member in a plain Docker container, and connects to the engine that runs it.

use std::time::Duration;

use async_trait::async_trait;
use base::error::ShownError;
use cluster::access::{self, Settings};
use docker_client::{Engine, EngineOptions, Environment, resolve};
use model::{ProcessKind, ProcessObservation};
use planner::{Refusal, RefusalId};

use super::names;
use super::node::DockerNode;
use crate::{MemberManager, NodeKind, NodeRequest};

const DEADLINE: Duration = Duration::from_secs(60);

pub struct Docker;

#[async_trait(?Send)]
impl NodeKind for Docker {
    fn matches(&self, request: &NodeRequest<'_>) -> bool {
        request.process.is_some_and(|process| {
            // `k8s_` marks a pod's container, which the kubelet would immediately re-create.
            process.kind == ProcessKind::DockerContainer && !process.name.starts_with("k8s_")
        })
    }

    async fn open(&self, request: &NodeRequest<'_>) -> Result<Box<dyn MemberManager>, ShownError> {
        let process = request
            .process
            .ok_or_else(|| ShownError::failed("there is no container to open"))?;
        let engine = connect_engine(request.settings, process).await?;
        // An interrupted run may have renamed the container to `NAME-before-STAMP`.
        let container = names::original_name(&process.name);
        let node = DockerNode::new(engine, container, request);
        Ok(Box::new(node) as Box<dyn MemberManager>)
    }

    /// Explains that the member has no container. Discovery leaves a note for each engine where it found no
    /// etcd. Returns `None` unless every note says "no container": an engine that failed may have the member.
    fn missing_process_refusal(&self, request: &NodeRequest<'_>) -> Option<Refusal> {
        let name = request.target_name;
        let engine_notes = &request.observation.access.without_process;
        let reports_no_container = |note: &String| note.contains("has no etcd container");
        let note = engine_notes.first()?;
        if request.process.is_some() || !engine_notes.iter().all(reports_no_container) {
            return None;
        }
        // Never advise a removal based on a member list that no quorum has confirmed.
        let has_current_list = request.observation.has_current_list();
        let remedy = if !has_current_list {
            "do not remove, replace or wipe anything until a majority of the members responds"
        } else if request.is_healthy() {
            "the member is healthy and does not run in Docker, so there is nothing to \
             replace"
        } else {
            "if etcd is a systemd service, use `--ssh USER@ADDRESS`. If its container was deleted, its settings are lost: remove the member and let the distribution join it again \
             (`rke up` for RKE, the `recover-control-plane.yml` playbook for kubespray)"
        };
        let refusal = Refusal::new(
            RefusalId::ProcessAbsent,
            format!("there is no etcd container for \"{name}\": {note}"),
            remedy,
        );
        Some(refusal.with_commands(request.remove_command().filter(|_| has_current_list)))
    }
}

/// Connects to the engine on which `process` was seen, through the node's connection if it has one.
async fn connect_engine(
    settings: &Settings,
    process: &ProcessObservation,
) -> Result<Engine, ShownError> {
    if let Some(machine) = settings.nodes.machine(&process.seen_on) {
        return machine.docker_engine().await.ok_or_else(|| {
            ShownError::unknown(format!("Docker is not responding on {}", machine.name())).with_hint(
                "start it on the node, then run the command again:\n  sudo systemctl start docker",
            )
        });
    }
    // Prefer the engine of the Docker context. The empty lists ask for no further engines.
    let by_context = settings.docker_context.as_deref();
    let targets = access::engine_targets(&[], by_context, &[], DEADLINE, DEADLINE)?;
    if let Some(target) = targets
        .into_iter()
        .find(|target| target.engine.host() == process.seen_on)
    {
        return Ok(target.engine);
    }
    // Otherwise connect to the address at which the process was seen.
    let options = EngineOptions {
        host: Some(process.seen_on.clone()),
        ..EngineOptions::default()
    };
    let environment = Environment::without_engine_choice();
    let resolved = resolve(&options, &environment)?;
    Ok(Engine::new(&resolved.endpoint)?)
}
