// SPDX-License-Identifier: Apache-2.0

//! Takes a snapshot on the member's own node. etcd does not compress a snapshot, and TLS keeps ssh from doing so.

use std::sync::Arc;

use cli::system::DiskSpace;
use cluster::access::{DiscoveredNode, running_servers};
use engine::Context;
use etcd_api::EtcdClient;
use futures_util::future::join_all;
use machine::queries::SaveSnapshot;
use machine::queries::transfer::{Etcdctl, Source};
use machine::{Download, Machine};

use super::snapshot_space::lack_of_room;

/// A smaller database takes less time to download than the inspector takes to upload.
const MIN_COMPRESSED_BYTES: u64 = 4 << 20;
/// Room for the member's next WAL segments.
const SPARE_BYTES: u64 = 256_000_000;

pub(super) struct NodeEtcdctl {
    pub machine: Arc<dyn Machine>,
    etcdctl: Etcdctl,
}

/// The node from which the connections to `endpoint` are made.
fn node_of(context: &Context, endpoint: &str) -> Option<DiscoveredNode> {
    let host = model::url::host(endpoint)?;
    context
        .cluster
        .settings()
        .nodes
        .all()
        .into_iter()
        .find(|it| it.has_name(host))
}

/// Returns the size of the database, if compressing it saves time.
pub(super) async fn size_to_compress(context: &Context, client: &EtcdClient) -> Option<u64> {
    let machine = node_of(context, &client.endpoint().to_string())?
        .machine
        .ok()?;
    if !machine.link().is_slow() {
        return None;
    }
    Some(client.status().await.ok()?.db_size_bytes.unsigned_abs())
        .filter(|it| *it >= MIN_COMPRESSED_BYTES)
}

impl NodeEtcdctl {
    /// Looks beside the member's etcd binary, which may be in a container, and in the usual directories.
    pub async fn find(context: &Context, endpoint: &str) -> Result<Self, String> {
        let settings = context.cluster.settings();
        let node = node_of(context, endpoint).ok_or("its node was not reached with `--ssh`")?;
        let machine = node
            .machine
            .clone()
            .map_err(|error| error.message().to_owned())?;
        if settings.login.is_some() {
            return Err("etcd's password is never sent to a node".to_owned());
        }
        if !settings.nodes.has_plain_routes() {
            return Err("the member is in a private Docker network".to_owned());
        }
        let mut paths = vec![
            "/usr/local/bin/etcdctl".to_owned(),
            "/usr/bin/etcdctl".to_owned(),
        ];
        let mut servers = running_servers(machine.as_ref()).await.unwrap_or_default();
        // The binary runs as root, and any pod can name a process etcd. So a second match rules out both.
        servers.retain(|it| node.has_name(it.config.name()));
        let is_embedded = node
            .installation
            .clone()
            .is_some_and(|it| it.distribution == Some(model::Distribution::K3s));
        if let [server] = &servers[..]
            && !is_embedded
            && let Ok(etcd) = machine
                .real_path(&format!("/proc/{}/exe", server.pid))
                .await
        {
            paths.push(format!("/proc/{}/root{etcd}ctl", server.pid));
        }
        let found = join_all(paths.iter().map(|path| machine.exists(path)))
            .await
            .into_iter()
            .position(|it| it);
        let path = paths
            .swap_remove(found.ok_or("its node has no etcdctl")?)
            .into();
        let mut flags = vec![format!("--endpoints={endpoint}")];
        let files = node
            .installation
            .clone()
            .and_then(|it| it.certificates)
            .into_iter()
            .flatten();
        flags.extend(
            ["cacert", "cert", "key"]
                .into_iter()
                .zip(files)
                .map(|(flag, path)| format!("--{flag}={path}")),
        );
        let etcdctl = Etcdctl { path, flags };
        Ok(Self { machine, etcdctl })
    }

    pub async fn download(&self) -> Result<Download, String> {
        let download = self
            .machine
            .download(&Source::Snapshot(self.etcdctl.clone()))
            .await;
        download.map_err(|error| error.to_string())
    }

    /// Returns the size and the checksum of the verified file.
    pub async fn save(
        &self,
        directory: &str,
        path: &str,
        database_bytes: u64,
    ) -> Result<(u64, String), String> {
        let real = self
            .machine
            .real_path(directory)
            .await
            .ok()
            .filter(|_| directory.starts_with('/'));
        let real = real.ok_or_else(|| {
            format!(
                "{directory:?} is not an existing directory with an absolute path on {}",
                self.machine.name()
            )
        })?;
        let kind = self
            .machine
            .run(&["stat", "--file-system", "--format=%T", &real])
            .await
            .unwrap_or_default()
            .stdout;
        if real
            .split('/')
            .any(|name| name == "member" || name == "manifests")
            || kind.starts_with(b"tmpfs")
        {
            return Err(format!(
                "{directory:?} is in memory, or belongs to etcd or the kubelet"
            ));
        }
        // The directory may be on etcd's disk, where a defragmentation needs room for a second database.
        let needed = 2 * database_bytes + SPARE_BYTES;
        let place = format!("{directory:?} on {}", self.machine.name());
        let Ok(machine::Space {
            free_bytes,
            total_bytes,
        }) = self.machine.space(&real).await
        else {
            return Err(format!("the free space of {place} cannot be read"));
        };
        let disk = DiskSpace {
            free_bytes,
            total_bytes,
        };
        if let Some(reason) = lack_of_room(&place, disk, needed) {
            return Err(format!(
                "{reason}. Earlier runs have named their snapshots there etcd-*.db"
            ));
        }
        self.machine
            .ask(SaveSnapshot {
                etcdctl: self.etcdctl.clone(),
                path: path.into(),
            })
            .await
    }
}
