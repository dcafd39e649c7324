// SPDX-License-Identifier: Apache-2.0

//! Lists the etcd clusters that run in ordinary pods.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use super::observe::{Selection, application_pods};
use crate::client::kubeconfig::is_non_interactive;
use crate::model::pod::etcd_container;
use crate::model::replica::stateful_set_name;
use crate::stateful_set::requests::get;
use crate::{KubeError, KubeOptions, KubeTarget};

/// Finds each StatefulSet with an etcd container, and each namespace with the labelled pods of an operator.
pub async fn hosted_clusters(target: &KubeTarget) -> Result<BTreeSet<Selection>, KubeError> {
    let mut found = stateful_sets(target, None).await?;
    let pods = application_pods(target, &mut Vec::new()).await;
    let others = pods
        .iter()
        .filter(|it| etcd_container(it).is_some() && stateful_set_name(it).is_none());
    found.extend(
        others
            .map(|it| Selection {
                namespace: it.metadata.namespace.clone(),
                stateful_set: None,
            })
            .filter(Selection::is_hosted),
    );
    Ok(found)
}

/// Returns `None` on any error, or if the login could prompt or open a browser.
pub async fn hosted_clusters_for_completion(
    options: &KubeOptions,
    namespace: Option<&str>,
) -> Option<BTreeSet<Selection>> {
    if !is_non_interactive(options) {
        return None;
    }
    stateful_sets(&KubeTarget::load(options).await.ok()?, namespace)
        .await
        .ok()
}

async fn stateful_sets(
    target: &KubeTarget,
    namespace: Option<&str>,
) -> Result<BTreeSet<Selection>, KubeError> {
    let sets = etcd_stateful_sets(target, namespace).await?;
    let selections = sets.iter().map(|set| {
        let [namespace, stateful_set] =
            ["namespace", "name"].map(|field| set["metadata"][field].as_str().map(str::to_owned));
        Selection {
            namespace,
            stateful_set,
        }
    });
    Ok(selections.collect())
}

/// Lists the StatefulSets that have an etcd container.
pub(crate) async fn etcd_stateful_sets(
    target: &KubeTarget,
    namespace: Option<&str>,
) -> Result<Vec<Value>, KubeError> {
    let scope = namespace.map_or_default(|it| format!("/namespaces/{it}"));
    let list = get(target, &format!("/apis/apps/v1{scope}/statefulsets")).await?;
    let mut sets = list["items"].as_array().cloned().unwrap_or_default();
    sets.retain(|set| {
        serde_json::from_str::<Pod>(&set["spec"]["template"].to_string())
            .is_ok_and(|pod| etcd_container(&pod).is_some())
    });
    Ok(sets)
}
