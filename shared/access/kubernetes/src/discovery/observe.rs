// SPDX-License-Identifier: Apache-2.0

//! Lists the nodes and pods through the API, and finds etcd among them.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::Api;
use kube::api::ListParams;
use model::{EtcdDeploymentSummary, KubernetesObservation};

use super::source::external::api_servers;
use super::source::none::managed_by;
use super::sources::discover;
use crate::model::replica::stateful_set_name;
use crate::model::{ApiObjects, EtcdDeployment, Placement};
use crate::stateful_set;
use crate::{KubeError, KubeTarget};

/// The namespaces and label selectors of a cluster's own etcd and API server pods.
const CONTROL_PLANE_SELECTORS: &[(&str, &str)] = &[
    ("kube-system", "component in (etcd,kube-apiserver)"),
    (
        "kube-system",
        "k8s-app in (etcd-manager-main,etcd-manager-events,kube-apiserver)",
    ),
    ("openshift-etcd", "k8s-app=etcd"),
];

/// The label selectors of etcd pods from operators and charts. They are tried in all namespaces, but
/// only if the cluster shows no etcd of its own.
const APPLICATION_SELECTORS: &[&str] = &[
    "app in (etcd,etcd-statefulset)",
    "app.kubernetes.io/name=etcd",
    "app.kubernetes.io/component in (etcd,etcd-statefulset)",
    "etcd_cluster",
];

/// What the API shows: `observation` is for the diagnosis, and `etcd` says where to reach the members.
#[derive(Clone, Debug)]
pub struct ApiDiscovery {
    pub observation: KubernetesObservation,
    pub etcd: EtcdDeployment,
    /// Maps each node's name to its CPU architecture.
    pub architectures: BTreeMap<String, String>,
    /// Maps each node's name to an image that it has.
    pub images: BTreeMap<String, String>,
    pub credentials: stateful_set::Credentials,
}

/// Which etcd the user means. The default is that of the control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Selection {
    pub namespace: Option<String>,
    pub stateful_set: Option<String>,
}

impl Selection {
    /// Naming kube-system alone still means the cluster's own etcd, which may run outside any pod.
    pub fn is_hosted(&self) -> bool {
        self.stateful_set.is_some()
            || self
                .namespace
                .as_deref()
                .is_some_and(|it| !["kube-system", "openshift-etcd"].contains(&it))
    }
}

/// Queries the server version, the nodes and the pods, and finds etcd in them. With a namespace, only
/// its pods are considered.
pub async fn observe(
    target: &KubeTarget,
    selection: &Selection,
) -> Result<ApiDiscovery, KubeError> {
    let namespace = selection.namespace.as_deref();
    let mut notes = Vec::new();
    let mut objects = list_objects(target, selection, &mut notes).await?;

    if let Some(name) = &selection.stateful_set {
        objects
            .pods
            .retain(|pod| stateful_set_name(pod) == Some(name));
        notes.extend(
            objects
                .pods
                .is_empty()
                .then(|| format!("StatefulSet {name:?} has no pods there")),
        );
    }
    let mut discovery = discover(&objects);
    // `discover` reports the source "none" if it recognises no etcd. That result still has
    // endpoints if it assumes that etcd runs on the control-plane nodes.
    let has_own_etcd = discovery
        .as_ref()
        .is_some_and(|found| found.source != "none" || !found.deployment.endpoints.is_empty());
    // If the control plane shows no etcd, the user may mean one that an application runs in any namespace.
    if !has_own_etcd && namespace.is_none() {
        // In a check of many clusters, a managed one must not be judged by an application's etcd.
        if let Some(provider) = managed_by(&objects).filter(|_| target.in_fleet) {
            return Err(KubeError::Managed { provider });
        }
        let extra_pods = application_pods(target, &mut notes).await;
        if !extra_pods.is_empty() {
            objects.pods.extend(extra_pods);
            if let Some(fallback) = discovery {
                notes.extend(fallback.deployment.notes);
                notes.push(
                    "these etcd pods belong to an application, not to the API server".to_owned(),
                );
            }
            discovery = discover(&objects);
        }
    }
    let (mut facts, mut credentials) = (None, stateful_set::Credentials::default());
    if let Some(found) = discovery.as_ref().filter(|it| it.source == "pods") {
        let is_member = |pod: &&Pod| {
            found.deployment.pods.iter().any(|it| {
                Some(&it.name) == pod.metadata.name.as_ref()
                    && Some(&it.namespace) == pod.metadata.namespace.as_ref()
            })
        };
        let pods = Vec::from_iter(objects.pods.iter().filter(is_member).cloned());
        (objects.references, credentials) =
            Box::pin(stateful_set::read_references(target, &pods, &mut notes)).await;
        discovery = discover(&objects);
        if let Some(found) = &mut discovery {
            facts = Box::pin(stateful_set::describe(
                target,
                selection,
                &pods,
                &mut found.deployment,
            ))
            .await;
            found.nodes.retain(|node| {
                found
                    .deployment
                    .pods
                    .iter()
                    .any(|pod| pod.node.as_ref() == Some(&node.name))
            });
        }
    }
    let architectures = objects.nodes.iter().filter_map(architecture).collect();
    let (source, etcd, nodes) = match discovery {
        Some(discovery) => (discovery.source, discovery.deployment, discovery.nodes),
        None => {
            let what = "not visible through the Kubernetes API";
            let etcd = EtcdDeployment::without_pods(what, Placement::Nowhere);
            ("none", etcd, Vec::new())
        }
    };
    notes.extend(etcd.notes.iter().cloned());
    Ok(ApiDiscovery {
        observation: KubernetesObservation {
            server: target.server.clone(),
            context: target.context.clone(),
            api_servers: api_servers(&objects),
            version: Some(objects.version).filter(|version| !version.is_empty()),
            reachable: Some(Ok(())),
            etcd: Some(EtcdDeploymentSummary {
                source: source.to_owned(),
                what: etcd.description.clone(),
                distribution: etcd.distribution,
                static_pods: etcd.placement == Placement::StaticPods,
                stateful_set: facts,
            }),
            nodes,
            notes,
        },
        etcd,
        architectures,
        credentials,
        images: objects.nodes.iter().filter_map(smallest_image).collect(),
    })
}

/// Requests the version, the nodes and the pods. A failure that leaves a usable result adds a note.
async fn list_objects(
    target: &KubeTarget,
    selection: &Selection,
    notes: &mut Vec<String>,
) -> Result<ApiObjects, KubeError> {
    let nodes: Api<Node> = Api::all(target.client.clone());
    let all_nodes = ListParams::default();
    let (version, nodes, pods) = tokio::join!(
        target.client.apiserver_version(),
        nodes.list(&all_nodes),
        candidate_pods(target, selection.namespace.as_deref()),
    );

    let mut objects = ApiObjects {
        version: version.map(|v| v.git_version).unwrap_or_default(),

        of_one_namespace: selection.is_hosted(),
        ..ApiObjects::default()
    };
    match (nodes, &pods) {
        (Ok(nodes), _) => objects.nodes = nodes.items,
        // The owner of a namespace often may not list the nodes.
        (Err(kube::Error::Api(_)), Ok(_)) if objects.of_one_namespace => {}
        // The pods give most of the information even without the nodes.
        (Err(error @ kube::Error::Api(_)), Ok(_)) => {
            notes.push(target.request_error("the nodes", &error).to_string());
        }
        (Err(error), _) => return Err(target.request_error("the nodes", &error)),
    }
    match pods {
        Ok(pods) => objects.pods = pods,
        // The server failed rather than denied access. Nodes without pods would misidentify the cluster.
        Err(error) if error.is_transient() && !error.is_rejection() => return Err(error),
        Err(error) => notes.push(error.to_string()),
    }
    Ok(objects)
}

fn architecture(node: &Node) -> Option<(String, String)> {
    let info = node.status.as_ref()?.node_info.as_ref()?;
    Some((node.metadata.name.clone()?, info.architecture.clone()))
}

/// This is usually the pause image. The helper runs nothing that is in it.
fn smallest_image(node: &Node) -> Option<(String, String)> {
    let images = node.status.as_ref()?.images.iter().flatten();
    let named = images.filter_map(|it| {
        Some((
            it.size_bytes,
            it.names
                .as_ref()?
                .iter()
                .rfind(|name| !name.contains("<none>"))?,
        ))
    });
    Some((node.metadata.name.clone()?, named.min()?.1.clone()))
}

/// Lists the cluster's own etcd and API server pods, or all pods of one namespace.
async fn candidate_pods(
    target: &KubeTarget,
    namespace: Option<&str>,
) -> Result<Vec<Pod>, KubeError> {
    if let Some(namespace) = namespace {
        let pods: Api<Pod> = Api::namespaced(target.client.clone(), namespace);
        let what = format!("the pods of namespace {namespace}");
        let list = pods.list(&ListParams::default()).await;
        return Ok(list.map_err(|it| target.request_error(&what, &it))?.items);
    }
    let requests = CONTROL_PLANE_SELECTORS
        .iter()
        .map(|(namespace, labels)| async move {
            let pods: Api<Pod> = Api::namespaced(target.client.clone(), namespace);
            let params = ListParams::default().labels(labels);
            (*namespace, pods.list(&params).await)
        });
    let mut all_pods: Vec<Pod> = Vec::new();
    let mut first_error = None;
    for (namespace, answer) in join_all(requests).await {
        match answer {
            Ok(list) => all_pods.extend(list.items),
            // This namespace exists only on OpenShift, so other users have no permissions in it.
            Err(_) if namespace == "openshift-etcd" => {}
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    match first_error {
        Some(error) if all_pods.is_empty() => Err(target.request_error("the etcd pods", &error)),
        _ => Ok(all_pods),
    }
}

/// Lists the etcd pods of operators and charts in all namespaces. If it finds none, it notes the first error.
pub(super) async fn application_pods(target: &KubeTarget, notes: &mut Vec<String>) -> Vec<Pod> {
    let requests = APPLICATION_SELECTORS.iter().map(|labels| async move {
        let pods: Api<Pod> = Api::all(target.client.clone());
        pods.list(&ListParams::default().labels(labels)).await
    });
    let (mut all_pods, mut first_error) = (Vec::new(), None);
    for answer in join_all(requests).await {
        match answer {
            Ok(list) => all_pods.extend(list.items),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    if let Some(error) = first_error.filter(|_| all_pods.is_empty()) {
        let error = target.request_error("etcd pods of any namespace", &error);
        notes.push(error.to_string());
    }
    // A pod can match several selectors.
    let mut seen = BTreeSet::new();
    all_pods.retain(|pod: &Pod| seen.insert(pod.metadata.uid.clone()));
    all_pods
}
