// SPDX-License-Identifier: Apache-2.0

//! Finds what slows one member down: a lack of CPU or memory, its disk, or a client's requests. The
//! `slowness` family passes a `Latency`, which holds the member's timings and its node's load over
//! `latency.seconds`. Each rule's `condition` states its main thresholds. A `*_share` of 1.0 is 100%.

use base::human::pluralize;
use base::shell::quote;
use etcd_logs::sanitize;
use model::{DiskWriter, NodeLoad};
use planner::Need;

use super::disk;
use crate::report::{Finding, Severity};
use crate::rules::latency::{
    ELECTIONS_METRIC, Latency, SLOW_FSYNC_SECONDS, format_duration, format_percent,
    format_throughput, logged_within,
};
use crate::rules::past_slowness::CURRENT_LINE_SECONDS;
use crate::rules::{ClusterView, MemberView, Rule, rank};

pub(crate) const CPU_LIMIT: Rule = Rule {
    id: "cpu-limit",
    title: "a CPU limit slows etcd down",
    severity: Severity::Warning,
    rank: rank::CAUSE + 12, // The offset only orders the causes, and the highest is reported.
    condition: "the member shows a delay, and its cgroup is throttled in a quarter of the periods",
    authority: "kubectl-etcd",
    meaning: "The kernel pauses etcd when it has used its quota. That also looks like a slow disk.",
    need: Need::NodeRepair,
    remedy: "Remove or raise the limit.",
    reference: "docs/guides/slow.md",
};
pub(crate) const IO_LIMIT: Rule = Rule {
    id: "io-limit",
    title: "an I/O limit slows etcd down",
    condition: "the member is slow, and its cgroup uses half of a limit in io.max",
    meaning: "The kernel delays etcd's reads or writes, however fast the disk is.",
    ..CPU_LIMIT
};

pub(super) const STARVED: Rule = Rule {
    id: "cpu-starved",
    title: "etcd has to wait for a CPU",
    condition: "the member is slow, and its threads together wait for a CPU all of the time, or \
                the hypervisor withholds 20 % of the CPU time",
    meaning: "Other processes or virtual machines use the CPU time that etcd needs.",
    remedy: "Move other workloads off the node or its hypervisor, or give it more CPUs.",
    ..CPU_LIMIT
};
pub(crate) const PAGING: Rule = Rule {
    id: "memory-paging",
    title: "etcd is short of memory and waits for paging",
    condition: "the member is slow, has 20 major page faults a second, and memory pressure is 10 % \
                or unknown",
    meaning: "The kernel swaps etcd out, or drops its database from the page cache.",
    remedy: "Free or add memory on the node, and raise any memory limit on etcd.",
    ..CPU_LIMIT
};
pub(super) const CONTENDED: Rule = Rule {
    id: "disk-contended",
    title: "another process keeps etcd's disk busy",
    condition: "syncs are slow, the disk is busy, and another program accounts for 30 % of its \
                writes and for three times as much as etcd",
    meaning: "etcd's syncs wait behind the other program's writes.",
    remedy: "Stop, limit or move that workload, or give etcd a disk of its own.",
    ..CPU_LIMIT
};
pub(super) const EXPENSIVE: Rule = Rule {
    id: "expensive-requests",
    title: "a client makes expensive requests",
    condition: "requests take over 100 ms, and two of these hold: they are frequent, the member \
                sends 5 MiB/s, and its traces show repeated expensive reads",
    meaning: "Reading a large range takes CPU time and memory, and delays other requests.",
    remedy: "Make the client use a watch, or read less at a time. On Kubernetes, the API server's \
             audit log shows who makes these LIST requests.",
    ..CPU_LIMIT
};

const MIB: f64 = 1_048_576.0;
const HIGH_STEAL_SHARE: f64 = 0.2;
const LACK_OF_CPU: &str = "a lack of CPU";

/// Finds a cause that must lie in this member, and cannot come from waiting for a slow peer. A CPU limit and
/// paging also lengthen the syncs that etcd measures, so they are checked before the disk is blamed.
pub(super) fn local_cause(view: &ClusterView<'_>, latency: &Latency<'_, '_>) -> Option<Finding> {
    cpu_limit(view, latency)
        .or_else(|| paging(latency))
        .or_else(|| io_limit(latency))
        .or_else(|| slow_writes(view, latency))
        .or_else(|| expensive_requests(view, latency))
}

/// Reports the cgroup limit that throttles etcd most, and says where it is configured.
fn cpu_limit(view: &ClusterView<'_>, latency: &Latency<'_, '_>) -> Option<Finding> {
    let limits = latency.node?.cpu_limits.iter().flatten();
    let limit = limits.max_by(|a, b| a.throttled_share.total_cmp(&b.throttled_share))?;
    let sync_share = latency
        .slow_fsync()
        .map_or(0.0, |syncs| syncs.seconds / latency.seconds);
    // The throttling must reach 25%, and explain at least half of the time spent in slow syncs.
    let min_throttled_share = (sync_share.min(1.0) / 2.0).max(0.25);
    if !latency.is_delayed() || limit.throttled_share < min_throttled_share {
        return None;
    }
    let cause = format!(
        "etcd is limited to {} of a core by {}, and was throttled in {} of the scheduler's periods",
        format_args!("{}%", (limit.cores * 1000.0).round() / 10.0),
        sanitize(&limit.file),
        format_percent(limit.throttled_share)
    );
    let finding = CPU_LIMIT.finding(latency.member.subject(), cause);
    let unit = sanitize(limit.cgroup.rsplit('/').next().unwrap_or_default());
    Some(if limit.cgroup.contains("kubepods") {
        finding.with_remedy("Remove resources.limits.cpu from etcd's pod. That restarts it, so change one member at a time.")
    } else if unit.ends_with(".service") || unit.ends_with(".slice") {
        let show = format!(
            "systemctl show -p CPUQuotaPerSecUSec,FragmentPath,DropInPaths {}",
            quote(&unit)
        );
        finding
            .with_remedy(format!(
                "Remove CPUQuota from {unit}. This command lists the files that can set it."
            ))
            .with_command(planner::Command::read(
                view.commands().on_member(latency.member.observed, &show),
            ))
    } else if limit.cgroup.contains("docker") {
        finding.with_remedy("Raise or remove --cpus or --cpu-quota on etcd's container.")
    } else {
        finding
    })
}

fn io_limit(latency: &Latency<'_, '_>) -> Option<Finding> {
    let limit = latency
        .node?
        .io_limits
        .iter()
        .max_by(|a, b| a.used_share.total_cmp(&b.used_share))?;
    let cause = format!(
        "{} sets {}, and {} of that was used",
        sanitize(&limit.file),
        sanitize(&limit.setting),
        format_percent(limit.used_share.min(1.0))
    );
    (limit.used_share >= 0.5 && latency.may_be_slow())
        .then(|| IO_LIMIT.finding(latency.member.subject(), cause))
}

fn paging(latency: &Latency<'_, '_>) -> Option<Finding> {
    let node = latency.node?;
    let faults = node.major_faults_per_second?;
    let lacks_memory = node.memory_pressure_share.is_none_or(|share| share >= 0.1);
    let is_paging = faults >= 20.0 && lacks_memory;
    if !is_paging || !latency.may_be_slow() {
        return None;
    }
    let cause = format!("etcd waited for a page from the disk or swap {faults:.0} times a second");
    Some(PAGING.finding(latency.member.subject(), cause))
}

/// Reports stolen CPU time or long CPU waits. The waits are summed over all threads, so they can exceed 1.0.
pub(super) fn cpu_starvation(latency: &Latency<'_, '_>) -> Option<Finding> {
    let node = latency.node?;
    let has_repeated_elections = latency.counter_increase(ELECTIONS_METRIC) >= Some(2.0);
    if !latency.may_be_slow() && !has_repeated_elections {
        return None;
    }
    let mut cause = match (node.steal_share, node.cpu_wait_share) {
        (Some(steal), _) if steal >= HIGH_STEAL_SHARE => format!(
            "the hypervisor withheld {} of the node's CPU time",
            format_percent(steal)
        ),
        (_, Some(wait @ 1.0..)) => format!(
            "etcd's threads together waited {} for a CPU in every second",
            format_duration(wait)
        ),
        _ => return None,
    };
    if node.cpu_limits.is_none() {
        cause.push_str("; whether etcd has a CPU limit could not be read");
    }
    Some(STARVED.finding(latency.member.subject(), cause))
}

/// Blames slow syncs or commits on another writer, a lack of CPU, or else the disk itself.
fn slow_writes(view: &ClusterView<'_>, latency: &Latency<'_, '_>) -> Option<Finding> {
    // A very slow disk may finish no WAL sync during the measurement. Slow database commits then count as a
    // slow disk if etcd has also logged slow syncs.
    let recent = logged_within(view, latency.member, CURRENT_LINE_SECONDS);
    let logs_slow_syncs = recent.iter().any(|line| line.id == "slow-fsync");
    let committing = "writing its database";
    let (rule, activity, timing) = match latency.slow_fsync() {
        Some(timing) => (&disk::SLOW, "syncing its log", timing),
        None if logs_slow_syncs => (&disk::SLOW, committing, latency.slow_commit()?),
        None => (&disk::COMMIT_SLOW, committing, latency.slow_commit()?),
    };
    let are_syncs_slow = *rule == disk::SLOW;
    let severity = if are_syncs_slow && timing.mean() > 1.0 {
        Severity::Degraded
    } else {
        Severity::Warning
    };
    let node = latency.node;
    // Another program can be blamed only if etcd's disk is known.
    if let Some(node) = node
        && let (Some(writer), Some(device)) = (heavy_writer(node), &node.device)
    {
        let cause = format!(
            "{}, and etcd's disk {} receives {}",
            describe_writer(writer),
            sanitize(&device.name),
            format_throughput(device.written_bytes_per_second)
        );
        let finding = CONTENDED.finding(latency.member.subject(), cause);
        return Some(finding.with_severity(severity));
    }
    let write_time_share = timing.seconds / latency.seconds;
    let lacks_cpu = node.is_some_and(|node| cpu_explains_writes(node, write_time_share));
    let faster_peer = faster_peer_with_same_cpu_wait(view, latency).filter(|_| lacks_cpu);
    if lacks_cpu
        && faster_peer.is_none()
        && let Some(mut starved) = cpu_starvation(latency)
    {
        starved.cause += "; that can explain its slow writes, but a slow disk is not ruled out";
        starved.remedy.text += " Then check again, because the disk may be slow too.";
        // Expensive requests may be what uses up the CPU, so they take precedence.
        return expensive_requests(view, latency).or(Some(starved));
    }
    // No other cause was found, so blame the disk.
    let mut cause = format!(
        "etcd spent {} of {} {activity}",
        format_duration(timing.seconds.min(latency.seconds)),
        format_duration(latency.seconds)
    );
    let device = node.and_then(|node| node.device.as_ref());
    if are_syncs_slow && let Some(device) = device {
        cause += &format!(" to {}", sanitize(&device.name));
    }
    if let Some(peer) = faster_peer {
        cause += &format!(
            "; it also waits for a CPU, but so does {}, whose syncs are fast",
            peer.label()
        );
    }
    cause += &describe_other_causes(latency);
    let finding = rule
        .finding(latency.member.subject(), cause)
        .with_severity(severity);
    Some(finding.with_remedy(match latency.node {
        Some(_) => "Give etcd a faster disk, or raise the I/O limits of its volume.",
        None => "Add `--ssh USER@HOST` to check the node for other causes. If it has none, give etcd a faster disk.",
    }))
}

/// Says which causes of slow writes, other than the disk, are possible, ruled out or not checked. The text is
/// appended to a finding's cause, so each clause starts with "; ".
fn describe_other_causes(latency: &Latency<'_, '_>) -> String {
    let mut checks = node_checks(latency).to_vec();
    // A lack of CPU that does not explain the writes can still delay the member, so it is not ruled out.
    if cpu_starvation(latency).is_some() {
        checks.retain(|(cause, _)| *cause != LACK_OF_CPU);
    }
    if let Some(writer) = latency.node.and_then(heavy_writer).map(describe_writer) {
        return format!("; {writer}, possibly to the same disk") + &describe_exclusions(&checks);
    }
    let write_rate = latency.node.and_then(|node| node.written_bytes_per_second);
    checks.push(("another writer", write_rate.is_some()));
    describe_exclusions(&checks)
}

/// Whether a lack of CPU explains slow writes. One of these must hold:
///
/// - etcd waited for a CPU for three times as long as the writes took. The factor is needed because the wait
///   is summed over all threads, and only one of them syncs.
/// - The hypervisor withheld 50% of the CPU time. That slows all work evenly, so a smaller share would
///   explain less than half of a write's duration.
fn cpu_explains_writes(node: &NodeLoad, write_time_share: f64) -> bool {
    node.cpu_wait_share >= Some((write_time_share * 3.0).max(1.0)) || node.steal_share >= Some(0.5)
}

/// Returns a member that lacks CPU time about as much as this one, but syncs five times as fast. It shows
/// that the lack of CPU is not what makes this member's syncs slow.
fn faster_peer_with_same_cpu_wait<'v, 'a>(
    view: &'v ClusterView<'a>,
    latency: &Latency<'_, '_>,
) -> Option<&'v MemberView<'a>> {
    let (node, syncs) = (latency.node?, latency.slow_fsync()?);
    // Stolen time is not part of the CPU wait, so the waits could not be compared.
    if node.steal_share >= Some(HIGH_STEAL_SHARE) {
        return None;
    }
    let min_wait = node.cpu_wait_share? * 0.75;
    let max_sync_seconds = (syncs.mean() / 5.0).min(SLOW_FSYNC_SECONDS);
    let mut peers = view.members.iter().filter_map(Latency::from_member);
    let peer = peers.find(|peer| {
        peer.node.and_then(|it| it.cpu_wait_share) >= Some(min_wait)
            && peer.fsync.is_some_and(|it| it.mean() < max_sync_seconds)
    })?;
    Some(peer.member)
}

/// Returns another program that writes far more than etcd. The kernel does not say to which disk a process
/// writes. So if etcd's disk is known, it must be busy, and receive writes at a rate that fits the program's.
fn heavy_writer(node: &NodeLoad) -> Option<&DiskWriter> {
    let etcd_rate = node.written_bytes_per_second?;
    let min_rate = (etcd_rate * 3.0).max(MIB);
    let writer = node.top_writer.as_ref()?;
    let is_heavy = writer.written_bytes_per_second >= min_rate;
    let Some(device) = &node.device else {
        return is_heavy.then_some(writer);
    };
    let is_disk_busy = device.queued_writes >= 0.5 || node.io_pressure_share >= Some(0.3);
    let disk_rate = device.written_bytes_per_second;
    let rates_fit = disk_rate >= min_rate && writer.written_bytes_per_second >= 0.3 * disk_rate;
    (is_heavy && is_disk_busy && rates_fit).then_some(writer)
}

fn describe_writer(writer: &DiskWriter) -> String {
    let owner = writer.owner.as_ref();
    let owner = owner.map_or_else(String::new, |owner| format!(", {owner}"));
    let rate = format_throughput(writer.written_bytes_per_second);
    sanitize(&format!(
        "{} (process {}{owner}) writes {rate}",
        writer.program, writer.pid
    ))
}

/// Reports slow requests that are at least two of these: frequent, large, and traced in the log.
fn expensive_requests(view: &ClusterView<'_>, latency: &Latency<'_, '_>) -> Option<Finding> {
    let slow_count = latency.slow_requests().filter(|count| *count > 0.0)?;
    let sent_per_second = latency.sent_bytes_per_second()?;
    // Look 15 s further back, because the log was read before the measurement and a large list takes seconds.
    let lines = logged_within(view, latency.member, latency.seconds + 15.0);
    let trace = lines.iter().find(|line| line.id == "expensive-read");
    let is_frequent = slow_count >= (latency.seconds / 2.0).max(3.0);
    // Large means 5 MiB/s in total, and on average 1 MiB for each slow request.
    let is_large =
        sent_per_second >= 5.0 * MIB && sent_per_second * latency.seconds >= slow_count * MIB;
    // The log must have three traces of expensive reads. A single large LIST is normal, and so is a request
    // that was slow only because it had to wait.
    let is_traced = trace.is_some_and(|trace| trace.count >= 3);
    let signs = [is_frequent, is_large, is_traced];
    if signs.iter().filter(|is_present| **is_present).count() < 2 {
        return None;
    }
    let mut cause = format!(
        "{} in {} took over 100 ms, and the member sent {} to clients",
        pluralize(slow_count as u64, "request"),
        format_duration(latency.seconds),
        format_throughput(sent_per_second)
    );
    cause.extend(trace.map(|trace| format!("; {}", trace.cause)));
    Some(EXPENSIVE.finding(latency.member.subject(), cause))
}

/// Pairs each possible cause on a node with whether the figures that would show it were read.
pub(super) fn node_checks(latency: &Latency<'_, '_>) -> [(&'static str, bool); 3] {
    let has = |is_read: fn(&NodeLoad) -> bool| latency.node.is_some_and(is_read);
    [
        ("a CPU limit", has(|node| node.cpu_limits.is_some())),
        (LACK_OF_CPU, has(|node| node.cpu_wait_share.is_some())),
        ("paging", has(|node| node.major_faults_per_second.is_some())),
    ]
}

/// Formats "; ruled out: …" for the causes whose figures were read, and "; not checked: …" for the rest.
pub(super) fn describe_exclusions(checks: &[(&str, bool)]) -> String {
    let mut text = String::new();
    for (label, was_read) in [("ruled out", true), ("not checked", false)] {
        let matching = checks.iter().filter(|(_, is_read)| *is_read == was_read);
        let causes = Vec::from_iter(matching.map(|(cause, _)| *cause));
        if !causes.is_empty() {
            text += &format!("; {label}: {}", causes.join(", "));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::{NodeLoad, cpu_explains_writes};

    #[test]
    fn moderate_steal_time_does_not_explain_slow_writes_however_few() {
        for (steal, expected) in [(0.26, false), (0.7, true)] {
            let node = NodeLoad {
                steal_share: Some(steal),
                cpu_wait_share: Some(0.46),
                ..NodeLoad::default()
            };
            for share in [0.1, 0.4, 1.0] {
                assert_eq!(cpu_explains_writes(&node, share), expected);
            }
        }
    }
}
