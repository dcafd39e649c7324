// SPDX-License-Identifier: Apache-2.0

//! Runs the node helper in an ephemeral container, with the image, volumes, user and address of the member.
//!
//! Such a container can mount only the pod's volumes, so the helper is put on the data volume. The container cannot
//! be removed either, so commands share it. It exits and deletes the helper when it has not been used for a while.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use machine::Machine;
use node_helper::Outcome;
use serde_json::{Value, json};

use super::member_pod::named;
use super::{MemberPod, PodError, PodState, shell};
use crate::helper_pod::{HelperPod, HelperPodError, HelperPodSpec, PROGRAM, manifest};
use crate::model::replica::START_ERRORS;
use crate::model::{Launcher, Mount};
use crate::pods::{ContainerRef, exec_agent};

const IDLE_SECONDS: &str = "600";
const TIMEOUT: Duration = Duration::from_secs(30);
const AWAIT_HELPER: &str =
    r#"i=0; until [ -x "$0" ] || [ $((i += 1)) -gt 30 ]; do sleep 1; done; exec "$0" "$@""#;

/// An ephemeral container cannot use `subPath`, so such a volume is mounted whole at another path.
fn root(mount: &Mount) -> String {
    match mount.subpath.is_empty() {
        true => mount.target.clone(),
        false => format!("/volumes/{}", mount.volume.name),
    }
}

impl PodState {
    /// Converts a path of the etcd container to that of the ephemeral container.
    pub fn path_for_helper(&self, path: &str) -> String {
        match Mount::holding(&self.etcd.mounts, path) {
            Some((mount, rest)) if !mount.subpath.is_empty() => format!("{}/{rest}", root(mount)),
            _ => path.to_owned(),
        }
    }

    pub(super) fn has_shell(&self) -> bool {
        !matches!(self.etcd.launcher, Launcher::Etcd(_))
    }

    /// Each release has its own file, and therefore its own container.
    pub(super) fn helper_path(&self, helper: &[u8]) -> String {
        let directory = self
            .etcd
            .data_mount()
            .map_or_default(|it| self.path_for_helper(&it.target));
        format!(
            "{directory}/.kubectl-etcd-helper-{:.8}",
            net::fingerprint(&[helper])
        )
    }

    /// It has the member's pull policy, because AlwaysPullImages would otherwise reject the stop.
    pub(super) fn helper_container(&self, name: &str, path: &str) -> Value {
        let shell: &[&str] = if self.has_shell() {
            &["sh", "-c", AWAIT_HELPER]
        } else {
            &[]
        };
        let command = [shell, &[path, "idle", IDLE_SECONDS, "--", "release", path]].concat();
        let mounts = BTreeMap::from_iter(
            self.etcd
                .mounts
                .iter()
                .map(|it| (root(it), &it.volume.name)),
        );
        let mounts = Vec::from_iter(
            mounts
                .iter()
                .map(|(path, name)| json!({"name": name, "mountPath": path})),
        );
        json!({"name": name, "imagePullPolicy": self.pull_policy(), "command": command, "volumeMounts": mounts})
    }

    pub(super) fn ephemeral_containers(&self) -> &[Value] {
        let containers = self.object["spec"]["ephemeralContainers"].as_array();
        containers.map_or(&[], Vec::as_slice)
    }

    pub(super) fn ephemeral_state(&self, name: &str) -> &Value {
        &named(&self.object["status"]["ephemeralContainerStatuses"], name)["state"]
    }
}

impl MemberPod {
    /// Starts the helper with `arguments`, which must run it as an agent. Adds a container if none is usable.
    pub async fn connect(
        &self,
        helper: &[u8],
        arguments: &[&str],
    ) -> Result<Arc<dyn Machine>, PodError> {
        let state = self.state().await?;
        let path = state.helper_path(helper);
        let existing = state.ephemeral_containers();
        let usable = existing
            .iter()
            .filter(|it| it["command"].to_string().contains(&path))
            .filter_map(|it| it["name"].as_str())
            .find(|name| state.ephemeral_state(name)["terminated"].is_null());
        let name = usable.map_or_else(|| format!("kubectl-etcd-{}", existing.len()), str::to_owned);
        let container = ContainerRef {
            namespace: &self.namespace,
            pod: &self.name,
            container: &name,
        };
        let command = [&[path.as_str()], arguments].concat();
        if usable.is_some()
            && let Ok(machine) = exec_agent(&self.api, &container, &command, TIMEOUT).await
        {
            return Ok(machine);
        }

        let copier = match state.has_shell() {
            true => None,
            false => Some(self.copy_with_pod(&state, helper, &path).await?),
        };
        let start = async {
            if usable.is_none() {
                self.add_container(&state, state.helper_container(&name, &path), "")
                    .await?;
            }
            self.wait_for_container(&state, &name, "running").await
        };
        // A pod that could not be removed is reported when the command ends.
        let (started, _) = tokio::join!(start, async { copier?.remove().await.ok() });
        started?;
        if state.has_shell() {
            let installed =
                shell::install(&self.api, &container, helper, &path, r#"exec "$0" agent"#).await;
            installed
                .map_err(|_| PodError::Helper(format!("{path:?} could not be written or run")))?;
        }
        Ok(exec_agent(&self.api, &container, &command, TIMEOUT).await?)
    }

    /// Waits until an ephemeral container has the state `goal`, or fails to start.
    pub(super) async fn wait_for_container(
        &self,
        state: &PodState,
        name: &str,
        goal: &str,
    ) -> Result<(), PodError> {
        self.wait("the ephemeral container has started", |now| {
            let found = now.ephemeral_state(name);
            let waiting = &found["waiting"];
            let [reason, message] = ["reason", "message"].map(|it| waiting[it].as_str());
            if now.uid() != state.uid() {
                Some(Err(PodError::Deleted))
            } else if found[goal].is_object() {
                Some(Ok(()))
            } else if let Some(reason) = reason.filter(|it| START_ERRORS.contains(it)) {
                Some(Err(PodError::CannotStart(format!(
                    "{reason}: {}",
                    message.unwrap_or_default()
                ))))
            } else if found["terminated"].is_object() {
                Some(Err(PodError::Helper(found["terminated"].to_string())))
            } else {
                message.map(|why| Err(PodError::Helper(why.to_owned())))
            }
        })
        .await
    }

    /// Adds an ephemeral container with the member's image and user.
    pub(super) async fn add_container(
        &self,
        state: &PodState,
        mut container: Value,
        query: &str,
    ) -> Result<(), PodError> {
        container["image"] = state.image().into();
        if let Some(context) = state.container().get("securityContext") {
            container["securityContext"] = context.clone();
        }
        let patch = json!({"spec": {"ephemeralContainers": [container]}});
        self.patch(
            state,
            "an ephemeral container",
            &format!("/ephemeralcontainers{query}"),
            patch,
        )
        .await
        .map(drop)
    }

    /// Writes the helper to the volume from a second pod on the same node, which the caller removes.
    async fn copy_with_pod(
        &self,
        state: &PodState,
        helper: &[u8],
        path: &str,
    ) -> Result<HelperPod, PodError> {
        let data = state
            .etcd
            .data_mount()
            .ok_or_else(|| PodError::Helper("the pod has no data volume".to_owned()))?;
        let name = format!(
            "kubectl-etcd-copy-{:.8}",
            net::fingerprint(&[self.name.as_bytes()])
        );
        let spec = HelperPodSpec {
            namespace: self.namespace.clone(),
            config_map: name.clone(),
            name,
            node: state.etcd.node.clone().unwrap_or_default(),
            image: state.image().to_owned(),
            may_pull: true,
            deadline_seconds: Some(120),
            arguments: [
                "write", path, "--from", PROGRAM, "--mode", "700", "--", "idle", "60",
            ]
            .map(str::to_owned)
            .to_vec(),
            ..HelperPodSpec::default()
        };
        let volume = named(&state.object["spec"]["volumes"], &data.volume.name);
        let mut pod = manifest::pod_beside(
            &spec,
            &state.object["spec"],
            state.container(),
            volume,
            &root(data),
        );
        // A LimitRange can reject its tiny request. The defaults of that range, or the member's own, then fit.
        if self.try_create(&pod).await.is_err() {
            for resources in [&json!({}), &state.container()["resources"]] {
                let mut other = pod.clone();
                other["spec"]["containers"][0]["resources"] = resources.clone();
                if self.try_create(&other).await.is_ok() {
                    pod = other;
                    break;
                }
            }
        }
        let failed = |error| match error {
            HelperPodError::NotAdmitted { message, .. } => PodError::NotAdmitted {
                what: "the pod that copies the node helper",
                message,
            },
            HelperPodError::Api(error) => error.into(),
            other => PodError::Helper(other.to_string()),
        };
        let pod = HelperPod::start_with(&self.api, &spec, &pod, helper)
            .await
            .map_err(failed)?;
        match pod.first_outcomes().await.map_err(failed)?.first() {
            Some(Outcome::Failed { errno, .. }) => Err(PodError::Helper(format!(
                "{path:?}: {}",
                node_helper::linux_error(*errno)
            ))),
            _ => Ok(pod),
        }
    }
}
