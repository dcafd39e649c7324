// SPDX-License-Identifier: Apache-2.0

//! Builds the report's notes. Each names something that the log cannot show, and a command to check it.

use base::human::pluralize;

use super::state::{is_mostly_unrecognized, shows_a_working_member, state};
use super::types::{MemberState, Note, Verdict};
use crate::catalogue::{Origin, Platform, Signature};
use crate::scan::Scan;

const SAVE_LOG_COMMAND: &str = "kubectl -n kube-system logs etcd-NODE > etcd.log";

pub(super) fn notes(scan: &Scan, verdict: Verdict, cause: Option<&Signature>) -> Vec<Note> {
    let mut notes = Vec::new();
    let mut add_note = |text: &str, command: &str| {
        notes.push(Note {
            text: text.to_owned(),
            command: command.to_owned(),
        })
    };
    let (run, stats) = (&scan.run, &scan.stats);
    let state = state(run);
    let (check_cluster, supervisor_log) = match stats.platform {
        None => (
            "kubectl etcd-health",
            "journalctl -u kubelet -u containerd -u etcd",
        ),
        Some(Platform::Rancher) => ("kubectl etcd-health", "journalctl -u k3s -u rke2-server"),
        Some(Platform::Talos) => ("talosctl etcd status", "talosctl service etcd"),
        Some(Platform::Workload) => (
            "etcdctl endpoint status --cluster",
            "kubectl describe pod NAME",
        ),
    };
    // Second-hand lines are what other programs, such as the API server, logged about etcd.
    let lacks_etcd_lines = stats.second_hand_lines == stats.recognized_lines;
    if stats.cut_lines > 0 {
        let lines = pluralize(stats.cut_lines, "line");
        add_note(
            &format!(
                "The log has {lines} cut short, so a problem may be missing from this report. Redirect the log to a file instead of copying it from a pager, for example:"
            ),
            match stats.platform {
                Some(Platform::Rancher) => "journalctl -u k3s -u rke2-server > server.log",
                Some(Platform::Talos) => "talosctl --nodes NODE logs etcd > etcd.log",
                _ if lacks_etcd_lines => "crictl logs ID > container.log 2>&1",
                _ => SAVE_LOG_COMMAND,
            },
        );
    } else if is_mostly_unrecognized(scan) && !lacks_etcd_lines {
        add_note(
            "Most lines were not recognized, so a problem may be missing from this report. Save the log directly from its source, for example:",
            SAVE_LOG_COMMAND,
        );
    }
    if lacks_etcd_lines && verdict != Verdict::Sound && state != MemberState::Crashed {
        let (advice, command) = etcd_log_advice(stats.platform);
        add_note(
            &format!(
                "These are messages about etcd, not etcd's own log, so they do not show the member's current state. {advice}"
            ),
            command,
        );
    } else if verdict == Verdict::Unknown && !shows_a_working_member(scan) {
        add_note(
            "Nothing in the log shows a working member, such as becoming ready, a leader or a compaction. Save a longer log, or check the cluster:",
            check_cluster,
        );
    }
    if state == MemberState::Stopped {
        // The uptime is mentioned only if it was under ten minutes.
        let when = run
            .served_seconds
            .filter(|seconds| (0..600).contains(seconds))
            .map(|seconds| format!(" {seconds} s after it became ready"))
            .unwrap_or_default();
        add_note(
            &format!(
                "Another process stopped etcd{when}. If that was not planned, check for a failed kubelet probe, a systemd stop or timeout, or different cgroup drivers in the kubelet and the container runtime:"
            ),
            supervisor_log,
        );
    }
    if let Some(error) = &run.unmatched_error
        && state != MemberState::Crashed
        && verdict < Verdict::Damaged
    {
        add_note(
            &format!(
                "The log has an error that matches no known problem: \"{error}\". Check the cluster:"
            ),
            check_cluster,
        );
    }
    // Group A has the database's signatures.
    let is_corrupt = cause.is_some_and(|cause| cause.group == 'A' && cause.origin == Origin::Data);
    if is_corrupt && state == MemberState::Crashed && stats.platform.is_none() {
        add_note(
            "If no member has a usable database and there is no snapshot, rebuild the database from what is left:",
            "kubectl etcd-replace recover --salvage",
        );
    }
    let has_any_hit = |ids: &[&str]| scan.hits.iter().any(|hit| ids.contains(&hit.id.as_str()));
    let has_alarm_symptom = has_any_hit(&["nospace", "corrupt-cluster", "hash-divergence"]);
    let has_unlogged_alarm = has_alarm_symptom && !has_any_hit(&["alarm-raised"]);
    if run.alarm_unconfirmed || (has_unlogged_alarm && stats.platform != Some(Platform::Rancher)) {
        add_note(
            "etcd 3.6 and later do not log when an alarm is disarmed. Check the current alarms:",
            check_cluster,
        );
    }
    notes
}

/// How to get etcd's own log while the API server may be down.
fn etcd_log_advice(platform: Option<Platform>) -> (&'static str, &'static str) {
    const OVER_SSH: &str = "kubectl etcd-health --ssh USER@NODE";
    match platform {
        None => (
            "On a Kubernetes node, get etcd's log with `crictl ps -a --name etcd` and `crictl logs ID`, or from /var/log/pods/kube-system_etcd-*/etcd. This command also works without an API server:",
            OVER_SSH,
        ),
        Some(Platform::Rancher) => (
            "k3s writes etcd's log to its journal, and RKE2 to /var/log/pods/kube-system_etcd-*/etcd. This command also works without an API server:",
            OVER_SSH,
        ),
        Some(Platform::Talos) => ("Get etcd's log:", "talosctl --nodes NODE logs etcd"),
        Some(Platform::Workload) => ("Get etcd's log:", "kubectl logs POD"),
    }
}
