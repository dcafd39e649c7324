// SPDX-License-Identifier: Apache-2.0

//! Checks that a member's disk can hold the new database, which etcd writes beside the old one. Older
//! releases panic if that write fails.

use std::net::{IpAddr, UdpSocket};

use cluster::access::running_servers;
use diagnosis::quota::DISK_MARGIN_BYTES;
use diagnosis::view::MemberView;
use engine::Context;
use etcd_api::Endpoint;
use model::{Observation, Via};
use planner::{Refusal, RefusalId};

use super::report::format_size;
use crate::nodes;

/// How much two measurements of one file system may differ because of other writers.
const DRIFT_BYTES: u64 = 4_000_000;

#[derive(Clone, Copy)]
pub(super) struct MemberDiskSpace {
    /// The free space on the member's disk, if it could be read.
    pub free_bytes: Option<u64>,
    /// The free space in the snapshot directory, if that may be on the member's disk.
    shared_free_bytes: Option<u64>,
}

impl MemberDiskSpace {
    /// Reads the member's free space, and guesses whether the snapshot directory shares its disk.
    pub async fn measure(
        context: &Context,
        observation: &Observation,
        member: &MemberView<'_>,
    ) -> Self {
        let directory = context.options.snapshot_dir();
        let directory = std::path::absolute(&directory).unwrap_or(directory);
        let local_free_bytes = || {
            directory
                .ancestors()
                .find_map(|path| cli::system::free_bytes(path).ok()?)
        };
        let before = local_free_bytes();
        let free_bytes = match free_on_node(context, observation, member).await {
            None => free_for_process(context, member).await,
            known => known,
        };
        let shared_free_bytes = before.zip(local_free_bytes()).and_then(|(before, after)| {
            // Paths and device numbers cannot be compared across ssh and containers. The disks count as
            // the same if the member's free space is close to the local readings `before` and `after`.
            let same_disk_range = before.min(after).saturating_sub(DRIFT_BYTES)
                ..before.max(after).saturating_add(DRIFT_BYTES);
            let is_shared = match free_bytes {
                Some(free) => same_disk_range.contains(&free),
                // With no reading to compare, assume that a member on this machine shares the disk.
                None => observation.access.via == Via::Endpoints && has_local_address(member),
            };
            is_shared.then_some(after)
        });
        Self {
            free_bytes,
            shared_free_bytes,
        }
    }

    /// Refuses if the disk is too full. `snapshot_bytes` is the size of a snapshot still to be saved.
    pub fn refusal(self, member: &MemberView<'_>, snapshot_bytes: Option<u64>) -> Option<Refusal> {
        let (name, needed) = (member.label(), member.bytes_in_use() + DISK_MARGIN_BYTES);
        if let Some(free) = self.free_bytes.filter(|free| *free < needed) {
            return Some(Refusal::new(
                RefusalId::NoRoom,
                format!(
                    "the disk of {name} has {} free, but a copy of its data needs up to {}",
                    format_size(free),
                    format_size(needed)
                ),
                "Free up space on that disk. During an alarm, the compaction may leave much less to copy.",
            ));
        }
        let (free, snapshot) = self.shared_free_bytes.zip(snapshot_bytes)?;
        let sentence = format!(
            "the snapshot directory may be on the disk of {name}. It has {} free, but the snapshot \
             takes {}, and a copy of the data needs up to {}",
            format_size(free),
            format_size(snapshot),
            format_size(needed)
        );
        let remedy =
            "Choose another disk with `--snapshot-dir DIRECTORY`, or delete old snapshots.";
        (free < needed + snapshot).then(|| Refusal::new(RefusalId::NoRoom, sentence, remedy))
    }

    pub fn refusal_if_now_unreadable(self, earlier: Self, name: &str) -> Option<Refusal> {
        let sentence = format!("the free disk space of {name} can no longer be read");
        let remedy = "Check the connection to its node, and run the command again.";
        (earlier.free_bytes.is_some() && self.free_bytes.is_none())
            .then(|| Refusal::new(RefusalId::NoRoom, sentence, remedy))
    }
}

/// Returns the free space that the member's manager (Docker, static pod or systemd) reports, if any.
async fn free_on_node(
    context: &Context,
    observation: &Observation,
    member: &MemberView<'_>,
) -> Option<u64> {
    let located = nodes::resolve_member(member);
    let request = nodes::open_request(context, observation, &located);
    let opened = nodes::try_open(context, &request, /* may_use_pod */ false).await;
    let node = opened.ok()??;
    let data = node.manager.observe().await.ok()?.data;
    (data.total_bytes > 0).then_some(data.free_bytes)
}

/// Measures the free space through `/proc`, for an etcd process that no supported manager runs.
async fn free_for_process(context: &Context, member: &MemberView<'_>) -> Option<u64> {
    let process = member.observed.process.as_ref()?;
    let machine = context.cluster.settings().nodes.machine(&process.seen_on)?;
    let servers = running_servers(machine.as_ref()).await.ok()?;
    let server = servers.iter().find(|server| {
        ["name", "data-dir"]
            .iter()
            .all(|flag| server.config.get(flag) == process.config.get(flag))
    })?;
    // An absolute data directory becomes `/proc/PID/root/DIR`, and a relative one `/proc/PID/cwd/DIR`.
    let path = member_manager::DataPaths::from_config(&server.config, "cwd").data_dir;
    let root = if path.starts_with('/') { "root" } else { "" };
    let path = format!("/proc/{}/{root}{path}", server.pid);
    let space = machine.space(&path).await.ok()?;
    (space.total_bytes > 0).then_some(space.free_bytes)
}

/// Whether the member's address is on this machine, which is tested by binding a socket to it.
fn has_local_address(member: &MemberView<'_>) -> bool {
    let is_local = |address: IpAddr| UdpSocket::bind((address, 0)).is_ok();
    Endpoint::parse(member.endpoint(), /* default_tls */ true)
        .is_ok_and(|url| url.host == "localhost" || url.host.parse().is_ok_and(is_local))
}
