// SPDX-License-Identifier: Apache-2.0

//! Finds etcd processes whose database was deleted or renamed while they had it open. Such a
//! database is *displaced*: the member works, but it would start again with other data or none.

use std::time::Duration;

use futures_util::future::join_all;
use machine::Machine;
use model::Distribution;
use model::{EtcdConfig, ProcessObservation, ProcessState};
use node_helper::Kind;

use super::process::read_server;
use crate::access::nodes::Installation;

/// The kernel appends this to the path of a file that was deleted.
const DELETED: &str = " (deleted)";
/// The time allowed for etcd to rename a snapshot from the leader over its database and map it.
const SNAPSHOT_INSTALL_TIME: Duration = Duration::from_millis(500);

pub(super) struct Displaced {
    config: EtcdConfig,
    /// The path of the open database, as `/proc/PID/maps` shows it.
    pub path: String,
    /// Whether `member/snap` is gone from the configured data directory too.
    pub is_directory_missing: bool,
}

impl Displaced {
    pub fn belongs_to(&self, process: &ProcessObservation) -> bool {
        process.state == ProcessState::Running
            && ["name", "data-dir", "initial-advertise-peer-urls"]
                .iter()
                .all(|flag| self.config.get(flag) == process.config.get(flag))
    }
}

/// Checks every etcd process. A database that cannot be examined does not count as displaced.
pub(super) async fn find_displaced(
    machine: &dyn Machine,
    installation: Option<&Installation>,
) -> Vec<Displaced> {
    // k3s embeds etcd, and rewrites its command line as one word (k3s `pkg/proctitle`).
    let embedded = installation
        .filter(|it| it.distribution == Some(Distribution::K3s))
        .map(|it| &it.config);
    let programs: &[&str] = if embedded.is_some() {
        &["k3s", "k3s server", "k3s-server"]
    } else {
        &["etcd"]
    };
    let ids = machine.process_ids(programs).await.unwrap_or_default();
    let checks = join_all(
        ids.into_iter()
            .map(|pid| check_process(machine, pid, embedded)),
    )
    .await;
    checks.into_iter().flatten().collect()
}

/// Returns the process's database if it is displaced. `None` if it is in place or unreadable.
async fn check_process(
    machine: &dyn Machine,
    pid: u32,
    embedded: Option<&EtcdConfig>,
) -> Option<Displaced> {
    let maps_file = format!("/proc/{pid}/maps");
    let (server, maps) = tokio::join!(read_server(machine, pid), machine.read_text(&maps_file));
    let server_unit = server.as_ref()?.unit.clone();
    let (config, maps) = (embedded.cloned().unwrap_or(server?.config), maps.ok()?);
    // A pod can run another k3s, whose files are not the node's.
    if embedded.is_some() && server_unit.is_none() {
        return None;
    }
    let path = mapped_database(&maps)?.to_owned();
    if !path.ends_with(DELETED) && !was_renamed(machine, pid, &config, &path).await? {
        return None;
    }
    // Check twice, because a database looks displaced for a moment while etcd installs a snapshot.
    tokio::time::sleep(SNAPSHOT_INSTALL_TIME).await;
    let machine = machine.uncached();
    let maps = machine.read_text(&maps_file).await.ok()?;
    let is_still_displaced = mapped_database(&maps) == Some(path.as_str())
        && (path.ends_with(DELETED) || was_renamed(machine, pid, &config, &path).await?);
    let is_directory_missing = is_directory_missing(machine, pid, &config).await;
    is_still_displaced.then_some(Displaced {
        config,
        path,
        is_directory_missing,
    })
}

async fn is_directory_missing(machine: &dyn Machine, pid: u32, config: &EtcdConfig) -> bool {
    let Some(directory) = config.get("data-dir").filter(|dir| dir.starts_with('/')) else {
        return false;
    };
    let snap = format!("/proc/{pid}/root{directory}/member/snap");
    matches!(kind_and_inode(machine, snap).await, Some((Kind::Absent, _)))
}

/// Returns the database's path in `/proc/PID/maps`, preferring a file that is not deleted. After a snapshot
/// from the leader, the deleted database stays mapped beside the new database until its readers finish. A
/// defragmentation unmaps the old file before replacing it.
fn mapped_database(maps: &str) -> Option<&str> {
    maps.lines()
        .filter_map(|line| line.get(line.find('/')?..))
        .filter(|path| path.trim_end_matches(DELETED).ends_with("/snap/db"))
        // k3s reads a temporary copy when it starts.
        .filter(|path| !path.contains("/etcd-tmp/") && !path.contains("/tmp-etcd/"))
        .min_by_key(|path| path.ends_with(DELETED))
}

/// Whether the configured path no longer leads to the mapped file, not even through a link. Returns
/// `None` if `data-dir` is not an absolute path, or a file cannot be examined.
async fn was_renamed(
    machine: &dyn Machine,
    pid: u32,
    config: &EtcdConfig,
    mapped: &str,
) -> Option<bool> {
    let directory = config.get("data-dir").filter(|dir| dir.starts_with('/'))?;
    let configured = format!("{}/member/snap/db", directory.trim_end_matches('/'));
    if configured == mapped {
        return Some(false);
    }
    let (mapped_on_node, mapped_file, configured_file) = tokio::join!(
        kind_and_inode(machine, mapped.to_owned()),
        kind_and_inode(machine, format!("/proc/{pid}/root{mapped}")),
        kind_and_inode(machine, format!("/proc/{pid}/root{configured}")),
    );
    let (mapped_on_node, mapped_file, configured_file) =
        (mapped_on_node?, mapped_file?, configured_file?);
    // Under `/proc/PID/root`, an absolute link is still resolved from the node's root. The comparison is
    // therefore valid only if the mapped path names the same file for etcd and for the node.
    let is_comparable = mapped_file.0 == Kind::File && mapped_on_node == mapped_file;
    let is_file_or_absent = matches!(configured_file.0, Kind::File | Kind::Absent);
    Some(is_comparable && is_file_or_absent && configured_file != mapped_file)
}

async fn kind_and_inode(machine: &dyn Machine, path: String) -> Option<(Kind, u64)> {
    let stat = machine.stat(&path).await.ok()?;
    Some((stat.kind, stat.inode))
}

#[cfg(test)]
mod tests {
    use super::mapped_database;

    #[test]
    fn a_deleted_database_only_counts_without_a_successor() {
        let (live, deleted) = ("/a b/member/snap/db", "/a b/member/snap/db (deleted)");
        let (copy, program) = ("/a b/member/snap/db.tmp.1", "/usr/bin/etcd (deleted)");
        for (paths, expected) in [
            ([program, deleted], Some(deleted)),
            ([deleted, live], Some(live)),
            ([copy, live], Some(live)),
            ([program, copy], None),
        ] {
            let lines = paths.map(|path| format!("7f00-7f80 r--s 00000000 fe:01 42    {path}\n"));
            assert_eq!(mapped_database(&lines.concat()), expected);
        }
    }
}
