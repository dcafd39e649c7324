// SPDX-License-Identifier: Apache-2.0
//! Measures the steps of a rehearsed operation from the timestamps in its journal.

use super::report::StepTime;
use engine::journal::{Entry, Event};

/// Returns the duration of each completed step in a journal.
pub(crate) fn timings(entries: &[Entry]) -> Vec<StepTime> {
    let mut durations = Vec::new();
    let mut current_step = None;
    for entry in entries {
        match &entry.event {
            Event::Step { step, .. } => current_step = Some((*step, entry.at)),
            Event::Done { step, .. } => {
                if let Some((started_step, started)) = current_step.take()
                    && started_step == *step
                {
                    durations.push(StepTime {
                        step: *step,
                        seconds: entry.at.duration_since(started).as_secs_f64(),
                    });
                }
            }
            _ => {}
        }
    }
    durations
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::StepId;

    #[test]
    fn an_unfinished_step_has_no_duration() {
        let entry = |second: u32, event| Entry {
            at: format!("2026-11-25T10:00:{second:02}Z").parse().unwrap(),
            event,
        };
        let step = |step| Event::Step { step, member: None };
        let entries = [
            entry(0, step(StepId::Lock)),
            entry(
                2,
                Event::Done {
                    step: StepId::Lock,
                    member: None,
                },
            ),
            entry(2, step(StepId::Stop)),
        ];
        let want = [StepTime {
            step: StepId::Lock,
            seconds: 2.0,
        }];
        assert_eq!(timings(&entries), want);
    }
}
