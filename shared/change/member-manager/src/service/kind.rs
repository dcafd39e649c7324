// SPDX-License-Identifier: Apache-2.0

//! Recognizes a member that systemd runs, and builds its manager.

use async_trait::async_trait;
use base::error::ShownError;
use diagnosis::rules::member_health;
use diagnosis::view::ClusterView;
use model::{Distribution, ProcessKind};

use super::control::UnitControl;
use super::state::ServiceManager;
use crate::kind::url_host;
use crate::{MemberManager, NodeKind, NodeRequest};

/// A member that a systemd unit runs, on a node reached with `--ssh` or `--via local`.
pub struct SystemdService;

#[async_trait(?Send)]
impl NodeKind for SystemdService {
    fn matches(&self, request: &NodeRequest<'_>) -> bool {
        build_manager(request).is_some()
    }

    async fn open(&self, request: &NodeRequest<'_>) -> Result<Box<dyn MemberManager>, ShownError> {
        let manager = build_manager(request)
            .ok_or_else(|| ShownError::failed("the member has no systemd unit"))?;
        Ok(Box::new(manager))
    }
}

/// Returns `None` unless the node was reached and has a unit that runs etcd, RKE2 or k3s.
fn build_manager(request: &NodeRequest<'_>) -> Option<ServiceManager> {
    let node = request.discovered_node()?;
    let installation = node.installation?;
    let is_container = request
        .process
        .is_some_and(|process| process.kind != ProcessKind::LocalProcess);
    // `rancher` is the distribution if the unit runs an RKE2 or k3s server, which in turn runs etcd.
    let rancher = match installation.distribution {
        rancher @ Some(Distribution::Rke2 | Distribution::K3s) => rancher,
        // The unit runs etcd itself.
        None | Some(Distribution::Kubespray | Distribution::Etcdadm) if !is_container => None,
        _ => return None,
    };
    let (target_entry, observed) = request.listed_member().unzip();
    let healthy_peers = request
        .observation
        .listed()
        .filter(|(listed, _)| Some(*listed) != target_entry && !listed.is_learner)
        .filter(|(_, observed)| member_health(request.observation, observed).is_healthy())
        .flat_map(|(listed, _)| &listed.peer_urls)
        .filter_map(|url| url_host(url));
    let mut healthy_peers = Vec::from_iter(healthy_peers);
    // A recovery blocks every server that it reaches, so one that accepts a connection is in the new cluster.
    let is_recovery = base::stamp::of_recovery(request.run_id).is_some();
    if is_recovery {
        let processes = request
            .observation
            .members
            .iter()
            .filter_map(|it| it.process.as_ref());
        let urls = processes.flat_map(|it| it.config.urls("initial-advertise-peer-urls"));
        healthy_peers = urls
            .filter(|url| !request.target.peer_urls.contains(url))
            .filter_map(|url| url_host(&url))
            .collect();
    }
    // RKE2 and k3s have no etcd binary on the node to ask, so use the version that the member reported.
    let version = rancher.and(observed).and_then(|member| member.version());
    Some(ServiceManager {
        control: UnitControl::new(node.machine.ok()?, installation.unit?),
        rancher,
        peer_urls: request.target.peer_urls.clone(),
        healthy_peers,
        repair_command: ClusterView::new(request.observation)
            .commands()
            .repair_command(),
        nodes: request.settings.nodes.clone(),
        aside_dir: request.aside_dir.map(str::to_owned),
        version: version.into(),
        load_reads: Default::default(),
        view_reads: Default::default(),
        initial_service: Default::default(),
    })
}
