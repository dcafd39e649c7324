// SPDX-License-Identifier: Apache-2.0

//! Builds the report's notes. Each names something that the log cannot show, and a command to check it.
//!
//! A [`Scan`] is what was found in one member's log. The commands depend on its platform: `Rancher` is k3s
//! or RKE2, `Workload` is a pod of a StatefulSet or an operator, and `None` is any ordinary node.

use base::human::pluralize;
use base::plugin::Plugin;

use super::state::{is_mostly_unrecognized, shows_a_working_member, state};
use super::types::{MemberState, Note, Verdict};
use crate::catalogue::{Origin, Platform, START_GROUP, Signature};
use crate::scan::Scan;

const SAVE_LOG_COMMAND: &str = "kubectl -n kube-system logs etcd-NODE > etcd.log";

const CLIENT_PANIC: &str = "A client of etcd panicked on an error that it received. That is no exit of etcd, and shows no damage. Start the client again, and check the cluster:";
/// A member that restarted without its data can work and still have other data than its peers.
const WIPED: &str = "This member started with an empty data directory under an ID that it had used before, so it may lack data. Keep the other members' data directories, and compare the members:";
const FORCED: &str = "This member was started with --force-new-cluster, which discarded entries of its log. Writes may be missing, or exist on only some members. Keep the other members' data directories, and compare the members:";

/// A stop this soon after becoming ready is unusual, so its note gives the uptime.
const SHORT_UPTIME_SECONDS: i64 = 600;

/// Returns the notes that apply, in the order in which they are printed. `cause` is the catalogue's
/// entry for the root cause.
pub(super) fn notes(scan: &Scan, verdict: Verdict, cause: Option<&Signature>) -> Vec<Note> {
    let unless_crashed = |applies: bool, text: &str| {
        (applies && !has_crashed(scan)).then(|| note(text, check_cluster_command(scan)))
    };
    let notes = [
        incomplete_log_note(scan),
        // An etcd that was never started has no log to ask for.
        unknown_state_note(scan, verdict).filter(|_| {
            cause.is_none_or(|it| it.group != START_GROUP && it.id != "rke2-kubelet-exits")
        }),
        unless_crashed(scan.run.has_client_panic, CLIENT_PANIC),
        sqlite_note(scan),
        unless_crashed(scan.identity.was_wiped(), WIPED),
        unless_crashed(scan.identity.has_discarded_entries, FORCED),
        stopped_note(scan),
        unknown_error_note(scan, verdict),
        salvage_note(scan, cause),
        alarm_note(scan),
    ];
    notes.into_iter().flatten().collect()
}

fn note(text: &str, command: impl Into<String>) -> Note {
    Note {
        text: text.to_owned(),
        command: command.into(),
        is_recovery: false,
    }
}

fn save_command(scan: &Scan) -> &'static str {
    match scan.stats.platform {
        Some(Platform::Rancher) => "journalctl -u k3s -u rke2-server > server.log",
        Some(Platform::Talos) => "talosctl --nodes NODE logs etcd > etcd.log",
        Some(Platform::K0s) => "journalctl -u k0scontroller > controller.log",
        _ if lacks_etcd_lines(scan) => "crictl logs ID > container.log 2>&1",
        _ => SAVE_LOG_COMMAND,
    }
}

fn incomplete_log_note(scan: &Scan) -> Option<Note> {
    if scan.stats.cut_lines > 0 {
        let lines = pluralize(scan.stats.cut_lines, "line");
        let text = format!(
            "The log has {lines} cut short, so a problem may be missing from this report. Redirect the log to a file instead of copying it from a pager, for example:"
        );
        return Some(note(&text, save_command(scan)));
    }
    let text = "Most lines were not recognized, so a problem may be missing from this report. Save the log directly from its source, for example:";
    (is_mostly_unrecognized(scan) && !lacks_etcd_lines(scan))
        .then(|| note(text, save_command(scan)))
}

/// Explains why the log does not show whether the member works.
fn unknown_state_note(scan: &Scan, verdict: Verdict) -> Option<Note> {
    let is_state_known = verdict == Verdict::Sound || has_crashed(scan);
    let has_only_setup =
        scan.stats.has_setup_lines && scan.stats.starts == 0 && !shows_a_working_member(scan);
    if has_only_setup && !is_state_known {
        let text = "This log ends in the setup script of Bitnami's image, so it does not show whether etcd works. If the member is part of a StatefulSet, check the cluster:";
        return Some(note(text, check_cluster_command(scan)));
    }
    if lacks_etcd_lines(scan) && !is_state_known {
        let (advice, command) = etcd_log_advice(scan);
        let text = format!(
            "These are messages about etcd, not etcd's own log, so they do not show the member's current state. {advice}"
        );
        return Some(note(&text, command));
    }
    let text = match scan.run.number {
        0 => {
            "Nothing in the log shows a working member, such as becoming ready, a leader or a compaction. Save a longer log, or check the cluster:"
        }
        _ => {
            "The log does not show that the member became ready after its last start. Save a longer log, or check the cluster:"
        }
    };
    let lacks_evidence = verdict == Verdict::Unknown && !shows_a_working_member(scan);
    lacks_evidence.then(|| note(text, check_cluster_command(scan)))
}

/// A server that moves from SQLite to etcd logs both.
fn sqlite_note(scan: &Scan) -> Option<Note> {
    let text = "This server uses SQLite, and runs no etcd. Read the rest of its log:";
    (scan.stats.has_sqlite && scan.stats.format.is_none()).then(|| note(text, "journalctl -u k3s"))
}

/// Points to the supervisor's log, because etcd does not log who sent it a signal.
fn stopped_note(scan: &Scan) -> Option<Note> {
    if state(&scan.run) != MemberState::Stopped {
        return None;
    }
    let when = match scan.run.served_seconds {
        Some(seconds @ 0..SHORT_UPTIME_SECONDS) => format!(" {seconds} s after it became ready"),
        _ => String::new(),
    };
    let text = format!(
        "Another process stopped etcd{when}. If that was not planned, check for a failed kubelet probe, a systemd stop or timeout, or different cgroup drivers in the kubelet and the container runtime:"
    );
    let command = match scan.stats.platform {
        None => "journalctl -u kubelet -u containerd -u etcd",
        Some(Platform::Rancher) => "journalctl -u k3s -u rke2-server",
        Some(Platform::Talos) => "talosctl service etcd",
        Some(Platform::K0s) => "journalctl -u k0scontroller",
        Some(Platform::Workload) => "kubectl describe pod NAME",
    };
    Some(note(&text, command))
}

fn unknown_error_note(scan: &Scan, verdict: Verdict) -> Option<Note> {
    let error = scan.run.unmatched_error.as_ref()?;
    let text = format!(
        "The log has an error that matches no known problem: \"{error}\". Check the cluster:"
    );
    let has_worse_problem = has_crashed(scan) || verdict == Verdict::Damaged;
    (!has_worse_problem).then(|| note(&text, check_cluster_command(scan)))
}

/// Advises `recover --salvage`, the last resort, after a corrupt database has crashed the member.
fn salvage_note(scan: &Scan, cause: Option<&Signature>) -> Option<Note> {
    const DATABASE_GROUP: char = 'A';
    let cause = cause?;
    let is_corrupt = cause.group == DATABASE_GROUP && cause.origin == Origin::Data;
    let has_standard_remedies = scan.stats.platform.is_none();
    let text = "If no member has a usable database and there is no snapshot, rebuild the database from what is left:";
    (is_corrupt && has_crashed(scan) && has_standard_remedies).then(|| Note {
        is_recovery: true,
        ..note(text, Plugin::Replace.line("recover --salvage"))
    })
}

/// Warns that the log cannot show whether an alarm is still active.
fn alarm_note(scan: &Scan) -> Option<Note> {
    let shows_any = |ids: &[&str]| scan.hits.iter().any(|hit| ids.contains(&hit.id.as_str()));
    let is_alarm_only_implied = shows_any(&["nospace", "corrupt-cluster", "hash-divergence"])
        && !shows_any(&["alarm-raised"]);
    let is_rancher = scan.stats.platform == Some(Platform::Rancher);
    // `awaits_disarm` means that space was freed after NOSPACE, but no line shows that the alarm ended. An
    // implied alarm needs no note on k3s and RKE2. They log when they accept their etcd member, and that
    // line shows that the alarm has ended.
    let is_uncertain = scan.run.awaits_disarm || (is_alarm_only_implied && !is_rancher);
    let text = "etcd 3.6 and later do not log when an alarm is disarmed. Check the current alarms:";
    is_uncertain.then(|| note(text, check_cluster_command(scan)))
}

fn has_crashed(scan: &Scan) -> bool {
    state(&scan.run) == MemberState::Crashed
}

/// Whether other programs, such as the API server, wrote all the lines about etcd.
fn lacks_etcd_lines(scan: &Scan) -> bool {
    scan.stats.second_hand_lines == scan.stats.recognized_lines
}

fn check_cluster_command(scan: &Scan) -> String {
    if scan.stats.has_setup_lines {
        return Plugin::Health.line("--namespace NAMESPACE");
    }
    match scan.stats.platform {
        None | Some(Platform::Rancher | Platform::K0s) => Plugin::Health.name(),
        Some(Platform::Talos) => "talosctl etcd status",
        Some(Platform::Workload) => "etcdctl endpoint status --cluster",
    }
    .to_owned()
}

/// How to get etcd's own log while the API server may be down.
fn etcd_log_advice(scan: &Scan) -> (&'static str, String) {
    let over_ssh = Plugin::Health.line("--ssh USER@NODE");
    let mut lines = scan.hits.iter().map(|hit| &hit.last.text);
    let is_openshift = lines.any(|line| line.contains(" members are available, "));
    match scan.stats.platform {
        None if is_openshift => (
            "Get etcd's log:",
            "oc -n openshift-etcd logs etcd-NODE -c etcd".into(),
        ),
        None => (
            "On a Kubernetes node, get etcd's log with `crictl ps -a --name etcd` and `crictl logs ID`, or from /var/log/pods/kube-system_etcd-*/etcd. On Talos, use `talosctl --nodes NODE logs etcd`. Elsewhere, this command also works without an API server:",
            over_ssh,
        ),
        Some(Platform::Rancher) => (
            "k3s writes etcd's log to its journal, and RKE2 to /var/log/pods/kube-system_etcd-*/etcd. This command also works without an API server:",
            over_ssh,
        ),
        Some(Platform::K0s) => (
            "k0s writes etcd's log to its journal:",
            "journalctl -u k0scontroller".into(),
        ),
        Some(Platform::Talos) => ("Get etcd's log:", "talosctl --nodes NODE logs etcd".into()),
        Some(Platform::Workload) => ("Get etcd's log:", "kubectl logs POD".into()),
    }
}
