// SPDX-License-Identifier: Apache-2.0

use async_trait::async_trait;
use base::error::ShownError;
use cluster::etcd::Endpoint;
use diagnosis::model::{Distribution, ProcessKind};
use diagnosis::rules::member_health;

use super::control::UnitControl;
use super::service_type::ServiceManager;
use crate::node::{MemberManager, NodeKind, Opening};

/// A member that a systemd unit runs, on a node reached with `--ssh` or `--via local`.
pub struct SystemdService;

#[async_trait(?Send)]
impl NodeKind for SystemdService {
    fn is_for(&self, opening: &Opening<'_>) -> bool {
        manager(opening).is_some()
    }

    async fn open(&self, opening: &Opening<'_>) -> Result<Box<dyn MemberManager>, ShownError> {
        let manager =
            manager(opening).ok_or_else(|| ShownError::failed("the member has no systemd unit"))?;
        Ok(Box::new(manager))
    }
}

fn manager(opening: &Opening<'_>) -> Option<ServiceManager> {
    let node = opening.discovered_node()?;
    let installation = node.installation?;
    let is_container = opening
        .process
        .is_some_and(|process| process.kind != ProcessKind::LocalProcess);
    let rancher = match installation.distribution {
        rancher @ Some(Distribution::Rke2 | Distribution::K3s) => rancher,
        None | Some(Distribution::Kubespray | Distribution::Etcdadm) if !is_container => None,
        _ => return None,
    };
    let (entry, seen) = opening.entry().unzip();
    let healthy_peers = opening
        .observation
        .listed()
        .filter(|(listed, _)| Some(*listed) != entry && !listed.is_learner)
        .filter(|(_, seen)| member_health(opening.observation, seen).is_healthy())
        .flat_map(|(listed, _)| &listed.peer_urls)
        .filter_map(|url| Some(Endpoint::parse(url, true).ok()?.host));
    Some(ServiceManager {
        control: UnitControl::new(node.machine.ok()?, installation.unit?),
        rancher,
        peer_urls: opening.target.peer_urls.clone(),
        healthy_peers: healthy_peers.collect(),
        aside_dir: opening.aside_dir.map(str::to_owned),
        version: rancher.and(seen).and_then(|seen| seen.version()).into(),
        planned: Default::default(),
    })
}
