// SPDX-License-Identifier: Apache-2.0

//! Starts a helper pod, waits until it runs, and connects to the node helper in it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use etcd_api::{Endpoint, EtcdError, Stream};
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::api::{PostParams, Request};
use kube::{Api, Resource as _};
use machine::{Machine, Socket};
use node_helper::Outcome;
use serde_json::Value;

use super::removal::{awaits_kubelet, container_statuses, get_pod, remove};
use super::retry::{POLL_INTERVAL, RETRY_INTERVAL, may_retry, with_retries};
use super::{HelperPodError, HelperPodSpec, PROGRAM, cleanup_list, manifest};
use crate::pods::{ContainerRef, exec_agent, log_tail, pod_events};
use crate::{KubeError, KubeTarget};

/// A kubelet that has the image starts a pod within seconds, unless it is busy.
const START_TIMEOUT: Duration = Duration::from_secs(90);
/// A running kubelet sets `status.startTime` within two seconds, long before the container starts.
const PICKUP_TIMEOUT: Duration = Duration::from_secs(30);
/// How often to look for a failed mount. A directory that exists is mounted well within this time.
const MOUNT_CHECK_INTERVAL: Duration = Duration::from_secs(5);
const CONTAINER: &str = "helper";

#[derive(Clone)]
pub struct HelperPod {
    target: Arc<KubeTarget>,
    namespace: String,
    name: String,
    node: String,
}

impl HelperPod {
    /// Creates a pod that runs the binary `program`, or reuses a running one named `spec.name`. The pod is
    /// removed if it fails to start, and when this process exits unless [`Self::keep_after_exit`] is called.
    pub async fn start(
        target: &Arc<KubeTarget>,
        spec: &HelperPodSpec,
        program: &[u8],
    ) -> Result<Self, HelperPodError> {
        Self::start_with(target, spec, &manifest::pod(spec), program).await
    }

    pub(crate) async fn start_with(
        target: &Arc<KubeTarget>,
        spec: &HelperPodSpec,
        pod_manifest: &Value,
        program: &[u8],
    ) -> Result<Self, HelperPodError> {
        let helper = Self {
            target: Arc::clone(target),
            namespace: spec.namespace.clone(),
            name: spec.name.clone(),
            node: spec.node.clone(),
        };
        match helper.fetch().await? {
            Some(existing) if is_running(&existing) => {
                cleanup_list::register(target, &spec.namespace, &spec.name, &spec.node);
                cleanup_list::mark_creation_finished(&spec.namespace, &spec.name);
                return Ok(helper);
            }
            // A pod that is not running holds the name, so it must go first.
            Some(_) => remove(target, &spec.namespace, &spec.name, &spec.node).await?,
            None => {}
        }

        helper.dry_run(spec, pod_manifest).await?;
        cleanup_list::register(target, &spec.namespace, &spec.name, &spec.node);
        let started = helper.create(spec, pod_manifest, program).await;
        if started.is_err() {
            // The original error is more useful than an error from the cleanup.
            let _ = helper.remove().await;
        }
        started.map(|()| helper)
    }

    /// Leaves the pod running when this process exits.
    pub fn keep_after_exit(&self) {
        cleanup_list::unregister(&self.namespace, &self.name);
    }

    fn container(&self) -> ContainerRef<'_> {
        ContainerRef {
            namespace: &self.namespace,
            pod: &self.name,
            container: CONTAINER,
        }
    }

    /// Removes the named pod and its ConfigMap, and waits until its container has stopped.
    pub async fn remove_named(
        target: &Arc<KubeTarget>,
        namespace: &str,
        name: &str,
        node: &str,
    ) -> Result<(), HelperPodError> {
        remove(target, namespace, name, node).await
    }

    /// Removes this pod and its ConfigMap, and waits until its container has stopped.
    pub async fn remove(&self) -> Result<(), HelperPodError> {
        remove(&self.target, &self.namespace, &self.name, &self.node).await
    }

    /// Starts the helper in the pod with `arguments` and connects to it, retrying brief API server failures.
    /// Records whether the kubelet was reachable, which decides how long the cleanup at exit waits.
    pub async fn connect_agent(
        &self,
        arguments: &[&str],
        time_limit: Duration,
    ) -> Result<Arc<dyn Machine>, HelperPodError> {
        let command = [&[PROGRAM], arguments].concat();
        let began = Instant::now();
        loop {
            match exec_agent(&self.target, &self.container(), &command, time_limit).await {
                Ok(machine) => {
                    let is_reachable = true;
                    cleanup_list::set_kubelet_reachable(&self.namespace, &self.name, is_reachable);
                    self.target.has_run_helper.store(true, Ordering::Relaxed);
                    return Ok(machine);
                }
                Err(error) if may_retry(&self.target, &error, began) => {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                Err(error) => {
                    let error = self.creation_error(error, "pods/exec");
                    let is_reachable = !matches!(error, HelperPodError::KubeletUnreachable { .. });
                    cleanup_list::set_kubelet_reachable(&self.namespace, &self.name, is_reachable);
                    return Err(error);
                }
            }
        }
    }

    /// Connects from the pod's node to an endpoint. Each connection has its own exec, so that a failed
    /// API server affects only the connections that go through it.
    pub async fn connect(&self, endpoint: &Endpoint) -> Result<Box<dyn Stream>, EtcdError> {
        let no_route = |why: String| EtcdError::NoRoute {
            endpoint: endpoint.to_string(),
            why,
        };
        let command = [PROGRAM, "agent"];
        let machine = exec_agent(&self.target, &self.container(), &command, START_TIMEOUT).await;
        let machine = machine.map_err(|error| no_route(error.to_string()))?;
        let socket = Socket::Tcp(&endpoint.host, endpoint.port);
        let stream = machine.connect(socket).await;
        let stream = stream.map_err(|error| EtcdError::from_io(&endpoint.to_string(), &error));
        stream.map_err(|error| match error {
            // The name may be valid, as most etcd images have no resolver. Do not report a DNS failure.
            EtcdError::Dns { .. } => no_route("the helper pod cannot resolve host names".into()),
            error => error,
        })
    }

    /// Waits for the first results in the pod's log, such as whether the helper has locked the database.
    pub async fn first_outcomes(&self) -> Result<Vec<Outcome>, HelperPodError> {
        let began = Instant::now();
        let container = self.container();
        let (max_lines, previous_run, timeout) = (10, false, Duration::from_secs(10));
        loop {
            let read = log_tail(&self.target, &container, max_lines, previous_run, timeout).await;
            let lines = read.as_deref().unwrap_or_default();
            let outcomes = node_helper::parse(&lines.join("\n")).unwrap_or_default();
            if !outcomes.is_empty() {
                return Ok(outcomes);
            }
            if began.elapsed() > START_TIMEOUT {
                // Report why the log could not be read, if that is the cause.
                read?;
                return Err(HelperPodError::NotStarted {
                    node: self.node.clone(),
                    seconds: START_TIMEOUT.as_secs(),
                    last: "the pod produced no output".to_owned(),
                });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn fetch(&self) -> Result<Option<Pod>, HelperPodError> {
        get_pod(&self.target, &self.namespace, &self.name).await
    }

    /// Creates the ConfigMap with `program` and then the pod, and waits until the pod runs.
    async fn create(
        &self,
        spec: &HelperPodSpec,
        pod_manifest: &Value,
        program: &[u8],
    ) -> Result<(), HelperPodError> {
        // Create the ConfigMap only if it is named after this pod. Otherwise it must already exist.
        if spec.config_map == spec.name {
            let map =
                manifest::config_map(&spec.namespace, &spec.config_map, &spec.run_id, program);
            self.upsert_config_map(&spec.config_map, map).await?;
        }
        let created = self.post_pod(pod_manifest, &PostParams::default()).await;
        cleanup_list::mark_creation_finished(&self.namespace, &self.name);
        match created {
            // A conflict means that an earlier attempt succeeded and its response was lost.
            Ok(_) | Err(KubeError::Answered { code: 409, .. }) => {}
            Err(error) => return Err(self.creation_error(error, "pods")),
        }
        self.wait_running(&spec.image).await
    }

    /// Checks permissions and admission before anything is created. Also fails if admission would
    /// make the node pull the image, unless the user named that image.
    async fn dry_run(
        &self,
        spec: &HelperPodSpec,
        pod_manifest: &Value,
    ) -> Result<(), HelperPodError> {
        let params = PostParams {
            dry_run: true,
            ..PostParams::default()
        };
        let admitted_pod = match self.post_pod(pod_manifest, &params).await {
            Ok(pod) => pod,
            Err(error) if is_inconclusive(&error) => return Ok(()),
            Err(error) => return Err(self.creation_error(error, "pods")),
        };
        if always_pulls(&admitted_pod) && !spec.may_pull {
            return Err(HelperPodError::AlwaysPull {
                node: self.node.clone(),
                image: spec.image.clone(),
            });
        }
        Ok(())
    }

    /// Posts the pod as raw JSON, because a serialiser for `Pod` would make the binary much larger.
    async fn post_pod(&self, pod_manifest: &Value, params: &PostParams) -> Result<Pod, KubeError> {
        let pods = Request::new(Pod::url_path(&(), Some(&self.namespace)));
        with_retries(&self.target, "the helper pod", || async {
            let request = pods.create(params, pod_manifest.to_string().into_bytes());
            let request = request.map_err(kube::Error::BuildRequest)?;
            self.target.client.request(request).await
        })
        .await
    }

    /// Classifies a failed request with the RBAC verb `create`, which also covers an exec.
    fn creation_error(&self, error: KubeError, resource: &'static str) -> HelperPodError {
        HelperPodError::from_request(error, "create", resource, &self.namespace, &self.node)
    }

    async fn upsert_config_map(&self, name: &str, map: Value) -> Result<(), HelperPodError> {
        let maps: Api<ConfigMap> = Api::namespaced(self.target.client.clone(), &self.namespace);
        // Going through text reuses the deserialiser that the binary already has for API responses.
        let parsed = serde_json::from_str::<ConfigMap>(&map.to_string());
        let config_map = parsed.map_err(|error| KubeError::Other {
            server: self.target.server.clone(),
            what: "the helper pod".to_owned(),
            why: error.to_string(),
        })?;
        let params = PostParams::default();
        let what = "the helper's ConfigMap";
        let created = with_retries(&self.target, what, || maps.create(&params, &config_map)).await;
        match created {
            Ok(_) => Ok(()),
            // An interrupted attempt left the ConfigMap, possibly with another version of the binary.
            Err(KubeError::Answered { code: 409, .. }) => {
                let replace = || maps.replace(name, &params, &config_map);
                let replaced = with_retries(&self.target, what, replace).await;
                replaced.map(drop).map_err(HelperPodError::from)
            }
            Err(error) => Err(self.creation_error(error, "configmaps")),
        }
    }

    /// Polls until the container runs. Fails early if the pod ends, lacks its image or a host path, or is not
    /// picked up by the kubelet.
    async fn wait_running(&self, image: &str) -> Result<(), HelperPodError> {
        let began = Instant::now();
        let node = self.node.clone();
        let mut last_state = "the pod was created".to_owned();
        let mut next_mount_check = MOUNT_CHECK_INTERVAL;
        while began.elapsed() < START_TIMEOUT {
            match self.fetch().await {
                Ok(Some(pod)) if is_running(&pod) => return Ok(()),
                Ok(Some(pod)) => {
                    if let Some(error) = self.permanent_failure(&pod, image) {
                        return Err(error);
                    }
                    if awaits_kubelet(&pod) && began.elapsed() > PICKUP_TIMEOUT {
                        let seconds = PICKUP_TIMEOUT.as_secs();
                        return Err(HelperPodError::NotPickedUp { node, seconds });
                    }
                    last_state = describe_state(&pod);
                    if began.elapsed() > next_mount_check {
                        next_mount_check += MOUNT_CHECK_INTERVAL;
                        if let Some(why) = self.missing_path().await {
                            return Err(HelperPodError::MissingPath { node, why });
                        }
                    }
                }
                Ok(None) => {
                    let why = "it was deleted by another client".to_owned();
                    return Err(HelperPodError::Ended { node, why });
                }
                Err(error) => last_state = error.to_string(),
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(HelperPodError::NotStarted {
            node,
            seconds: START_TIMEOUT.as_secs(),
            last: last_state,
        })
    }

    /// Returns the kubelet's message about a missing host path. The kubelet would retry that mount forever.
    async fn missing_path(&self) -> Option<String> {
        // Without permission to read events, the wait ends at its timeout.
        let events = pod_events(&self.target, &self.namespace, &self.name).await;
        events.ok()?.into_iter().find_map(|event| {
            let (_, why) = event.message.split_once("hostPath type check failed: ")?;
            Some(why.to_owned())
        })
    }

    /// Returns an error if the pod is in a state from which it will not start.
    fn permanent_failure(&self, pod: &Pod, image: &str) -> Option<HelperPodError> {
        let status = pod.status.as_ref()?;
        if status.phase.as_deref() == Some("Failed") {
            return Some(HelperPodError::Ended {
                node: self.node.clone(),
                why: format!(
                    "{}: {}",
                    status.reason.as_deref().unwrap_or("Failed"),
                    status.message.as_deref().unwrap_or("no message")
                ),
            });
        }
        let (reason, _message) = waiting_reason(pod)?;
        if matches!(
            reason.as_str(),
            "ErrImageNeverPull" | "ErrImagePull" | "ImagePullBackOff" | "InvalidImageName"
        ) {
            return Some(HelperPodError::NoImage {
                node: self.node.clone(),
                image: image.to_owned(),
                why: reason,
            });
        }
        None
    }
}

/// Whether the image is pulled even if the node has it, as AlwaysPullImages requires (kubernetes
/// plugin/pkg/admission/alwayspullimages/admission.go).
fn always_pulls(pod: &Pod) -> bool {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let mut policies = containers.filter_map(|container| container.image_pull_policy.as_deref());
    policies.any(|policy| policy == "Always")
}

/// Whether a failed dry run says nothing about the real request: the name is still taken, or a webhook
/// does not support dry runs (kubernetes apiserver pkg/admission/plugin/webhook/errors).
fn is_inconclusive(error: &KubeError) -> bool {
    matches!(error, KubeError::Answered { code: 409, .. })
        || matches!(error, KubeError::Answered { message, .. }
            if message.contains("does not support dry run"))
}

fn is_running(pod: &Pod) -> bool {
    let statuses = container_statuses(pod).iter();
    pod.metadata.deletion_timestamp.is_none()
        && statuses
            .filter(|status| status.name == CONTAINER)
            .filter_map(|status| status.state.as_ref())
            .any(|state| state.running.is_some())
}

/// Returns the reason and message of a waiting container.
fn waiting_reason(pod: &Pod) -> Option<(String, String)> {
    let status = container_statuses(pod).first()?;
    let waiting = status.state.as_ref()?.waiting.as_ref()?;
    Some((
        waiting.reason.clone().unwrap_or_default(),
        waiting.message.clone().unwrap_or_default(),
    ))
}

fn describe_state(pod: &Pod) -> String {
    if let Some((reason, message)) = waiting_reason(pod) {
        return format!("{reason} {message}").trim().to_owned();
    }
    let phase = pod.status.as_ref().and_then(|s| s.phase.clone());
    format!("phase {}", phase.unwrap_or_else(|| "unknown".to_owned()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_pull_policy_always_is_detected() {
        for (policy, want) in [("Never", false), ("IfNotPresent", false), ("Always", true)] {
            let containers = json!([{ "name": CONTAINER, "imagePullPolicy": policy }]);
            let pod = json!({ "metadata": {}, "spec": { "containers": containers } });
            let pod: Pod = serde_json::from_value(pod).unwrap();
            assert_eq!(always_pulls(&pod), want, "{policy}");
        }
    }

    #[test]
    fn a_webhook_without_dry_run_support_is_inconclusive() {
        let answered = |code, message: &str| KubeError::Answered {
            server: "s".to_owned(),
            what: "w".to_owned(),
            code,
            reason: "r".to_owned(),
            message: message.to_owned(),
        };
        let webhook = "admission webhook \"a.example\" does not support dry run";
        assert!(is_inconclusive(&answered(400, webhook)));
        let denied = "admission webhook \"a.example\" denied the request: no hostPath";
        assert!(!is_inconclusive(&answered(400, denied)));
    }
}
