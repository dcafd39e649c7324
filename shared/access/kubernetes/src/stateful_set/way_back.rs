// SPDX-License-Identifier: Apache-2.0

//! Proves, before a container is stopped or a pod is deleted, that it can come back.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use http::Method;
use serde_json::{Value, json};

use super::member_pod::named;
use super::requests::{get, send};
use super::{MemberPod, PodError, PodState};
use crate::KubeError;
use crate::model::Launcher;
use crate::pods::{ContainerRef, log_tail};

const TRIAL_PREFIX: &str = "kubectl-etcd-trial-";
const LOG_TIMEOUT: Duration = Duration::from_secs(10);

/// By the uid of a pod. An operation opens a pod many times, and each trial stays in its specification.
static PASSED_TRIALS: Mutex<BTreeMap<String, Instant>> = Mutex::new(BTreeMap::new());

impl PodState {
    /// The name of the last trial with this policy.
    fn last_trial(&self, policy: &str) -> Option<&str> {
        let mut names = self.ephemeral_containers().iter().filter_map(|it| {
            let name = it["name"].as_str()?;
            (name.starts_with(TRIAL_PREFIX) && it["imagePullPolicy"] == policy).then_some(name)
        });
        names.next_back()
    }
}

impl MemberPod {
    /// Fails if the kubelet could not start the running etcd container again. A trial that this process has made
    /// within `max_age` suffices.
    pub async fn check_start(&self, state: &PodState, max_age: Duration) -> Result<(), PodError> {
        let passed = || PASSED_TRIALS.lock().unwrap_or_else(PoisonError::into_inner);
        let is_proven = passed()
            .get(state.uid())
            .is_some_and(|at| at.elapsed() < max_age);
        // A start can need more than the node has: the registry, or an object that a variable names.
        let mut variables = state.container()["env"].as_array().into_iter().flatten();
        let names_object = |it: &Value| {
            it["valueFrom"]["secretKeyRef"].is_object()
                || it["valueFrom"]["configMapKeyRef"].is_object()
        };
        let start_has_dependencies = state.pull_policy() == "Always"
            || state.container()["envFrom"].is_array()
            || variables.any(names_object);
        // The status of a container that does not run already shows what its start lacks.
        if !is_proven && state.etcd.is_running() && start_has_dependencies {
            self.trial(state, state.pull_policy()).await?;
            passed().insert(state.uid().to_owned(), Instant::now());
        }
        Ok(())
    }

    /// Runs `etcd --version` in an ephemeral container with the member's image and variables, and returns its name.
    async fn trial(&self, state: &PodState, policy: &str) -> Result<String, PodError> {
        // The kubelet keeps trying one that has failed to start.
        let has_not_ended = |name: &&str| state.ephemeral_state(name)["terminated"].is_null();
        let name = match state.last_trial(policy).filter(has_not_ended) {
            Some(name) => name.to_owned(),
            None => {
                let name = format!("{TRIAL_PREFIX}{}", state.ephemeral_containers().len());
                let program = match &state.etcd.launcher {
                    Launcher::Etcd(program) => program,
                    Launcher::Bitnami | Launcher::Script(_) => "etcd",
                };
                let mut container = json!({"name": name, "imagePullPolicy": policy, "command": [program, "--version"]});
                for field in ["env", "envFrom"] {
                    if let Some(value) = state.container().get(field) {
                        container[field] = value.clone();
                    }
                }
                self.add_container(state, container, "").await?;
                name
            }
        };
        // Whether the program works does not matter, because a script may find it elsewhere.
        self.wait_for_container(state, &name, "terminated").await?;
        Ok(name)
    }

    /// Asks the node, or else etcd's own binary, because few users may read nodes.
    pub async fn architecture(&self, state: &PodState) -> Option<String> {
        let path = format!("/api/v1/nodes/{}", state.etcd.node.as_deref()?);
        let node = get(&self.api, &path).await.unwrap_or_default();
        if let Some(name) = node["status"]["nodeInfo"]["architecture"].as_str() {
            return Some(name.to_owned());
        }
        let trial = match state.last_trial(state.pull_policy()) {
            Some(name) => name.to_owned(),
            None => self.trial(state, state.pull_policy()).await.ok()?,
        };
        let container = ContainerRef {
            container: &trial,
            ..state.etcd.container_ref()
        };
        let log = log_tail(
            &self.api,
            &container,
            10,
            /* previous */ false,
            LOG_TIMEOUT,
        )
        .await;
        let log = log.ok()?;
        let name = log
            .iter()
            .find_map(|line| line.strip_prefix("Go OS/Arch: linux/"))?;
        Some(name.trim().to_owned())
    }

    /// Makes a dry run of the start. The pod still has its image, so a policy that tolerates existing violations
    /// would let that patch pass, and reject the real one. Such a policy shows in the creation of a pod.
    pub(super) async fn check_start_patch(&self, state: &PodState) -> Result<(), PodError> {
        let what = "the patch that starts etcd again";
        let admitted = self
            .patch(state, what, "?dryRun=All", state.start_patch())
            .await?;
        if named(&admitted["spec"]["containers"], &state.etcd.container)["image"] != state.image() {
            let message = "a webhook rewrites its image".to_owned();
            return Err(PodError::NotAdmitted { what, message });
        }
        let Ok(mut pod) = self.successor(state).await else {
            return Ok(());
        };
        let Err(PodError::NotAdmitted { message, .. }) = self.try_create(&pod).await else {
            return Ok(());
        };
        for container in pod["spec"]["containers"]
            .as_array_mut()
            .into_iter()
            .flatten()
        {
            if container["name"] == *state.etcd.container {
                container["image"] = state.stopped_image().into();
            }
        }
        // If that is rejected too, the image is not the reason, and the start changes nothing else.
        match self.try_create(&pod).await {
            Ok(()) => Err(PodError::NotAdmitted { what, message }),
            Err(_) => Ok(()),
        }
    }

    /// Returns why the pod might not come back with its data if it were deleted.
    pub async fn check_recreation(&self, state: &PodState) -> Result<(), String> {
        let pod = self.successor(state).await.map_err(|it| it.to_string())?;
        self.try_create(&pod).await.map_err(|it| it.to_string())?;
        let config = &state.etcd.process.config;
        let mut stays_on_node = false;
        for path in config.urls("wal-dir").iter().chain([&config.data_dir()]) {
            let claim = model::Mount::holding(&state.etcd.mounts, path)
                .and_then(|(it, _)| it.volume.persistent_volume_claim.as_ref());
            let claim = claim.ok_or("a host path does not follow the pod to another node")?;
            let (claim, volume) = self.claim_and_volume(&claim.claim_name).await;
            stays_on_node |= volume_reach(&claim, &volume)? == Reach::OneNode;
        }
        if stays_on_node {
            return Ok(());
        }
        if state.pull_policy() == "Never" {
            return Err("another node may lack its image".to_owned());
        }
        let pull = self.trial(state, "Always").await;
        pull.map(drop).map_err(|it| it.to_string())
    }

    /// Each is `Null` if it cannot be read.
    pub(super) async fn claim_and_volume(&self, name: &str) -> (Value, Value) {
        let path = format!(
            "/api/v1/namespaces/{}/persistentvolumeclaims/{name}",
            self.namespace
        );
        let claim = get(&self.api, &path).await.unwrap_or_default();
        let volume = match claim["spec"]["volumeName"].as_str() {
            Some(name) => get(&self.api, &format!("/api/v1/persistentvolumes/{name}")).await,
            None => Ok(Value::Null),
        };
        (claim, volume.unwrap_or_default())
    }

    /// The pod that the controller would create in place of this one.
    pub(super) async fn successor(&self, state: &PodState) -> Result<Value, KubeError> {
        let (metadata, spec) = (&state.object["metadata"], &state.object["spec"]);
        let mut owner = metadata["ownerReferences"][0].clone();
        let name = owner["name"].as_str().unwrap_or_default();
        let path = format!(
            "/apis/apps/v1/namespaces/{}/statefulsets/{name}",
            self.namespace
        );
        let set = get(&self.api, &path).await?;
        let mut pod = set["spec"]["template"].clone();
        // Setting this takes a permission that only the controller needs.
        owner["blockOwnerDeletion"] = false.into();
        pod["metadata"]["ownerReferences"] = json!([owner]);
        for field in ["name", "labels"] {
            pod["metadata"][field] = metadata[field].clone();
        }
        for field in ["hostname", "subdomain"] {
            pod["spec"][field] = spec[field].clone();
        }
        let mut volumes = pod["spec"]["volumes"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        for claim in set["spec"]["volumeClaimTemplates"]
            .as_array()
            .into_iter()
            .flatten()
        {
            let name = claim["metadata"]["name"].as_str().unwrap_or_default();
            volumes.retain(|it| it["name"] != name);
            volumes.push(named(&spec["volumes"], name).clone());
        }
        pod["spec"]["volumes"] = volumes.into();
        Ok(pod)
    }

    /// Makes a dry run of a pod's creation.
    pub(super) async fn try_create(&self, pod: &Value) -> Result<(), PodError> {
        let path = format!("/api/v1/namespaces/{}/pods?dryRun=All", self.namespace);
        match send(&self.api, Method::POST, &path, pod).await {
            // The name is only looked up after the admission.
            Ok(_) | Err(KubeError::Answered { code: 409, .. }) => Ok(()),
            Err(KubeError::Answered {
                code: 400 | 403 | 422,
                message,
                ..
            }) => {
                let what = "a new pod";
                Err(PodError::NotAdmitted { what, message })
            }
            Err(error) => Err(error.into()),
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Reach {
    OneNode,
    /// The pod gets its data wherever the scheduler puts it.
    Unrestricted,
}

/// Fails unless a new pod is known to get the same data.
fn volume_reach(claim: &Value, volume: &Value) -> Result<Reach, &'static str> {
    if claim["status"]["phase"] != "Bound" || !claim["metadata"]["deletionTimestamp"].is_null() {
        return Err("its claim is not bound, or would be deleted with the pod");
    }
    let has_affinity = volume["spec"]["nodeAffinity"]["required"].is_object();
    let is_on_node = volume["spec"]["local"].is_object() || volume["spec"]["hostPath"].is_object();
    // A provisioner tells the scheduler where its volumes can be used.
    let is_provisioned =
        claim["metadata"]["annotations"]["volume.kubernetes.io/storage-provisioner"].is_string();
    if is_on_node && has_affinity {
        Ok(Reach::OneNode)
    } else if is_on_node {
        Err("its volume is a host path that does not tie the pod to the node")
    } else if volume.is_null() && !is_provisioned {
        Err("its PersistentVolume cannot be read")
    } else {
        Ok(Reach::Unrestricted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_is_only_deleted_if_its_data_stays_within_reach() {
        let bound = json!({"status": {"phase": "Bound"}});
        let with = |metadata| json!({"status": {"phase": "Bound"}, "metadata": metadata});
        let provisioned =
            with(json!({"annotations": {"volume.kubernetes.io/storage-provisioner": "a"}}));
        let deleted = with(json!({"deletionTimestamp": "2027-01-01T00:00:00Z"}));
        let local = json!({"spec": {"local": {}, "nodeAffinity": {"required": {}}}});
        for (claim, volume, expected) in [
            (&bound, &local, Some(Reach::OneNode)),
            (
                &bound,
                &json!({"spec": {"nfs": {}}}),
                Some(Reach::Unrestricted),
            ),
            (&provisioned, &Value::Null, Some(Reach::Unrestricted)),
            (&provisioned, &json!({"spec": {"hostPath": {}}}), None),
            (&bound, &Value::Null, None),
            (&deleted, &local, None),
            (&Value::Null, &Value::Null, None),
        ] {
            assert_eq!(
                volume_reach(claim, volume).ok(),
                expected,
                "{claim} {volume}"
            );
        }
    }
}
