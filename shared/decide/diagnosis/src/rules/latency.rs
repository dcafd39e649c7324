// SPDX-License-Identifier: Apache-2.0

//! Judges a member's speed from etcd's metrics and from timed reads. The load on its node never makes a
//! member count as slow, and only explains a delay. From strict to loose, the tests are `is_slow`,
//! `may_be_slow` and `is_delayed`.

use base::human::human_bytes;
use etcd_logs::Finding as LogFinding;
use model::{Metrics, NodeLoad, ReadTimes};

use super::histogram::{Timing, Window, counter_increase, timing, window};
use super::{ClusterView, MemberView};

pub(super) const FSYNC_METRIC: &str = "etcd_disk_wal_fsync_duration_seconds";
pub(super) const COMMIT_METRIC: &str = "etcd_disk_backend_commit_duration_seconds";
pub(super) const ROUND_TRIP_METRIC: &str = "etcd_network_peer_round_trip_time_seconds";
pub(super) const ELECTIONS_METRIC: &str = "etcd_server_leader_changes_seen_total";
pub(super) const LATE_HEARTBEATS_METRIC: &str = "etcd_server_heartbeat_send_failures_total";
/// etcd's own limit for a slow request, and its default heartbeat interval.
pub(super) const SLOW_SECONDS: f64 = 0.1;
/// The mean sync time at which writes become slow. A write can wait for a running sync and then for its own.
pub(super) const SLOW_FSYNC_SECONDS: f64 = SLOW_SECONDS / 2.0;

/// The latency figures of one member during a measurement: a few seconds in which reads are timed.
pub(super) struct Latency<'v, 'a> {
    pub member: &'v MemberView<'a>,
    pub node: Option<&'a NodeLoad>,
    /// `None` unless the metrics were sampled both before and after the measurement.
    pub metrics: Option<&'a Metrics>,
    /// The time between the two samples of the metrics, the first of which is taken before the reads begin.
    /// If `metrics` is `None`, this equals `read_seconds`.
    pub seconds: f64,
    /// The WAL syncs between the two samples. `None` without `metrics`, or if no sync finished.
    pub fsync: Option<Timing>,
    /// Each entry times one serializable and one linearizable read.
    reads: &'a [ReadTimes],
    /// The length of the period in which `reads` were sent.
    read_seconds: f64,
}

impl<'v, 'a> Latency<'v, 'a> {
    pub fn from_member(member: &'v MemberView<'a>) -> Option<Self> {
        let measurement = member.observed.measurement.as_ref()?;
        let sampled = member.observed.metrics.value();
        let metrics = sampled.filter(|_| measurement.has_metrics);
        let (metrics, seconds) = match metrics.map(window) {
            Some(Window::Seconds(seconds)) => (metrics, seconds),
            _ => (None, measurement.seconds),
        };
        Some(Self {
            member,
            node: measurement.node.as_ref(),
            metrics,
            seconds,
            fsync: metrics.and_then(|it| timing(it, FSYNC_METRIC, /* labels */ "")),
            reads: &measurement.reads,
            read_seconds: measurement.seconds,
        })
    }

    pub fn counter_increase(&self, counter: &str) -> Option<f64> {
        counter_increase(self.metrics?, counter)
    }

    pub fn slow_requests(&self) -> Option<f64> {
        self.counter_increase("etcd_server_slow_apply_total")
    }

    pub fn sent_bytes_per_second(&self) -> Option<f64> {
        Some(self.counter_increase("etcd_network_client_grpc_sent_bytes_total")? / self.seconds)
    }

    /// Returns the WAL syncs if their mean was slow, or stalls (syncs over 128 ms) took a third of the time.
    /// There are too few syncs for a percentile. One short stall is normal, so both tests need a minimum sum.
    pub fn slow_fsync(&self) -> Option<Timing> {
        self.fsync.filter(|syncs| {
            (syncs.mean() >= SLOW_FSYNC_SECONDS && syncs.seconds >= 0.5)
                || syncs.stalled_seconds >= (self.seconds / 3.0).max(1.0)
        })
    }

    /// Returns the backend commits if they averaged at least 250 ms and took a second in total.
    pub fn slow_commit(&self) -> Option<Timing> {
        timing(self.metrics?, COMMIT_METRIC, /* labels */ "")
            .filter(|it| it.mean() >= 0.25 && it.seconds >= 1.0)
    }

    /// How long each linearizable read took, minus the network time. The fastest serializable read serves
    /// as an estimate of that time.
    fn read_delays(&self) -> impl Iterator<Item = f64> {
        let serializable = self.reads.iter().map(|read| read.serializable_seconds);
        let network_seconds = serializable.fold(f64::MAX, f64::min);
        self.reads
            .iter()
            .map(move |read| (read.linearizable_seconds - network_seconds).max(0.0))
    }

    /// Whether the delays of `SLOW_SECONDS` or more add up to half of `read_seconds`, and at least a second.
    fn was_slow_half_the_time(&self, delays: impl Iterator<Item = f64>) -> bool {
        delays.filter(|it| *it >= SLOW_SECONDS).sum::<f64>() >= (self.read_seconds / 2.0).max(1.0)
    }

    /// Whether reads waited for raft for half of the time. The wait is a linearizable read's time minus that
    /// of the serializable read paired with it. Both include the network time, but only the first needs raft.
    pub fn waits_for_raft(&self) -> bool {
        self.was_slow_half_the_time(self.reads.iter().map(raft_wait_seconds))
    }

    /// Whether the member's last read had waited for a second when the measurement ended.
    pub fn is_still_waiting(&self) -> bool {
        self.reads.last().map(raft_wait_seconds) >= Some(1.0)
    }

    /// Whether the member was slow for so much of the time that this is a finding even without a cause.
    pub fn is_slow(&self) -> bool {
        let many_late_heartbeats = (self.seconds * 3.0).max(10.0);
        self.slow_fsync().is_some()
            || self.slow_commit().is_some()
            || self.waits_for_raft()
            || self.counter_increase(LATE_HEARTBEATS_METRIC) >= Some(many_late_heartbeats)
    }

    /// Like `is_slow`, but includes delays that may come from this tool's connection to the member. Callers
    /// must find a cause in the node's load before they blame the member.
    pub fn may_be_slow(&self) -> bool {
        self.is_slow()
            || self.was_slow_half_the_time(self.read_delays())
            || !self.member.observed.answered()
    }

    /// Whether the member showed even one delay or election.
    pub fn is_delayed(&self) -> bool {
        let counters = [
            self.slow_requests(),
            self.counter_increase(LATE_HEARTBEATS_METRIC),
            self.counter_increase(ELECTIONS_METRIC),
        ];
        self.may_be_slow()
            || self.read_delays().any(|it| it >= SLOW_SECONDS)
            || counters.iter().any(|it| *it > Some(0.0))
    }

    pub fn summary_line(&self) -> String {
        let figures = [
            self.fsync
                .map(|syncs| format!("mean fsync {}", format_duration(syncs.mean()))),
            // `read_delays` would be zero for a member that stalled on both kinds of read.
            self.reads
                .iter()
                .map(|read| read.linearizable_seconds)
                .reduce(f64::max)
                .map(|seconds| format!("slowest read {}", format_duration(seconds))),
            self.node
                .and_then(|node| node.cpu_wait_share)
                .map(|share| format!("CPU wait {}", format_percent(share))),
            self.slow_requests()
                .map(|count| format!("slow requests {count:.0}")),
        ];
        let known = figures.into_iter().flatten();
        let line = known.reduce(|a, b| format!("{a}, {b}"));
        line.unwrap_or_else(|| "nothing could be measured".to_owned())
    }
}

fn raft_wait_seconds(read: &ReadTimes) -> f64 {
    read.linearizable_seconds - read.serializable_seconds
}

/// The findings in a member's log, including minor ones, whose last line is at most this old.
pub(super) fn logged_within<'v>(
    view: &ClusterView<'_>,
    member: &'v MemberView<'_>,
    seconds: f64,
) -> Vec<&'v LogFinding> {
    let all = member
        .log()
        .into_iter()
        .flat_map(|log| log.all_findings().chain(&log.diagnosis.noted));
    all.filter(|it| age_seconds(view, member, it).is_some_and(|age| age <= seconds))
        .collect()
}

/// The age of a finding's last line by the member's own clock.
pub(super) fn age_seconds(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log_finding: &LogFinding,
) -> Option<f64> {
    let age = view
        .now()
        .duration_since(log_finding.last.time?)
        .as_secs_f64();
    Some(age + member.observed.clock_offset_seconds.unwrap_or(0.0))
}

pub(super) fn format_duration(seconds: f64) -> String {
    match seconds {
        ..0.001 => format!("{:.2} ms", seconds * 1000.0),
        0.001..0.01 => format!("{:.1} ms", seconds * 1000.0),
        0.01..1.0 => format!("{:.0} ms", seconds * 1000.0),
        _ => format!("{seconds:.1} s"),
    }
}

pub(super) fn format_percent(share: f64) -> String {
    format!("{:.0}%", share * 100.0)
}

pub(super) fn format_throughput(bytes_per_second: f64) -> String {
    format!("{}/s", human_bytes(bytes_per_second as i64))
}
