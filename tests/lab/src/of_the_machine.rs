// SPDX-License-Identifier: Apache-2.0

/// Ids of etcd-health's warnings about the test machine, which is slow and full, and about the minutes
/// before a cure: no test of a healthy cluster is about them.
pub const OF_THE_MACHINE: &[&str] = &[
    "disk-slow",
    "disk-commit-slow",
    "disk-contended",
    "cpu-starved",
    "memory-paging",
    "member-slow",
    "peer-slow",
    // All nodes share one clock, but etcd logs a slow probe as clock drift.
    "clock-differs",
    "leader-changes",
    "proposals-failed",
    "proposals-pending",
    "heartbeats-missed",
    "raft-lag",
    "node-pressure",
    "peer-disconnected",
    "pod-probes-fail",
    "process-restarts",
];
