// SPDX-License-Identifier: Apache-2.0

//! Removes helper pods and their ConfigMaps. A *run* is one operation, such as a replacement.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use k8s_openapi::api::core::v1::{ConfigMap, ContainerStatus, Pod};
use kube::Api;
use kube::api::{DeleteParams, ListParams, Preconditions};

use super::retry::{POLL_INTERVAL, with_retries};
use super::{HelperPodError, cleanup_list, manifest};
use crate::{KubeError, KubeTarget};

/// How long a container may take to stop. A busy kubelet handles its pods one after another.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(120);

/// How long the API server may take to create a pod after the request was sent.
const CREATION_GRACE: Duration = Duration::from_secs(2);

const POD_DESCRIPTION: &str = "the helper pod";
/// The node name in the error of a request that concerns no particular node.
const NO_NODE: &str = "";

/// The shorter timeout for a pod whose kubelet was already unreachable.
const UNREACHABLE_REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Removes a pod and its ConfigMap, and waits until the container has stopped.
pub(super) async fn remove(
    target: &Arc<KubeTarget>,
    namespace: &str,
    name: &str,
    node: &str,
) -> Result<(), HelperPodError> {
    remove_within(REMOVAL_TIMEOUT, target, namespace, name, node).await
}

/// Fails if the pod still exists after `timeout`.
async fn remove_within(
    timeout: Duration,
    target: &Arc<KubeTarget>,
    namespace: &str,
    name: &str,
    node: &str,
) -> Result<(), HelperPodError> {
    let deletion_error = |error: KubeError, resource: &'static str| {
        HelperPodError::from_request(error, "delete", resource, namespace, node)
    };
    let began = Instant::now();
    let mut timed_out = false;
    // `delete` is repeated, because it can force the deletion once the container has exited.
    while let Some(pod) = get_pod(target, namespace, name).await? {
        let deleted = delete(target, namespace, name, &pod).await;
        deleted.map_err(|error| deletion_error(error, "pods"))?;
        timed_out = began.elapsed() > timeout;
        if timed_out {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    // The ConfigMap goes last, because the kubelet keeps requesting it while the pod exists. It is
    // deleted even after a timeout, because nothing would find it later.
    let maps: Api<ConfigMap> = Api::namespaced(target.client.clone(), namespace);
    let params = DeleteParams::default();
    let delete_map = || maps.delete(name, &params);
    let deleted = with_retries(target, "the helper's ConfigMap", delete_map).await;
    ignore_missing(deleted).map_err(|error| deletion_error(error, "configmaps"))?;
    if timed_out {
        return Err(HelperPodError::NotRemoved {
            node: node.to_owned(),
            seconds: timeout.as_secs(),
        });
    }
    cleanup_list::unregister(namespace, name);
    Ok(())
}

/// Forces the deletion if [`may_force_delete`] allows it. Otherwise requests a normal deletion, once.
async fn delete(
    target: &KubeTarget,
    namespace: &str,
    name: &str,
    pod: &Pod,
) -> Result<(), KubeError> {
    let pods: Api<Pod> = Api::namespaced(target.client.clone(), namespace);
    let params = if may_force_delete(pod) {
        // The preconditions reject the deletion if a kubelet has picked up the pod since we read it.
        DeleteParams::default()
            .grace_period(0)
            .preconditions(Preconditions {
                uid: pod.metadata.uid.clone(),
                resource_version: pod.metadata.resource_version.clone(),
            })
    } else if pod.metadata.deletion_timestamp.is_none() {
        DeleteParams::default()
    } else {
        return Ok(());
    };
    let deleted = with_retries(target, POD_DESCRIPTION, || pods.delete(name, &params)).await;
    match ignore_missing(deleted) {
        // The pod has changed, and the caller reads it again.
        Err(KubeError::Answered { code: 409, .. }) => Ok(()),
        done => done,
    }
}

/// Whether the kubelet never picked up the pod, or has stopped it. A normal deletion can take a minute.
/// Forcing it is safe, because the kubelet cleans up even after the Pod object is gone (1.20:
/// pkg/kubelet/kubelet_pods.go, `PodResourcesAreReclaimed`).
fn may_force_delete(pod: &Pod) -> bool {
    awaits_kubelet(pod) || has_ended(pod)
}

/// Whether all containers have exited. They never restart (`restartPolicy: Never`). Kubelet 1.20
/// reports a container that the runtime has removed as waiting, with a last state of
/// `ContainerStatusUnknown`.
fn has_ended(pod: &Pod) -> bool {
    let statuses = container_statuses(pod);
    let ended = |status: &ContainerStatus| {
        let is_running = status.state.iter().any(|state| state.running.is_some());
        let mut current_and_last = status.state.iter().chain(&status.last_state);
        !is_running && current_and_last.any(|state| state.terminated.is_some())
    };
    !statuses.is_empty() && statuses.iter().all(ended)
}

pub(super) fn container_statuses(pod: &Pod) -> &[ContainerStatus] {
    let status = pod.status.as_ref();
    let statuses = status.and_then(|status| status.container_statuses.as_deref());
    statuses.unwrap_or_default()
}

/// Removes the exited pods and the ConfigMaps that killed runs left behind. A running pod is kept,
/// because it may belong to an active run.
pub async fn remove_ended(target: &Arc<KubeTarget>, namespace: &str) -> Result<(), HelperPodError> {
    remove_matching(target, namespace, has_ended).await
}

/// Removes the pods that earlier attempts of a finished run left behind. This process's own pods are
/// removed when it exits.
pub async fn remove_for_run(
    target: &Arc<KubeTarget>,
    namespace: &str,
    run: &str,
) -> Result<(), HelperPodError> {
    let label = manifest::run_label(run);
    remove_matching(target, namespace, |pod| has_run_label(pod, &label)).await
}

fn has_run_label(pod: &Pod, label: &str) -> bool {
    let labels = pod.metadata.labels.as_ref();
    labels.and_then(|labels| labels.get(manifest::RUN_LABEL)) == Some(&label.to_owned())
}

/// Removes the helper pods that `matches` selects, except those that this process removes on exit.
async fn remove_matching(
    target: &Arc<KubeTarget>,
    namespace: &str,
    matches: impl Fn(&Pod) -> bool,
) -> Result<(), HelperPodError> {
    let pods: Api<Pod> = Api::namespaced(target.client.clone(), namespace);
    let (label, value) = manifest::MANAGED_BY_LABEL;
    let params = ListParams::default().labels(&format!("{label}={value}"));
    let listed = with_retries(target, "the helper pods", || pods.list(&params)).await;
    let listed = listed
        .map_err(|error| HelperPodError::from_request(error, "list", "pods", namespace, NO_NODE))?;
    for pod in listed.items.iter().filter(|pod| matches(pod)) {
        let name = pod.metadata.name.as_deref().unwrap_or_default();
        if cleanup_list::is_registered(namespace, name) {
            continue;
        }
        let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
        remove(target, namespace, name, node.unwrap_or_default()).await?;
    }
    Ok(())
}

fn ignore_missing<T>(result: Result<T, KubeError>) -> Result<(), KubeError> {
    match result {
        Ok(_) | Err(KubeError::Answered { code: 404, .. }) => Ok(()),
        Err(error) => Err(error),
    }
}

pub(super) async fn get_pod(
    target: &Arc<KubeTarget>,
    namespace: &str,
    name: &str,
) -> Result<Option<Pod>, HelperPodError> {
    let pods: Api<Pod> = Api::namespaced(target.client.clone(), namespace);
    let found = with_retries(target, POD_DESCRIPTION, || pods.get_opt(name)).await;
    found.map_err(|error| HelperPodError::from_request(error, "get", "pods", namespace, NO_NODE))
}

pub(super) fn awaits_kubelet(pod: &Pod) -> bool {
    let status = pod.status.as_ref();
    status.is_none_or(|status| status.start_time.is_none() && status.container_statuses.is_none())
}

/// Removes this process's remaining helper pods and their ConfigMaps. Call it once before exiting.
/// Returns each pod that could not be removed, with the reason.
pub async fn remove_all() -> Vec<(String, HelperPodError)> {
    let entries = cleanup_list::take();
    if entries.iter().any(|entry| !entry.is_creation_finished) {
        // A creation request was interrupted, so its pod may still appear.
        tokio::time::sleep(CREATION_GRACE).await;
    }
    // Remove them concurrently, so that one slow kubelet does not keep the other pods running.
    let removals = entries.iter().map(async |entry| {
        let timeout = if entry.is_kubelet_unreachable {
            UNREACHABLE_REMOVAL_TIMEOUT
        } else {
            REMOVAL_TIMEOUT
        };
        let (namespace, name) = (&entry.namespace, &entry.name);
        let removed = remove_within(timeout, &entry.target, namespace, name, &entry.node).await;
        let error = removed.err()?;
        Some((format!("pod {namespace}/{name}"), error))
    });
    join_all(removals).await.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(status: &serde_json::Value) -> Pod {
        let labels = json!({ "kubectl-etcd/run": "20261122T101530Z-cp-1_-7" });
        let pod = json!({ "metadata": { "labels": labels }, "status": status });
        serde_json::from_value(pod).unwrap()
    }

    fn container(state: &serde_json::Value) -> serde_json::Value {
        json!({
            "name": "helper", "image": "i", "imageID": "", "ready": false, "restartCount": 0,
            "state": state,
        })
    }

    #[test]
    fn only_unstarted_or_exited_pods_are_force_deleted() {
        let ended = container(&json!({ "terminated": { "exitCode": 137 } }));
        let running = container(&json!({ "running": {} }));
        let mut lost = container(&json!({ "waiting": { "reason": "ContainerCreating" } }));
        let first = lost.clone();
        lost["lastState"] = json!({
            "terminated": { "exitCode": 137, "reason": "ContainerStatusUnknown" }
        });
        let since = "2026-11-22T10:15:30Z";
        for (status, expected) in [
            (json!({ "phase": "Pending" }), true),
            (json!({ "phase": "Pending", "startTime": since }), false),
            (
                json!({ "phase": "Failed", "startTime": since, "reason": "DeadlineExceeded" }),
                false,
            ),
            (
                json!({ "phase": "Running", "startTime": since, "containerStatuses": [running] }),
                false,
            ),
            (
                json!({ "phase": "Running", "startTime": since, "containerStatuses": [ended] }),
                true,
            ),
            (
                json!({ "phase": "Pending", "startTime": since, "containerStatuses": [first] }),
                false,
            ),
            (
                json!({ "phase": "Failed", "startTime": since, "containerStatuses": [lost] }),
                true,
            ),
        ] {
            assert_eq!(may_force_delete(&pod(&status)), expected, "{status}");
        }
    }

    #[test]
    fn a_runs_pods_are_known_by_their_label() {
        let pod = pod(&json!({}));
        let matches_run = |run: &str| has_run_label(&pod, &manifest::run_label(run));
        assert!(matches_run("20261122T101530Z-cp 1_-7"));
        assert!(!matches_run("20261122T101530Z-cp 1_-8"));
    }
}
