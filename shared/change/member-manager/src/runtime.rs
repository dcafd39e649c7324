// SPDX-License-Identifier: Apache-2.0

//! Classifies an etcd process as running, paused, stopped or crash-looping, from the report of its
//! runtime (Docker, the kubelet or systemd).

use base::human::pluralize;
use jiff::{SignedDuration, Timestamp};
use model::{ProcessObservation, ProcessState};

use crate::view::RuntimeState;

/// How long an exit counts as recent. A crash-looping etcd can be running when it is observed,
/// because it can scan its database for a long time before each panic.
const RECENT_EXIT_WINDOW: SignedDuration = SignedDuration::from_mins(10);

/// The state according to the runtime alone.
pub fn runtime_state(process: &ProcessObservation, now: Timestamp) -> RuntimeState {
    match process.state {
        ProcessState::Restarting => RuntimeState::CrashLooping,
        ProcessState::Paused => RuntimeState::Paused,
        ProcessState::Exited | ProcessState::Created => RuntimeState::Stopped,
        ProcessState::Running | ProcessState::Unknown => {
            if process.restart_count.unwrap_or(0) >= 2 && exited_recently(process, now) {
                RuntimeState::CrashLooping
            } else {
                RuntimeState::Running
            }
        }
    }
}

/// Whether the process is running, but exited so recently that the reason still matters.
pub fn restarted_recently(process: &ProcessObservation, now: Timestamp) -> bool {
    let is_running = matches!(process.state, ProcessState::Running | ProcessState::Unknown);
    is_running && process.restart_count.unwrap_or(0) >= 1 && exited_recently(process, now)
}

fn exited_recently(process: &ProcessObservation, now: Timestamp) -> bool {
    process
        .finished_at
        .is_some_and(|finished_at| now.duration_since(finished_at) < RECENT_EXIT_WINDOW)
}

/// Describes the state for the user.
pub fn runtime_text(process: &ProcessObservation) -> String {
    let mut text = process.state_text.clone();
    if let Some(count) = process.restart_count.filter(|count| *count > 0) {
        text.push_str(&format!(", restarted {}", pluralize(count, "time")));
    }
    if process.oom_killed {
        text.push_str(", killed for lack of memory");
    }
    if let Some(error) = &process.error {
        text.push_str(&format!(", {error}"));
    }
    text
}
