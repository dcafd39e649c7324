// SPDX-License-Identifier: Apache-2.0

//! Adds the cluster's own Nodes to a restored backup, before a kubelet can register without its taint.

use base::error::ShownError;
use cluster::control_plane::ApiServers;
use etcd_api::EtcdClient;
use kube_objects::{Node, Profile};
use recovery::fit::{Aspect, Outcome};
use recovery::nodes::{BackupOrigin, kept_nodes};

use crate::recover::Recovery;

/// Kubernetes before and after the restore.
pub(super) struct Change {
    pub backup: Profile,
    /// It is empty if the cluster had no quorum.
    pub before: Profile,
    pub origin: BackupOrigin,
    pub kept_nodes: Vec<Node>,
}

/// Each key in etcd, with its value.
pub(super) struct OwnNodes(Vec<(String, Vec<u8>)>);

impl Recovery {
    /// Returns `None` if the restored data is not that of Kubernetes.
    pub(super) async fn kubernetes_change(
        &self,
        servers: &ApiServers,
    ) -> Result<Option<Change>, ShownError> {
        let Some(backup) = servers
            .profile_of(&self.record.recovered_data()?.snapshot)
            .await?
        else {
            return Ok(None);
        };
        let before = servers
            .profile_of(&self.builder().overwritten_snapshot_path())
            .await;
        let before = before.ok().flatten().unwrap_or_default();
        let has_other_ca = servers
            .compare(&backup)
            .iter()
            .any(|it| it.aspect == Aspect::Ca && it.outcome == Outcome::Differs);
        let is_other = has_other_ca
            || self.record.choices.from_other_cluster
            || before.cluster_uid.is_some() && before.cluster_uid != backup.cluster_uid;
        let origin = if is_other {
            BackupOrigin::OtherCluster
        } else {
            BackupOrigin::ThisCluster
        };
        // RKE2 and k3s register with their own labels and taints, and note their member's name in the Node.
        let kept_nodes = match self.is_restored_by_operator() || before.prefix != backup.prefix {
            true => Vec::new(),
            false => kept_nodes(&before, &backup, origin),
        };
        Ok(Some(Change {
            backup,
            before,
            origin,
            kept_nodes,
        }))
    }

    /// Returns `None` if they have been added, or if the recovered data has yet to be downloaded.
    pub(super) async fn missing_own_nodes(&self) -> Result<Option<OwnNodes>, ShownError> {
        let is_due = self
            .record
            .kubernetes
            .as_ref()
            .is_some_and(|it| !it.has_own_nodes);
        if !is_due || !self.record.recovered_data()?.snapshot.exists() {
            return Ok(None);
        }
        let change = self.kubernetes_change(&self.api_servers().await).await?;
        Ok(change.map(
            |Change {
                 backup, kept_nodes, ..
             }| {
                let pair = |node: Node| {
                    (
                        format!("{}/minions/{}", backup.prefix, node.name),
                        node.stored,
                    )
                };
                OwnNodes(kept_nodes.into_iter().map(pair).collect())
            },
        ))
    }

    pub(super) async fn add_own_nodes(
        &mut self,
        client: &EtcdClient,
        nodes: Option<OwnNodes>,
    ) -> Result<(), ShownError> {
        let (Some(OwnNodes(pairs)), Some(progress)) = (nodes, &mut self.record.kubernetes) else {
            return Ok(());
        };
        for (key, value) in pairs {
            client.put(key.into_bytes(), value).await?;
        }
        progress.has_own_nodes = true;
        self.save_record()
    }
}
