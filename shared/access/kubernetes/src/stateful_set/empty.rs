// SPDX-License-Identifier: Apache-2.0

//! Says why a StatefulSet of etcd has no pods at all.

use base::error::ShownError;
use base::human::pluralize;
use base::shell::join;
use serde_json::Value;

use super::requests::get;
use crate::discovery::etcd_stateful_sets;
use crate::{KubeTarget, Selection};

/// Returns `None` if the selection has no such StatefulSet.
pub async fn explain_missing_pods(
    target: &KubeTarget,
    selection: &Selection,
) -> Option<ShownError> {
    let mut sets = etcd_stateful_sets(target, selection.namespace.as_deref())
        .await
        .ok()?;
    if let Some(wanted) = &selection.stateful_set {
        sets.retain(|set| set["metadata"]["name"] == **wanted);
    }
    let set = sets.first()?;
    let namespace = set["metadata"]["namespace"].as_str()?;
    let name = set["metadata"]["name"].as_str()?;
    let kubectl = |verb, last: &[&str]| {
        let context = target.context.iter().flat_map(|it| ["--context", it]);
        let words = [
            "kubectl",
            verb,
            "statefulset",
            name,
            "--namespace",
            namespace,
        ];
        join(words.into_iter().chain(last.iter().copied()).chain(context))
    };
    if set["spec"]["replicas"] != 0 {
        let error = ShownError::unknown(format!(
            "etcd is down, because the controller has created no pod of StatefulSet {namespace}/{name}"
        ));
        return Some(error.with_hint(format!(
            "Correct what its events report:\n  $ {}",
            kubectl("describe", &[])
        )));
    }
    let error = ShownError::unknown(format!(
        "etcd is down, because StatefulSet {namespace}/{name} is scaled to zero"
    ));
    Some(error.with_hint(match count_claims(target, set).await {
        Some(count @ 1..) => format!(
            "It has {}. To start a member on each:\n  $ {}",
            pluralize(count, "volume claim"),
            kubectl("scale", &[&format!("--replicas={count}")])
        ),
        _ => format!(
            "No volume claim was found, so its members may start without data. Check its volumes before you scale it up:\n  $ {}",
            kubectl("describe", &[])
        ),
    }))
}

/// Counts the pods, from the first on, that would find their claim.
async fn count_claims(target: &KubeTarget, set: &Value) -> Option<u64> {
    let namespace = set["metadata"]["namespace"].as_str()?;
    let name = set["metadata"]["name"].as_str()?;
    let template = set["spec"]["volumeClaimTemplates"][0]["metadata"]["name"].as_str()?;
    let first = set["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
    for count in 0..100 {
        let claim = format!("{template}-{name}-{}", first + count);
        let path = format!("/api/v1/namespaces/{namespace}/persistentvolumeclaims/{claim}");
        if get(target, &path).await.ok()?.is_null() {
            return Some(count);
        }
    }
    None
}
