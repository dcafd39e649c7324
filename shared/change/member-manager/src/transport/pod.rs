// SPDX-License-Identifier: Apache-2.0

//! Implements [`HelperRunner`] through the Kubernetes API, with two privileged pods on the node. One serves
//! requests. The other, the *lock holder*, keeps etcd's database locked even if this process dies.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base::error::{Explain as _, ShownError};
use jiff::Timestamp;
use kubernetes::KubeTarget;
use kubernetes::helper_pod::{HelperPod, HelperPodError, HelperPodSpec, safe_name};
use machine::CommandOutput;
use node_helper::{Command, Outcome};
use planner::{Refusal, RefusalId};

use super::machine::{DEADLINE, REQUEST_AGENT_ARGS};
use super::{Connections, HelperRunner, MachineRunner, lock_holders};
use crate::NodeError;
use model::definition::is_at_or_below;

const NAMESPACE: &str = "kube-system";
/// How often a read is tried with `READ_DEADLINE`, before a last attempt with `DEADLINE`.
const READ_ATTEMPTS: u32 = 2;
const READ_DEADLINE: Duration = Duration::from_secs(15);
/// The node helper commands that make no lasting change, and are therefore safe to repeat.
const REPEATABLE: [&str; 7] = ["stat", "tree", "read", "head", "space", "probe", "holders"];
/// The kubelet ends an abandoned helper pod after this time. A run that still needs one creates another.
const POD_LIFETIME_SECONDS: u64 = 3600;

pub struct PodRunner {
    pub api: Arc<KubeTarget>,
    pub description: String,
    pub node: String,
    pub run_id: String,
    /// The image of the helper pods. Only `etcd --version` is run from it.
    pub image: String,
    /// Whether the image may be pulled, which is so only if the user named it with `--helper-image`.
    pub may_pull: bool,
    pub helper_binary: Vec<u8>,
    pub mount_dirs: RefCell<BTreeSet<String>>,
    /// Directories that are created on the node if they are missing.
    pub dirs_to_create: Vec<String>,
    pub read_only_host_files: Vec<String>,
    /// When this runner was created. It makes the pod's name unique to this process.
    pub created: Timestamp,
    /// Idle connections for reuse. All lead to the same pod, so their key is `()`.
    pub connections: Connections<()>,
}

impl PodRunner {
    fn spec(&self, name: String, args: &[&str], deadline_seconds: Option<u64>) -> HelperPodSpec {
        HelperPodSpec {
            namespace: NAMESPACE.to_owned(),
            config_map: name.clone(),
            name,
            node: self.node.clone(),
            image: self.image.clone(),
            may_pull: self.may_pull,
            run_id: self.run_id.clone(),
            arguments: args.iter().map(|word| (*word).to_owned()).collect(),
            host_directories: self.mount_dirs.borrow().iter().cloned().collect(),
            created_directories: self.dirs_to_create.clone(),
            host_files: self.read_only_host_files.clone(),
            // The helper must find and kill a lock holder in another pod or on the node itself.
            host_pid: true,
            deadline_seconds,
        }
    }

    fn pod_name(&self) -> String {
        pod_name(&self.run_id, &self.mount_dirs.borrow(), self.created)
    }

    fn lock_holder_name(&self) -> String {
        format!("kubectl-etcd-lock-{}", safe_name(&self.node))
    }

    /// Sends a request without retrying. If no connection is idle, starts the pod if needed and connects.
    async fn send_once(
        &self,
        command: &Command,
        deadline: Duration,
    ) -> Result<(MachineRunner, CommandOutput), HelperPodError> {
        let machine = match self.connections.take(|()| true) {
            Some(((), machine)) => machine,
            None => {
                // The helper's `wait` only keeps the pod running. A second process in it serves requests.
                let spec = self.spec(self.pod_name(), &["wait"], Some(POD_LIFETIME_SECONDS));
                let pod = HelperPod::start(&self.api, &spec, &self.helper_binary).await?;
                pod.connect_agent(&REQUEST_AGENT_ARGS, deadline).await?
            }
        };
        let response = tokio::time::timeout(deadline, machine.run_helper(command)).await;
        let node = self.node.clone();
        let Ok(Ok(output)) = response else {
            return Err(HelperPodError::NoResponse { node });
        };
        self.connections.put((), Arc::clone(&machine));
        Ok((MachineRunner::new(&self.description, machine), output))
    }

    /// Sends a request that is safe to repeat. An API server that disappears never answers, so the
    /// first attempts give up early and reconnect.
    async fn send_with_retries(
        &self,
        command: &Command,
    ) -> Result<(MachineRunner, CommandOutput), HelperPodError> {
        for _ in 0..READ_ATTEMPTS {
            match self.send_once(command, READ_DEADLINE).await {
                Err(error) if error.is_unanswered() => {}
                result => return result,
            }
        }
        self.send_once(command, DEADLINE).await
    }
}

#[async_trait(?Send)]
impl HelperRunner for PodRunner {
    fn description(&self) -> &str {
        &self.description
    }

    fn image(&self) -> Option<&str> {
        Some(&self.image)
    }

    fn has_separate_mounts(&self) -> bool {
        true
    }

    /// Adds mounts by removing the pod, which the next request creates again with them.
    async fn mount(&self, folders: &[String]) -> Result<(), NodeError> {
        let mut wanted = self.mount_dirs.borrow().clone();
        add_mount_dirs(&mut wanted, folders);
        if wanted == *self.mount_dirs.borrow() {
            return Ok(());
        }
        self.connections.close_all();
        let old = self.pod_name();
        HelperPod::remove_named(&self.api, NAMESPACE, &old, &self.node).await?;
        self.mount_dirs.replace(wanted);
        Ok(())
    }

    async fn send(&self, command: Command) -> Result<Vec<Outcome>, NodeError> {
        // `--` separates the helper's commands. Each of them must be safe to repeat.
        let args = command.words();
        let mut names = args.split(|word| *word == "--").map(|words| words.first());
        let is_repeatable = names.all(|name| name.is_some_and(|name| REPEATABLE.contains(name)));
        let (runner, output) = if is_repeatable {
            self.send_with_retries(&command).await?
        } else {
            // A change is sent only once, so first make sure that the connection still works.
            self.send_with_retries(&Command::version()).await?;
            self.send_once(&command, DEADLINE).await?
        };
        runner.parse_output(&output)
    }

    async fn machine(&self) -> Result<Arc<dyn machine::Machine>, NodeError> {
        let spec = self.spec(self.pod_name(), &["wait"], Some(POD_LIFETIME_SECONDS));
        let pod = HelperPod::start(&self.api, &spec, &self.helper_binary).await?;
        Ok(pod.connect_agent(&["agent"], DEADLINE).await?)
    }

    async fn program_version(&self, program: &str) -> Result<String, NodeError> {
        // Find the image's `PATH` in the first 64 KiB of the helper's own environment.
        let (runner, output) = self
            .send_with_retries(&Command::cat("/proc/self/environ", 0, 64 << 10))
            .await?;
        let environment = String::from_utf8_lossy(&output.stdout);
        let mut variables = environment.split('\0');
        let path = variables.find_map(|pair| pair.strip_prefix("PATH="));
        runner.version_in_image(program, path.unwrap_or("")).await
    }

    /// Starts the process that holds the file lock on etcd's database, in a pod of its own. Returns
    /// its first output, which is empty if a holder already runs.
    async fn start_lock_holder(&self, database: &str) -> Result<Vec<Outcome>, NodeError> {
        if self.is_database_locked_by_us().await? {
            return Ok(Vec::new());
        }
        self.stop_lock_holder().await?; // Removes the pod of a holder that has exited.
        let lock = Command::lock(database);
        let spec = self.spec(
            self.lock_holder_name(),
            &lock.words(),
            /* deadline */ None,
        );
        match HelperPod::start(&self.api, &spec, &self.helper_binary).await {
            Ok(pod) => {
                // The pod outlives this process, and a later process finds the pod by name.
                pod.keep_after_exit();
                Ok(pod.first_outcomes().await?)
            }
            // The holder failed and exited. Test the lock in the pod that serves requests to learn why.
            Err(HelperPodError::Ended { .. }) => {
                let output = self.send(Command::test_lock(database)).await?;
                // If the lock has become free, the caller can try again.
                let is_lock_free = matches!(output.first(), Some(Outcome::Lock { .. }));
                Ok(if is_lock_free { Vec::new() } else { output })
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn stop_lock_holder(&self) -> Result<(), NodeError> {
        self.execute(lock_holders::kill_all()).await?;
        // The Pod object remains after its process has exited.
        let holder = self.lock_holder_name();
        Ok(HelperPod::remove_named(&self.api, NAMESPACE, &holder, &self.node).await?)
    }
}

/// Names a helper pod. Processes must not share a pod, because each removes its own when it exits. The run ID
/// alone is not unique, because `plan` in a second terminal uses the ID of the run in progress.
fn pod_name(run: &str, folders: &BTreeSet<String>, created: Timestamp) -> String {
    let mut hasher = DefaultHasher::new();
    (folders, created).hash(&mut hasher);
    let hash = hasher.finish() & 0xffff_ffff;
    format!("kubectl-etcd-{}-{hash:08x}", safe_name(run))
}

/// Adds each of `folders` that is not already inside a mounted directory.
pub fn add_mount_dirs(mounted: &mut BTreeSet<String>, folders: &[String]) {
    for folder in folders {
        if !mounted.iter().any(|known| is_at_or_below(folder, known)) {
            mounted.insert(folder.clone());
        }
    }
}

/// Returns the refusal to report if this error occurs before the operation has changed anything.
fn refusal_id(error: &HelperPodError) -> Option<RefusalId> {
    match error {
        HelperPodError::Forbidden { .. } => Some(RefusalId::NoRight),
        HelperPodError::NotAdmitted { .. } => Some(RefusalId::NotAdmitted),
        HelperPodError::AlwaysPull { .. } => Some(RefusalId::AlwaysPullImages),
        HelperPodError::NoImage { .. } => Some(RefusalId::NoHelperImage),
        HelperPodError::NotStarted { .. }
        | HelperPodError::NotPickedUp { .. }
        | HelperPodError::MissingPath { .. } => Some(RefusalId::HelperNotStarted),
        HelperPodError::Api(_)
        | HelperPodError::KubeletUnreachable { .. }
        | HelperPodError::NoResponse { .. }
        | HelperPodError::NotRemoved { .. }
        | HelperPodError::Ended { .. } => None,
    }
}

impl From<HelperPodError> for NodeError {
    fn from(error: HelperPodError) -> Self {
        let Some(id) = refusal_id(&error) else {
            return Self::Access(Box::new(ShownError::from(error)));
        };
        Refusal::new(id, error.to_string(), error.hint().unwrap_or_default()).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_helper_with_other_folders_or_of_another_command_has_another_name() {
        let folders = |all: &[&str]| all.iter().map(|path| (*path).to_owned()).collect();
        let name_for = |all: &[&str], created: Timestamp| pod_name("R 1", &folders(all), created);
        let usual = name_for(&["/a"], Timestamp::MIN);
        assert!(usual.starts_with("kubectl-etcd-r-1-"), "{usual}");
        assert_eq!(usual, name_for(&["/a"], Timestamp::MIN));
        assert_ne!(usual, name_for(&["/a", "/b"], Timestamp::MIN));
        assert_ne!(usual, name_for(&["/a"], Timestamp::MAX));
    }

    #[test]
    fn a_helper_pod_that_cannot_run_is_a_refusal() {
        let (node, image) = (
            || "cp2".to_owned(),
            || "registry.k8s.io/etcd:3.5.21-0".to_owned(),
        );
        let (message, why) = (
            "violates PodSecurity".to_owned(),
            "ErrImageNeverPull".to_owned(),
        );
        for error in [
            HelperPodError::NotAdmitted {
                node: node(),
                message,
            },
            HelperPodError::AlwaysPull {
                node: node(),
                image: image(),
            },
            HelperPodError::NoImage {
                node: node(),
                image: image(),
                why,
            },
            HelperPodError::NotPickedUp {
                node: node(),
                seconds: 60,
            },
        ] {
            let NodeError::Refused(refusal) = error.into() else {
                panic!("not a refusal");
            };
            diagnosis::testing::recorded::assert_refusal(&refusal);
        }
    }
}
