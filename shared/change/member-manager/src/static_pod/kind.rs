// SPDX-License-Identifier: Apache-2.0

//! Recognizes a member in a kubeadm static pod. It opens the node of that member, the *target*, either
//! directly (over ssh or locally) or through privileged helper pods that the Kubernetes API creates.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base::error::ShownError;
use base::retry::Retry;

use diagnosis::rules::Commands;
use k8s_openapi::api::core::v1::{Node, NodeStatus};
use kube::Api;
use kubernetes::KubeTarget;
use kubernetes::helper_pod::{remove_ended, with_retries};
use model::{AlarmKind, Distribution, NodeObservation, Via};
use planner::{Refusal, RefusalId};

use super::machine_watch::MachinePodObserver;
use super::manifest::Manifest;
use super::names;
use super::node::StaticPodNode;
use super::pod_watch::MirrorPodObserver;
use crate::kind::url_host;
use crate::transport::pod::{self, PodRunner};
use crate::transport::{Connections, MachineRunner};
use crate::{MemberManager, NodeError, NodeKind, NodeRequest};

/// The namespace of kubeadm's static pods.
const NAMESPACE: &str = "kube-system";
/// How long a kubelet that has just started may report its node as NotReady.
const JUST_STARTED_SECONDS: u32 = 15;

pub struct StaticPod;

#[async_trait(?Send)]
impl NodeKind for StaticPod {
    fn matches(&self, request: &NodeRequest<'_>) -> bool {
        if open_on_machine(request).is_some() {
            return true;
        }
        // A user who chose ssh has not agreed to a privileged pod.
        if request.observation.access.via == Via::Ssh {
            return false;
        }
        let kubernetes = request.observation.kubernetes.as_ref();
        let deployment = kubernetes.and_then(|kubernetes| kubernetes.etcd.as_ref());
        let is_kubeadm = deployment.is_some_and(|deployment| {
            deployment.distribution == Some(Distribution::Kubeadm) && deployment.static_pods
        });
        let is_pod_or_gone = request.process.is_none_or(|p| p.is_kubelet_managed());
        is_kubeadm && is_pod_or_gone && find_node(request).is_some()
    }

    async fn open(&self, request: &NodeRequest<'_>) -> Result<Box<dyn MemberManager>, ShownError> {
        if let Some(node) = open_on_machine(request) {
            return Ok(Box::new(node));
        }
        let node =
            find_node(request).ok_or_else(|| ShownError::failed("there is no node to open"))?;
        let opened = open_through_api(request, node, request.kubernetes_api().await?).await?;
        Ok(Box::new(opened) as Box<dyn MemberManager>)
    }
}

/// Opens the target's kubeadm static pod locally or over ssh. `None` if its node was not reached
/// that way, or if the etcd there is not kubeadm's or is another member.
fn open_on_machine(request: &NodeRequest<'_>) -> Option<StaticPodNode> {
    let node = request.discovered_node()?;
    let (machine, installation) = (node.machine.ok()?, node.installation?);
    let is_plain_container = request
        .process
        .is_some_and(|process| process.is_plain_container());
    let advertised_urls = installation.config.get("initial-advertise-peer-urls")?;
    // A target that was already removed has no URLs to compare.
    let urls = &request.target.peer_urls;
    let is_target_url = |advertised: &str| urls.iter().any(|url| url == advertised.trim());
    let is_target = urls.is_empty() || advertised_urls.split(',').any(is_target_url);
    if installation.distribution != Some(Distribution::Kubeadm) || is_plain_container || !is_target
    {
        return None;
    }
    let member = installation.config.get("name").unwrap_or("").to_owned();
    let name = format!("{member} ({})", machine.name());
    let description = format!("static pod \"etcd\" on node {name}");
    let runner = Box::new(MachineRunner::new(description, Arc::clone(&machine)));
    // kubeadm names a member after its node.
    let host_name = member.clone();
    let observer = Box::new(MachinePodObserver {
        machine,
        member,
        kubelet_check: Default::default(),
    });
    let mut opened = StaticPodNode::new(&name, runner, observer, request.aside_dir);
    opened.host_name = host_name;
    opened.moved_manifests = installation.moved_manifests;
    Some(opened)
}

/// Finds the target's Node by its pod, its peer address or its name. The pod and the member entry may
/// both be gone.
fn find_node<'a>(request: &NodeRequest<'a>) -> Option<&'a NodeObservation> {
    let nodes = &request.observation.kubernetes.as_ref()?.nodes;
    let by_name = |name: &str| nodes.iter().find(|node| node.name == name);
    let process_node = request.process.and_then(|process| process.node.as_deref());
    if let Some(node) = process_node.and_then(by_name) {
        return Some(node);
    }
    let urls = request.target.peer_urls.iter();
    let hosts: Vec<String> = urls.filter_map(|url| url_host(url)).collect();
    nodes
        .iter()
        .find(|node| node.addresses.iter().any(|address| hosts.contains(address)))
        .or_else(|| by_name(request.target_name))
}

/// Refuses during a NOSPACE alarm, because creating a helper pod is a write that etcd would reject.
fn nospace_refusal(request: &NodeRequest<'_>) -> Option<Refusal> {
    let members = request.observation.members.iter();
    let mut alarms = members.filter_map(|member| member.alarms.value()).flatten();
    if !alarms.any(|alarm| alarm.kind == AlarmKind::NoSpace) {
        return None;
    }
    let refusal = Refusal::new(
        RefusalId::Nospace,
        "etcd rejects writes during a NOSPACE alarm, so no helper pod can be created",
        "reach the node with `--ssh USER@ADDRESS`, or work on it with `--via local`",
    );
    Some(refusal.with_commands([Commands(request.observation).health_over_ssh()]))
}

/// Returns the status of a Ready node. It waits briefly for a kubelet that has just started, but not for
/// one that does not report at all.
async fn wait_for_ready_node(
    request: &NodeRequest<'_>,
    node: &NodeObservation,
    api: &Arc<KubeTarget>,
) -> Result<NodeStatus, ShownError> {
    let nodes: Api<Node> = Api::all(api.client.clone());
    let mut retry = Retry::for_seconds(JUST_STARTED_SECONDS);
    loop {
        let object = with_retries(api, "the node", || nodes.get(&node.name)).await?;
        let status = object.status.unwrap_or_default();
        let mut conditions = status.conditions.iter().flatten();
        let ready = conditions.find(|condition| condition.type_ == "Ready");
        let ready_status = ready.map_or("Unknown", |condition| &condition.status);
        if ready_status == "True" {
            return Ok(status);
        }
        if ready_status == "Unknown" || !retry.next_attempt() {
            let why = ready.and_then(|condition| condition.message.clone());
            let removal = request.remove_command();
            let refusal = not_ready_refusal(&node.name, &why.unwrap_or_default(), removal);
            return Err(NodeError::from(refusal).into_shown());
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// Prepares access through helper pods. Refuses if no such pod could run on the node.
async fn open_through_api(
    request: &NodeRequest<'_>,
    node: &NodeObservation,
    api: Arc<KubeTarget>,
) -> Result<StaticPodNode, ShownError> {
    if let Some(refusal) = nospace_refusal(request) {
        return Err(NodeError::from(refusal).into_shown());
    }
    let status = wait_for_ready_node(request, node, &api).await?;
    let architecture = status.node_info.map(|info| info.architecture);
    let architecture = architecture.unwrap_or_else(|| "amd64".to_owned());
    let settings = request.settings;
    let helper_binary = settings.helper.load_binary(&architecture).map_err(|why| {
        ShownError::refused(why)
            .with_hint("pass a helper for that architecture with `--helper-binary FILE`")
    })?;
    // Remove the helper pods that killed commands left. If that fails, the next command retries.
    let _ = remove_ended(&api, NAMESPACE).await;
    let observed = request.observation.kubernetes.as_ref();
    let observer = MirrorPodObserver {
        namespace: NAMESPACE.to_owned(),
        pod_name: format!("etcd-{}", node.name),
        node: node.clone(),
        nodes: observed.map_or_else(Vec::new, |kubernetes| kubernetes.nodes.clone()),
        cached_obstacle: OnceCell::new(),
        run_id: RefCell::new(request.run_id.to_owned()),
        api: Arc::clone(&api),
    };
    // The mirror pod, the kubelet's copy of the static pod in the API, names the image and the volumes.
    let mirror = observer.get().await?;
    let mirror = mirror.and_then(|pod| Manifest::from_pod(pod, /* text */ String::new()));
    // Prefer the user's image for the helper pods, and then one that the node already has.
    let mut members = request.observation.members.iter();
    let chosen = request.settings.helper_image.clone();
    let image = chosen
        .or_else(|| mirror.as_ref()?.image().map(str::to_owned))
        .or_else(|| request.process?.image.clone())
        // The pod is gone, but the other control-plane nodes run the same image.
        .or_else(|| members.find_map(|member| member.process.as_ref()?.image.clone()));
    let image = image.ok_or_else(|| {
        ShownError::usage("no image is known to be present on that node").with_hint(
            "name one with `--helper-image IMAGE` (any image works, even one without a shell)",
        )
    })?;
    let mut mount_dirs = BTreeSet::from([names::MANIFEST_DIR.to_owned()]);
    if let Some(Ok(paths)) = mirror.as_ref().map(Manifest::data_paths) {
        pod::add_mount_dirs(&mut mount_dirs, &paths.directories());
    }
    let aside_dir: Vec<String> = request.aside_dir.map(str::to_owned).into_iter().collect();
    pod::add_mount_dirs(&mut mount_dirs, &aside_dir);
    let runner = PodRunner {
        description: format!("static pod \"etcd\" on node {}", node.name),
        node: node.name.clone(),
        run_id: request.run_id.to_owned(),
        image,
        may_pull: settings.helper_image.is_some(),
        helper_binary,
        dirs_to_create: vec![names::BACKUP_DIR.to_owned()],
        read_only_host_files: vec![names::KUBELET_CONFIG.to_owned()],
        created: jiff::Timestamp::now(),
        mount_dirs: RefCell::new(mount_dirs),
        connections: Connections::new(),
        api,
    };
    let (runner, observer) = (Box::new(runner), Box::new(observer));
    let opened = StaticPodNode::new(&node.name, runner, observer, request.aside_dir);
    Ok(opened)
}

/// `why` is the message of the node's Ready condition. `removal` is the command to remove a member.
fn not_ready_refusal(node: &str, why: &str, removal: Option<String>) -> Refusal {
    let why = match why.trim_end_matches('.') {
        "" => String::new(),
        why => format!(" ({why})"),
    };
    let mut refusal = Refusal::new(
        RefusalId::NodeNotReady,
        format!("node {node} is NotReady{why}, so no helper pod can run there"),
        "Add `--ssh USER@{address}`, or run this command on the node with `--via local`. If the cluster \
         has just regained its quorum, try again in a minute.",
    );
    let check = "On the node, check that the kubelet is running: `systemctl status kubelet`";
    refusal.steps.push(check.to_owned());
    refusal.steps.extend(
        removal.map(|removal| {
            format!("If the machine is permanently lost, run these commands and join a new control-plane node:\n     \
         {removal}\n     kubectl delete node {node}")
        }),
    );
    refusal
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_is_not_ready_is_refused() {
        let removal = "kubectl etcd-replace remove cp2 --destroyed".to_owned();
        let refusal =
            not_ready_refusal("cp2", "Kubelet stopped posting node status.", Some(removal));
        diagnosis::testing::recorded::assert_refusal(&refusal);
    }
}
