// SPDX-License-Identifier: Apache-2.0

//! What a log cannot show, and how to find it out.

use base::human::counted;

use super::types::Note;
use crate::scan::Scan;

const SAVE_AGAIN: &str = "kubectl -n kube-system logs etcd-NODE > etcd.log";

/// Whether too little of the log was understood to call it sound.
pub(super) fn is_inconclusive(scan: &Scan) -> bool {
    is_mostly_unrecognized(scan) || scan.life.unreadable_warnings > 0
}

fn is_mostly_unrecognized(scan: &Scan) -> bool {
    scan.stats.unrecognized_lines > scan.stats.recognized_lines
}

pub(super) fn notes(scan: &Scan) -> Vec<Note> {
    let mut notes = Vec::new();
    let mut note = |text: &str, command: &str| {
        notes.push(Note {
            text: text.to_owned(),
            command: command.to_owned(),
        })
    };
    if scan.stats.cut_lines > 0 {
        let lines = counted(scan.stats.cut_lines, "line");
        note(
            &format!(
                "The log has {lines} cut short, so a problem may be missing from this report. Redirect the log to a file instead of copying it from a pager, for example:"
            ),
            SAVE_AGAIN,
        );
    } else if is_mostly_unrecognized(scan) {
        note(
            "Most lines were not recognized, so a problem may be missing from this report. Save the log directly from its source, for example:",
            SAVE_AGAIN,
        );
    }
    if scan.life.signal.is_some() && scan.life.terminal.is_none() {
        let when = scan
            .life
            .served_seconds
            .filter(|seconds| (0..600).contains(seconds));
        let when = when
            .map(|seconds| format!(" {seconds} s after it became ready"))
            .unwrap_or_default();
        note(
            &format!(
                "Another process stopped etcd{when}. If that was not planned, check for a failed kubelet probe, a systemd stop or timeout, or different cgroup drivers in the kubelet and the container runtime:"
            ),
            "journalctl -u kubelet -u containerd -u etcd",
        );
    }
    if let Some(error) = scan
        .life
        .unmatched_error
        .as_ref()
        .filter(|_| scan.life.terminal.is_none() && scan.hits.iter().all(|hit| hit.over))
    {
        note(
            &format!(
                "etcd logged an error that matches no known problem: \"{error}\". Check the cluster:"
            ),
            "kubectl etcd-health",
        );
    }
    let has = |ids: &[&str]| scan.hits.iter().any(|hit| ids.contains(&hit.id.as_str()));
    if has(&["nospace", "corrupt-cluster", "hash-divergence"])
        && !has(&["alarm-raised"])
        && !scan.stats.rancher
    {
        note(
            "etcd 3.6 and later do not log when an alarm is disarmed. Check the current alarms:",
            "kubectl etcd-health",
        );
    }
    notes
}
