// SPDX-License-Identifier: Apache-2.0

//! Judges the member's state at the end of the log, whatever its cause.

use super::types::{ExitKind, ExitNote, MemberState, Verdict};
use crate::catalogue::RESTART_LOOP;
use crate::scan::{LifeSummary, Scan, Writer};

pub(super) fn state(life: &LifeSummary) -> MemberState {
    if life.terminal.is_some() {
        MemberState::Crashed
    } else if life.signal.is_some() {
        MemberState::Stopped
    } else if life.ready_line.is_some() {
        MemberState::Serving
    } else if life.number > 0 {
        MemberState::Starting
    } else {
        MemberState::Running
    }
}

/// The best verdict that the state allows. Findings can only make it worse.
pub(super) fn verdict(scan: &Scan) -> Verdict {
    let life = &scan.life;
    let is_looping = scan.hits.iter().any(|hit| hit.id == RESTART_LOOP);
    let is_inconclusive = is_mostly_unrecognized(scan)
        || life.unreadable_warnings > 0
        || life.unmatched_error.is_some()
        || life.alarm_unconfirmed;
    match state(life) {
        MemberState::Crashed => Verdict::Damaged,
        _ if is_looping && life.ready_line.is_none() => Verdict::Damaged,
        MemberState::Stopped => Verdict::Warning,
        _ if is_inconclusive || !shows_a_working_member(scan) => Verdict::Unknown,
        _ => Verdict::Sound,
    }
}

/// A member that is still starting can replay a compaction, so only becoming ready counts for it.
/// An API server whose only complaint is about connections that it canceled itself has others that work.
pub(super) fn shows_a_working_member(scan: &Scan) -> bool {
    let life = &scan.life;
    let works = life.works || scan.hits.iter().any(|hit| hit.id == "dial-canceled");
    life.ready_line.is_some() || works && life.number == 0
}

pub(super) fn is_mostly_unrecognized(scan: &Scan) -> bool {
    scan.stats.unrecognized_lines > scan.stats.recognized_lines
}

pub(super) fn exit(life: &LifeSummary) -> Option<ExitNote> {
    let Some(terminal) = &life.terminal else {
        return Some(ExitNote {
            kind: ExitKind::Signal,
            code: None,
            text: match life.signal.as_deref()? {
                "unknown" => "etcd was stopped".to_owned(),
                signal => format!("etcd was stopped by a signal ({signal})"),
            },
            evidence: None,
        });
    };
    let has = |id: &str| terminal.ids.iter().any(|known| known == id);
    let (kind, code, text) =
        if (has("oom") || has("unit-killed")) && !terminal.panicked && !terminal.fatal {
            (ExitKind::Killed, Some(137), "etcd was killed")
        } else if has("member-removed") {
            let text = "etcd exited because the member was removed";
            (ExitKind::Removed, Some(u8::from(terminal.fatal)), text)
        } else if terminal.panicked {
            (ExitKind::Panic, Some(2), "etcd panicked")
        } else {
            match terminal.writer {
                Writer::Etcd => (ExitKind::Fatal, Some(1), "etcd exited with a fatal error"),
                Writer::Host => (
                    ExitKind::Fatal,
                    None,
                    "the k3s or RKE2 server exited with a fatal error",
                ),
                Writer::Supervisor => (ExitKind::Fatal, None, "the service that runs etcd failed"),
            }
        };
    Some(ExitNote {
        kind,
        code,
        text: code.map_or_else(
            || text.to_owned(),
            |code| format!("{text} (exit code {code})"),
        ),
        evidence: Some(terminal.evidence.clone()),
    })
}
