// SPDX-License-Identifier: Apache-2.0

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::Api;
use kube::api::{DeleteParams, ListParams, Preconditions};

use super::retry::{POLL_INTERVAL, with_retries};
use super::{HelperPodError, cleanup_list, manifest};
use crate::{KubeError, KubeTarget};

/// How long a container may take to end: a kubelet that starts and ends many pods at once works them
/// off one after the other.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(120);

/// How long the API server may take to make a pod that it was asked for.
const CREATION_GRACE: Duration = Duration::from_secs(2);

const WHAT: &str = "the helper pod";

/// How long it is waited for where the kubelet could not be reached before.
const UNREACHABLE_REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Removes pod and ConfigMap of a name; done when its container has ended.
pub(super) async fn remove(
    target: &Arc<KubeTarget>,
    namespace: &str,
    name: &str,
    node: &str,
) -> Result<(), HelperPodError> {
    remove_within(REMOVAL_TIMEOUT, target, namespace, name, node).await
}

/// The same, with less patience.
async fn remove_within(
    timeout: Duration,
    target: &Arc<KubeTarget>,
    namespace: &str,
    name: &str,
    node: &str,
) -> Result<(), HelperPodError> {
    let refused = |what| move |e| HelperPodError::from_request(e, "delete", what, namespace, node);
    let began = Instant::now();
    let mut timed_out = false;
    while let Some(pod) = get(target, namespace, name).await? {
        delete(target, namespace, name, &pod)
            .await
            .map_err(refused("pods"))?;
        timed_out = began.elapsed() > timeout;
        if timed_out {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    // Last: a kubelet that misses it while the pod is there keeps asking for it. Also where the pod
    // stays, since nothing would lead to it later.
    let maps: Api<ConfigMap> = Api::namespaced(target.client.clone(), namespace);
    let params = DeleteParams::default();
    let deleted = with_retries(target, "the helper's ConfigMap", || {
        maps.delete(name, &params)
    })
    .await;
    ignore_missing(deleted).map_err(refused("configmaps"))?;
    if timed_out {
        return Err(HelperPodError::NotRemoved {
            node: node.to_owned(),
            seconds: timeout.as_secs(),
        });
    }
    cleanup_list::unregister(namespace, name);
    Ok(())
}

/// Asks for its end where nobody has yet; the object of a pod that runs nowhere is taken away at once.
async fn delete(
    target: &KubeTarget,
    namespace: &str,
    name: &str,
    pod: &Pod,
) -> Result<(), KubeError> {
    let pods: Api<Pod> = Api::namespaced(target.client.clone(), namespace);
    let params = if may_force_delete(pod) {
        // Only while it is still the one that was looked at: a kubelet may have taken it up by now.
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
    let deleted = with_retries(target, WHAT, || pods.delete(name, &params)).await;
    match ignore_missing(deleted) {
        // It has changed: the next look tells how.
        Err(KubeError::Answered { code: 409, .. }) => Ok(()),
        done => done,
    }
}

/// Whether no container of it runs, or will: its kubelet never took notice of it, or has ended it.
/// A kubelet keeps the object for up to a minute more, until it has tidied up (1.20:
/// pkg/kubelet/kubelet_pods.go, `PodResourcesAreReclaimed`); it does that without the object, too.
fn may_force_delete(pod: &Pod) -> bool {
    awaits_kubelet(pod) || has_ended(pod)
}

/// Whether its containers have ended; none is ever started again (`restartPolicy: Never`). Of one that
/// is gone from the runtime already, a kubelet of 1.20 says that it waits, and how it ended last
/// (`ContainerStatusUnknown`).
fn has_ended(pod: &Pod) -> bool {
    let statuses = pod
        .status
        .as_ref()
        .and_then(|status| status.container_statuses.as_deref())
        .unwrap_or_default();
    let ended = |status: &k8s_openapi::api::core::v1::ContainerStatus| {
        let now = status.state.as_ref();
        let states = [now, status.last_state.as_ref()];
        let mut states = states.into_iter().flatten();
        now.is_none_or(|state| state.running.is_none())
            && states.any(|state| state.terminated.is_some())
    };
    !statuses.is_empty() && statuses.iter().all(ended)
}

/// Removes what killed runs have left and what has ended since, pods with their ConfigMaps. One that
/// still runs may be another run's that lives.
///
/// # Errors
/// The API server refuses.
pub async fn remove_ended(target: &Arc<KubeTarget>, namespace: &str) -> Result<(), HelperPodError> {
    remove_matching(target, namespace, has_ended).await
}

/// Removes what earlier lives of a run have left, which is over: nothing of this process, which goes
/// with it.
///
/// # Errors
/// The API server refuses.
pub async fn remove_for_run(
    target: &Arc<KubeTarget>,
    namespace: &str,
    run: &str,
) -> Result<(), HelperPodError> {
    let label = manifest::run_label(run);
    remove_matching(target, namespace, |pod| is_of_run(pod, &label)).await
}

fn is_of_run(pod: &Pod, label: &str) -> bool {
    let labels = pod.metadata.labels.as_ref();
    labels.and_then(|labels| labels.get(manifest::RUN_LABEL)) == Some(&label.to_owned())
}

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
        .map_err(|error| HelperPodError::from_request(error, "list", "pods", namespace, ""))?;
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

pub(super) async fn get(
    target: &Arc<KubeTarget>,
    namespace: &str,
    name: &str,
) -> Result<Option<Pod>, HelperPodError> {
    let pods: Api<Pod> = Api::namespaced(target.client.clone(), namespace);
    let found = with_retries(target, WHAT, || pods.get_opt(name)).await;
    found.map_err(|error| HelperPodError::from_request(error, "get", "pods", namespace, ""))
}

/// Whether the kubelet has not taken notice of it yet.
pub(super) fn awaits_kubelet(pod: &Pod) -> bool {
    let status = pod.status.as_ref();
    status.is_none_or(|status| status.start_time.is_none() && status.container_statuses.is_none())
}

/// Removes every helper pod that this program made and that still is there, and their ConfigMaps.
/// To be called once at the end. Returns what could not be removed: object and reason.
pub async fn remove_all() -> Vec<(String, HelperPodError)> {
    let entries = cleanup_list::take();
    if entries.iter().any(|entry| !entry.answered) {
        // Stopped while it was asked for: not there yet is not the same as never made.
        tokio::time::sleep(CREATION_GRACE).await;
    }
    // All at once: none runs on while another's kubelet takes its time.
    let ends = entries.iter().map(async |entry| {
        let timeout = if entry.is_kubelet_unreachable {
            UNREACHABLE_REMOVAL_TIMEOUT
        } else {
            REMOVAL_TIMEOUT
        };
        let (namespace, name) = (&entry.namespace, &entry.name);
        let removed = remove_within(timeout, &entry.target, namespace, name, &entry.node).await;
        let error = removed.err()?;
        Some((format!("pod {}/{}", entry.namespace, entry.name), error))
    });
    join_all(ends).await.into_iter().flatten().collect()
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
        for (status, nowhere) in [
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
            assert_eq!(may_force_delete(&pod(&status)), nowhere, "{status}");
        }
    }

    #[test]
    fn a_runs_pods_are_known_by_their_label() {
        let pod = pod(&json!({}));
        let is_of = |run: &str| is_of_run(&pod, &manifest::run_label(run));
        assert!(is_of("20261122T101530Z-cp 1_-7"));
        assert!(!is_of("20261122T101530Z-cp 1_-8"));
    }
}
