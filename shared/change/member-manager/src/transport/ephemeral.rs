// SPDX-License-Identifier: Apache-2.0

//! Implements [`HelperRunner`] in an ephemeral container of the member's own pod.

use std::sync::Arc;

use async_trait::async_trait;
use kubernetes::stateful_set::{MemberPod, PodError};
use machine::Machine;
use node_helper::{Command, Outcome};
use planner::{Refusal, RefusalId};
use tokio::sync::Mutex;

use super::machine::{REQUEST_AGENT_ARGS, candidates};
use super::{Connections, HelperRunner, MachineRunner};
use crate::NodeError;

const CANNOT_START_REMEDY: &str = "Make that image or object available again, and do not restart the pod until \
    then. The kubelet can take five minutes to try again.";
const HELPER_REMEDY: &str = "Check that the data volume has free space and is not mounted with `noexec`. With an \
    image that has no shell, it must not be ReadWriteOncePod. If the node has another processor than the helper \
    was built for, pass `--helper-binary FILE`.";

pub struct EphemeralRunner {
    pub pod: MemberPod,
    description: String,
    helper_binary: Vec<u8>,
    /// Keyed by the agent's arguments. The lock keeps two requests from adding a container each.
    connections: Mutex<Connections<&'static [&'static str]>>,
}

pub fn pod_error(place: &str, namespace: &str, error: PodError) -> NodeError {
    let (id, remedy) = match error {
        PodError::Api(error) => return NodeError::Access(Box::new(error.into())),
        PodError::TimedOut(_) | PodError::Deleted => return NodeError::unexpected(place, error),
        PodError::Forbidden(_) => {
            let role = kubernetes::stateful_set_role(namespace);
            let role = role.trim_end().replace('\n', "\n  ");
            let remedy =
                format!("Ask an administrator to bind this Role to your account:\n  {role}");
            (RefusalId::NoRight, remedy)
        }
        PodError::NotAdmitted { .. } => (
            RefusalId::NotAdmitted,
            format!("Ask for an exemption from that policy in the namespace {namespace}."),
        ),
        PodError::CannotStart(_) => (RefusalId::CannotStart, CANNOT_START_REMEDY.to_owned()),
        PodError::Helper(_) => (RefusalId::HelperNotStarted, HELPER_REMEDY.to_owned()),
    };
    Refusal::new(id, format!("{place}: {error}"), remedy).into()
}

impl EphemeralRunner {
    pub fn new(pod: MemberPod, description: String, helper_binary: Vec<u8>) -> Self {
        Self {
            pod,
            description,
            helper_binary,
            connections: Mutex::new(Connections::new()),
        }
    }

    pub fn error(&self, error: PodError) -> NodeError {
        pod_error(&self.description, &self.pod.namespace, error)
    }

    async fn connect(
        &self,
        arguments: &'static [&'static str],
    ) -> Result<MachineRunner, NodeError> {
        let connections = self.connections.lock().await;
        let machine = match connections.take(|it| *it == arguments) {
            Some((_, machine)) => machine,
            None => Box::pin(self.pod.connect(&self.helper_binary, arguments))
                .await
                .map_err(|error| self.error(error))?,
        };
        connections.put(arguments, Arc::clone(&machine));
        Ok(MachineRunner::new(&self.description, machine))
    }

    /// Finds a program on the image's `PATH`.
    pub async fn find_program(&self, program: &str) -> Result<String, NodeError> {
        let machine = self.machine().await?;
        let environment = machine
            .read_text("/proc/self/environ")
            .await
            .map_err(NodeError::from_machine)?;
        let path = environment
            .split('\0')
            .find_map(|it| it.strip_prefix("PATH="));
        for candidate in candidates(program, path.unwrap_or_default()) {
            if machine.exists(&candidate).await {
                return Ok(candidate);
            }
        }
        Err(NodeError::unexpected(
            &self.description,
            format!("its image has no {program:?}"),
        ))
    }
}

#[async_trait(?Send)]
impl HelperRunner for EphemeralRunner {
    fn description(&self) -> &str {
        &self.description
    }

    fn is_concurrent(&self) -> bool {
        true
    }

    async fn send(&self, command: Command) -> Result<Vec<Outcome>, NodeError> {
        self.connect(&REQUEST_AGENT_ARGS).await?.send(command).await
    }

    async fn machine(&self) -> Result<Arc<dyn Machine>, NodeError> {
        Ok(self.connect(&["agent"]).await?.machine)
    }

    async fn program_version(&self, program: &str) -> Result<String, NodeError> {
        let path = self.find_program(program).await?;
        self.connect(&["agent"])
            .await?
            .version_in_image(&path, "")
            .await
    }

    async fn start_lock_holder(&self, database: &str) -> Result<Vec<Outcome>, NodeError> {
        self.connect(&["agent"])
            .await?
            .start_lock_holder(database)
            .await
    }
}
