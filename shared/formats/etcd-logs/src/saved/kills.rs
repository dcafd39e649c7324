// SPDX-License-Identifier: Apache-2.0

//! Decides whether the kernel has killed the member or another etcd on its node, such as an application's.
//!
//! A different process id proves nothing, because the journal names the process that passed the line on. That
//! can be a wrapper script or `docker run`. Such a kill is *in doubt* until the next lines show what followed.

use std::collections::BTreeMap;

use super::node_events::NodeEvent;
use crate::error::MAX_MEMBERS;
use crate::wrapper::Unwrapped;

/// A kill this soon after the member's last line has ended its log. The journal's clock counts whole seconds.
const SILENCE_SECONDS: u32 = 1;
/// A wrapper exits within this time after its etcd.
const EXIT_SECONDS: u32 = 5;

/// The kernel's line, and its number.
pub(super) type Kill = (Unwrapped<'static>, u64);

/// The process that wrote the latest line of etcd on one host.
struct Writer {
    pid: u32,
    clock_seconds: Option<u32>,
    in_doubt: Option<Kill>,
}

#[derive(Default)]
pub(super) struct Kills(BTreeMap<String, Writer>);

impl Kills {
    /// Follows a line of the journal. Returns an earlier kill if this line shows that it was the member's.
    #[inline]
    pub(super) fn follow(&mut self, line: &Unwrapped<'_>) -> Option<Kill> {
        let (pid, clock_seconds) = (line.meta.etcd_pid, line.meta.undated_seconds);
        let Some(writer) = self.0.get_mut(&*line.label) else {
            if let Some(pid) = pid.filter(|_| self.0.len() < MAX_MEMBERS) {
                self.0.insert(
                    line.label.to_string(),
                    Writer {
                        pid,
                        clock_seconds,
                        in_doubt: None,
                    },
                );
            }
            return None;
        };
        let killed_at = writer
            .in_doubt
            .as_ref()
            .and_then(|(kill, _)| kill.meta.undated_seconds);
        let Some(pid) = pid else {
            let is_exit = is_within(killed_at, clock_seconds, EXIT_SECONDS)
                && line.text.contains("etcd")
                && line
                    .text
                    .to_ascii_lowercase()
                    .contains("main process exited");
            return writer.in_doubt.take_if(|_| is_exit);
        };
        let mut kill = None;
        if pid != writer.pid {
            kill = writer.take_kill_at_end();
        } else if killed_at != clock_seconds {
            // The member lives on. Within the second of the kill, a wrapper may still pass on older lines.
            writer.in_doubt = None;
        }
        (writer.pid, writer.clock_seconds) = (pid, clock_seconds);
        kill
    }

    /// Keeps `line` and returns true if it reports the kill of an etcd that may not be the member.
    pub(super) fn keep_if_in_doubt(&mut self, line: &Unwrapped<'_>, number: u64) -> bool {
        if let Some(killed) = NodeEvent::killed_etcd(&line.text)
            && let Some(writer) = self.0.get_mut(&*line.label)
            && writer.pid != killed
        {
            // The kernel reports one kill in several lines, and a later kill must not replace the one that ended the log.
            if !writer.is_silent_since_kill() {
                writer.in_doubt = Some((line.clone().into_owned(), number));
            }
            return true;
        }
        false
    }

    /// Returns the kills with which a member's log ends.
    pub(super) fn finish(&mut self) -> Vec<Kill> {
        self.0
            .values_mut()
            .filter_map(Writer::take_kill_at_end)
            .collect()
    }
}

impl Writer {
    fn is_silent_since_kill(&self) -> bool {
        let kill = self.in_doubt.as_ref();
        kill.is_some_and(|(kill, _)| {
            is_within(
                self.clock_seconds,
                kill.meta.undated_seconds,
                SILENCE_SECONDS,
            )
        })
    }

    fn take_kill_at_end(&mut self) -> Option<Kill> {
        let ends_log = self.is_silent_since_kill();
        self.in_doubt.take().filter(|_| ends_log)
    }
}

fn is_within(earlier: Option<u32>, later: Option<u32>, seconds: u32) -> bool {
    earlier.zip(later).is_some_and(|(earlier, later)| {
        (earlier..=earlier.saturating_add(seconds)).contains(&later)
    })
}
