// SPDX-License-Identifier: Apache-2.0

//! The state and log of the process that runs an etcd member.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{EtcdConfig, HostFacts, PodFacts, Probe, StartChain};

/// The state of the container, pod or unit that runs etcd.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ProcessObservation {
    pub kind: ProcessKind,
    /// Name of the container, pod (`namespace/name`) or unit.
    pub name: String,
    pub id: Option<String>,
    /// Where the process was found: a Docker engine's address, a node or the API server.
    pub seen_on: String,
    /// The Kubernetes node that runs the process, if it is known.
    pub node: Option<String>,
    /// Image reference as configured.
    pub image: Option<String>,
    pub state: ProcessState,
    /// The runtime's own word for the state, such as "Restarting (2)" or "CrashLoopBackOff".
    pub state_text: String,
    /// Exit code of the last run that ended.
    pub exit_code: Option<i64>,
    pub oom_killed: bool,
    pub restart_count: Option<u64>,
    /// Start of the present or last run.
    pub started_at: Option<Timestamp>,
    pub finished_at: Option<Timestamp>,
    /// The container runtime's error after a failed start. For a systemd service, this field instead holds
    /// the reason why the service must not be started.
    pub error: Option<String>,
    /// Restart policy, such as "always".
    pub restart_policy: Option<String>,
    /// etcd's configuration as the flags and environment of this process give it.
    pub config: EtcdConfig,
    pub log: Probe<LogTail>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<PodFacts>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<HostFacts>,
    #[serde(flatten)]
    pub setup: ProcessSetup,
}

/// What the definition and the files of a container or unit show besides etcd's settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProcessSetup {
    /// The Docker network or container outside which its URLs have no meaning.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub private_scope: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub limits: Vec<ConfiguredLimit>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compose_project: Option<String>,
    /// The stopped containers that a replacement has left in the same Compose service.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub compose_duplicates: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failing_unit: Option<FailingUnit>,
    #[serde(skip_serializing_if = "StartChain::is_empty")]
    pub start_chain: StartChain,
    /// `None` if the member serves, or if the access method does not reach its files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<etcd_files::FileCheck>,
    /// Only read on Talos, for a member with a fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reset: Option<crate::TalosReset>,
}

/// RKE2's unit, if it is stopped or keeps failing while its etcd pod runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailingUnit {
    pub name: String,
    pub state_text: String,
    /// The log signature with which its journal ends. The line itself could quote the join token.
    pub signature: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfiguredLimit {
    pub resource: Resource,
    /// The limit as it is written, such as `--cpus 0.5`.
    pub setting: String,
    /// Where it is set.
    pub source: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Resource {
    Cpu,
    Memory,
    Io,
}

impl ProcessObservation {
    /// A process about which nothing else is known.
    pub fn new(kind: ProcessKind, name: String, state: ProcessState) -> Self {
        Self {
            kind,
            name,
            state,
            ..Self::default()
        }
    }

    /// The raft state in its files, if their member list has this process. A restored database may list others.
    pub fn stored_membership(&self) -> Option<&crate::StoredRaftState> {
        let storage = self.host.as_ref()?.storage.as_ref()?;
        let id = storage.identity?.member;
        storage
            .raft
            .as_ref()
            .filter(|raft| raft.members.iter().any(|it| it.id == id))
    }

    /// Why a stopped service must not simply be started.
    pub fn start_hazard(&self) -> Option<&str> {
        self.error
            .as_deref()
            .filter(|_| self.kind == ProcessKind::LocalProcess)
    }

    /// Whether the runtime restarted the process so recently that this may be one run of a crash loop.
    pub fn has_just_restarted(&self, now: Timestamp) -> bool {
        let is_recent = |started| now.duration_since(started).as_secs() < 10;
        self.state == ProcessState::Running
            && self.restart_count > Some(0)
            && self.started_at.is_some_and(is_recent)
    }

    /// Whether its restarts can be crashes of etcd on its own data.
    pub fn may_be_crashing(&self) -> bool {
        let chain = &self.setup.start_chain;
        chain.breaks.is_empty() && chain.other_data.is_empty() && self.restart_count != Some(0)
    }

    /// Whether this is a pod, or a container that a kubelet created for one.
    pub fn is_kubelet_managed(&self) -> bool {
        self.kind == ProcessKind::Pod
            || (self.kind == ProcessKind::DockerContainer && self.name.starts_with("k8s_"))
    }

    /// Whether this is a Docker container that no kubelet manages.
    pub fn is_plain_container(&self) -> bool {
        self.kind == ProcessKind::DockerContainer && !self.is_kubelet_managed()
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProcessKind {
    /// A container of a Docker engine (or Podman's compatible socket).
    DockerContainer,
    Pod,
    /// A systemd unit or plain process, on this machine or on a node reached over ssh.
    #[default]
    LocalProcess,
    /// The service that Talos runs on each control-plane node.
    TalosService,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProcessState {
    Running,
    /// Frozen by `docker pause` or SIGSTOP.
    Paused,
    /// Waits to be started again after a failure.
    Restarting,
    /// Exited, and will not be restarted.
    Exited,
    /// Created but never started.
    Created,
    #[default]
    Unknown,
}

/// The end of a log, without the framing that the container runtime adds to each line.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LogTail {
    /// The origin of the log, such as "docker logs etcd on ssh://…".
    pub source: String,
    /// The lines, oldest first. Not part of the JSON output unless asked for.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub lines: Vec<String>,
}
