// SPDX-License-Identifier: Apache-2.0

//! Judges the member's state at the end of the log, whatever its cause. A run lasts from one start of the
//! process to its exit. Its number is 0 if the log does not show that start.

use super::types::{ExitKind, ExitNote, MemberState, Verdict};
use crate::catalogue::RESTART_LOOP;
use crate::scan::{ExitReporter, RunSummary, Scan};

pub(super) fn state(run: &RunSummary) -> MemberState {
    if run.failure.is_some() {
        MemberState::Crashed
    } else if run.signal.is_some() {
        MemberState::Stopped
    } else if run.ready_line.is_some() {
        MemberState::Serving
    } else if run.number > 0 {
        MemberState::Starting
    } else {
        // The log shows neither a start nor an exit, so the process was running throughout.
        MemberState::Running
    }
}

/// The best verdict that the state allows. Findings can only make it worse.
pub(super) fn verdict(scan: &Scan) -> Verdict {
    let run = &scan.run;
    let is_looping = scan.hits.iter().any(|hit| hit.id == RESTART_LOOP);
    // Unrecognized or truncated lines may hide a problem. `awaits_disarm` means that space was freed, but the
    // log does not show whether the NOSPACE alarm has ended.
    let is_inconclusive = is_mostly_unrecognized(scan)
        || run.unreadable_warnings > 0
        || run.unmatched_error.is_some()
        || run.has_client_panic
        || run.awaits_disarm;
    match state(run) {
        MemberState::Crashed => Verdict::Damaged,
        _ if is_looping && run.ready_line.is_none() => Verdict::Damaged,
        MemberState::Stopped => Verdict::Warning,
        _ if is_inconclusive || !shows_a_working_member(scan) => Verdict::Unknown,
        _ => Verdict::Sound,
    }
}

/// Whether the log shows that the member works. After a start, only becoming ready counts, because other
/// signs of work, such as a compaction, also appear while etcd replays its WAL.
pub(super) fn shows_a_working_member(scan: &Scan) -> bool {
    let run = &scan.run;
    // `dial-canceled` is a sign of work too. An API server logs it while etcd is healthy, when it cancels a
    // connection that it no longer needs.
    let works = run.works || scan.hits.iter().any(|hit| hit.id == "dial-canceled");
    run.ready_line.is_some() || (works && run.number == 0)
}

pub(super) fn is_mostly_unrecognized(scan: &Scan) -> bool {
    scan.stats.unrecognized_lines > scan.stats.recognized_lines
}

/// Describes how the process exited and infers its exit code. Returns `None` if the log shows no exit.
pub(super) fn exit_note(run: &RunSummary) -> Option<ExitNote> {
    let Some(failure) = &run.failure else {
        return Some(ExitNote {
            kind: ExitKind::Signal,
            code: None,
            text: match run.signal.as_deref()? {
                "unknown" => "etcd was stopped".to_owned(),
                signal => format!("etcd was stopped by a signal ({signal})"),
            },
            evidence: None,
        });
    };
    // `failure.ids` names the catalogue's known problems that match the lines of the exit.
    let exit_matches = |id: &str| failure.ids.iter().any(|known| known == id);
    // Exit code 137 is 128 plus SIGKILL, and Go exits with 2 after a panic.
    let was_killed = exit_matches("oom") || exit_matches("unit-killed");
    let (kind, code, text) = if was_killed && !failure.panicked && !failure.has_fatal_level {
        (ExitKind::Killed, Some(137), "etcd was killed")
    } else if exit_matches("member-removed") {
        let text = "etcd exited because the member was removed";
        // The exit code is 1 if etcd logged the removal as fatal, and 0 otherwise.
        let code = u8::from(failure.has_fatal_level);
        (ExitKind::Removed, Some(code), text)
    } else if failure.panicked {
        let text = match failure.reporter {
            ExitReporter::Host => "the k3s or RKE2 server panicked",
            ExitReporter::Program => "another program panicked",
            ExitReporter::Etcd | ExitReporter::Supervisor => "etcd panicked",
        };
        (ExitKind::Panic, Some(2), text)
    } else {
        let (code, text) = match failure.reporter {
            ExitReporter::Etcd | ExitReporter::Program => {
                (Some(1), "etcd exited with a fatal error")
            }
            ExitReporter::Host => (None, "the k3s or RKE2 server exited with a fatal error"),
            ExitReporter::Supervisor => (None, "the service that runs etcd failed"),
        };
        (ExitKind::Fatal, code, text)
    };
    Some(ExitNote {
        kind,
        code,
        text: code.map_or(text.to_owned(), |code| format!("{text} (exit code {code})")),
        evidence: Some(failure.evidence.clone()),
    })
}
