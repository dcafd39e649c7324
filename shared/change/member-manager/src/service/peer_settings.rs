// SPDX-License-Identifier: Apache-2.0

//! Checks that an RKE2 or k3s server agrees with the peer that it would join through, on settings such as
//! `cluster-cidr`. The server itself checks only when it joins, by which time its member has been removed.

use std::sync::Arc;
use std::time::Duration;

use machine::Machine;
use machine::systemd::{Mismatch, RancherServer, Unit};
use model::Version;
use planner::RefusalId;

use super::state::ServiceManager;
use crate::view::{NodeView, Obstacle};

/// A peer's node can stop responding at any time, and must not hold up the replacement.
const READ_TIMEOUT: Duration = Duration::from_secs(20);

impl ServiceManager {
    /// Adds an obstacle for each peer that differs, and a note for each that cannot be read.
    pub(super) async fn compare_with_peers(&self, server: &RancherServer, view: &mut NodeView) {
        let program = server.distribution.name();
        for host in self.join_peers(server).await {
            let peer = tokio::time::timeout(READ_TIMEOUT, self.peer_settings(server, &host)).await;
            let Ok(Some((peer, machine, unit))) = peer else {
                view.notes.push(format!(
                    "The settings of this server were not compared with those of {host}, which \
                     could not be read. {program} cannot join if settings such as `cluster-cidr` \
                     differ. To have them compared, use `--ssh` with a login for both nodes."
                ));
                continue;
            };
            if view.etcd_version.is_none() {
                let read = self.version_of_same_release(server, (&peer, machine.as_ref(), &unit));
                view.etcd_version = tokio::time::timeout(READ_TIMEOUT, read)
                    .await
                    .ok()
                    .flatten();
            }
            let describe = |Mismatch { setting, own, peer }| {
                format!("{setting} is {own}, but {peer} on {host}")
            };
            let differences = Vec::from_iter(server.mismatches(&peer).into_iter().map(describe));
            if !differences.is_empty() {
                view.obstacles.push(Obstacle {
                    refusal: RefusalId::JoinServer,
                    sentence: format!(
                        "{} could not rejoin the cluster: {}",
                        self.control.runner.description,
                        differences.join("; ")
                    ),
                    remedy: format!(
                        "{program} requires the same values on a server that joins, so make them \
                         equal in the configuration files or the unit's flags, and try again. If \
                         you change {host}, restart {program} there once the cluster can tolerate it."
                    ),
                });
            }
        }
    }

    /// A server that fails on a copy of its database never logs etcd's version, but each release has only one.
    async fn version_of_same_release(
        &self,
        server: &RancherServer,
        (peer, machine, unit): (&RancherServer, &dyn Machine, &str),
    ) -> Option<Version> {
        if server.release(self.control.machine()).await? != peer.release(machine).await? {
            return None;
        }
        let starts = [
            "journalctl",
            "-q",
            "-o",
            "cat",
            "-n",
            "1",
            "-u",
            unit,
            "-g",
            "starting an etcd server",
        ];
        let output = machine.run(&starts).await.ok()?;
        crate::data::version_from_log(&[String::from_utf8_lossy_owned(output.stdout)])
    }

    async fn peer_settings(
        &self,
        server: &RancherServer,
        host: &str,
    ) -> Option<(RancherServer, Arc<dyn Machine>, String)> {
        let nodes = self.nodes.all();
        let node = nodes.into_iter().find(|node| node.has_name(host))?;
        let (machine, name) = (node.machine.ok()?, node.installation?.unit?);
        let unit = Unit::list(machine.as_ref(), &[&name]).await.ok()?.pop()?;
        let peer = RancherServer::load(machine.as_ref(), server.distribution, Some(&unit)).await;
        Some((peer.ok()?, machine, name))
    }
}
