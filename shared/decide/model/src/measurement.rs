// SPDX-License-Identifier: Apache-2.0

//! The figures that a check measures for a few seconds after a sign of slowness. `None` means unknown.

use serde::{Deserialize, Serialize};

use super::MemberId;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Measurement {
    /// The length of the measurement window.
    pub seconds: f64,
    /// Whether the member's metrics were read again at the end of the window.
    pub has_metrics: bool,
    /// Empty if the access method cannot time reads.
    pub reads: Vec<ReadTimes>,
    pub node: Option<NodeLoad>,
    /// The links from this member's node that were tested.
    pub links: Vec<PeerLink>,
}

/// Two reads that were sent together. Only the linearizable one waits for other members. A read that
/// timed out is recorded with its timeout.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReadTimes {
    pub linearizable_seconds: f64,
    pub serializable_seconds: f64,
}

/// The kernel's figures for etcd and its node. A share is a fraction of the window.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeLoad {
    /// The share of the window in which etcd's threads waited for a CPU. It is the sum over all threads,
    /// so it can exceed 1.
    pub cpu_wait_share: Option<f64>,
    /// The CPU time that the hypervisor withheld.
    pub steal_share: Option<f64>,
    pub io_pressure_share: Option<f64>,
    pub memory_pressure_share: Option<f64>,
    pub major_faults_per_second: Option<f64>,
    /// The limits on etcd's cgroup and those above it.
    pub cpu_limits: Option<Vec<CpuLimit>>,
    /// The limits in `io.max` of those cgroups, on the devices that they have used.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub io_limits: Vec<IoLimit>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub memory_limits: Vec<crate::ConfiguredLimit>,
    /// The disk that holds the write-ahead log.
    pub device: Option<DeviceLoad>,
    /// etcd's own write rate. If this is unknown, so are the other writers.
    pub written_bytes_per_second: Option<f64>,
    /// The program other than etcd that writes the most, counting all disks.
    pub top_writer: Option<DiskWriter>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CpuLimit {
    pub cgroup: String,
    /// The kernel's file that holds the limit.
    pub file: String,
    pub cores: f64,
    /// The share of the scheduler's periods in which the limit was reached.
    pub throttled_share: f64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct IoLimit {
    /// The kernel's file that holds the limit.
    pub file: String,
    /// The device's numbers and one limit, such as `259:0 wiops=10`.
    pub setting: String,
    /// The cgroup's rate, as a share of the limit.
    pub used_share: f64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DeviceLoad {
    pub name: String,
    pub written_bytes_per_second: f64,
    /// The mean number of writes in progress.
    pub queued_writes: f64,
}

/// A process that writes to a disk. Its arguments are not read, because they can contain secrets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DiskWriter {
    pub pid: u32,
    pub program: String,
    /// The unit or pod that the process belongs to, such as "unit backup.service" or "pod default/db-0".
    pub owner: Option<String>,
    /// The sum for all processes of this program.
    pub written_bytes_per_second: f64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PeerLink {
    pub to: MemberId,
    /// The host and port of that member's peer URL.
    pub address: String,
    pub result: LinkResult,
}

/// The output of the node helper's `link` command.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "kebab-case")]
pub enum LinkResult {
    Refused,
    /// No connection attempt was answered.
    Silent,
    NoRoute,
    Connected {
        round_trip_microseconds: u32,
        mtu_bytes: u32,
        sent_packets: Option<u32>,
        lost_packets: Option<u32>,
        /// Whether large packets arrive. This is tested only if all small packets have arrived.
        carries_large_packets: Option<bool>,
    },
}
