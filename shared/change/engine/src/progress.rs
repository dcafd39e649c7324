// SPDX-License-Identifier: Apache-2.0

//! The lines that show which step is running and what it is waiting for.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use cli::output::Printer;
use indicatif::{ProgressBar, WeakProgressBar};

use crate::{Kind, StepId};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const FIRST_MESSAGE_DELAY: Duration = Duration::from_secs(2);
/// A message that changes all the time, such as a byte count, is printed at this interval.
const CHANGED_INTERVAL: Duration = Duration::from_secs(10);
const UNCHANGED_INTERVAL: Duration = Duration::from_secs(60);

/// Which steps report that they are done.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    EachStep,
    /// Only the phases of an operation that changes several members. The result line covers the rest.
    Phases,
}

/// What an operation has to tell while it runs. The progress decides how that is shown.
#[derive(Clone, Copy)]
pub(crate) enum Remark<'a> {
    Note(&'a str),
    Warning(&'a str),
}

pub(crate) struct Progress {
    detail: Detail,
    /// The stack of running steps, the innermost last. A step can run a nested operation.
    steps: RefCell<Vec<RunningStep>>,
    bars: RefCell<Vec<WeakProgressBar>>,
}

struct RunningStep {
    id: StepId,
    member: Option<String>,
    began: Instant,
    /// How long the step may take before it says what it is waiting for.
    patience: Duration,
    /// The time and text of the last waiting message.
    printed: Option<(Instant, String)>,
}

impl RunningStep {
    fn line(&self, text: &str) -> String {
        match &self.member {
            Some(member) => format!("{:>11}  {member}: {text}", self.id),
            None => format!("{:>11}  {text}", self.id),
        }
    }

    /// The line to print at `now`, if one is due.
    fn waiting_line(&mut self, message: String, now: Instant) -> Option<String> {
        let (since, interval) = match &self.printed {
            None => (self.began, self.patience),
            Some((printed_at, printed)) if *printed == message => (*printed_at, UNCHANGED_INTERVAL),
            Some((printed_at, _)) => (*printed_at, CHANGED_INTERVAL),
        };
        let line = (now >= since + interval).then(|| self.line(&message))?;
        self.printed = Some((now, message));
        Some(line)
    }
}

fn describe(bar: &ProgressBar) -> String {
    use indicatif::{HumanBytes, HumanDuration};
    match bar.length().filter(|_| bar.position() > 0) {
        Some(length) => format!(
            "{}: {} of {}, {}/s, {} left",
            bar.message(),
            HumanBytes(bar.position()),
            HumanBytes(length),
            HumanBytes(bar.per_sec() as u64),
            HumanDuration(bar.eta())
        ),
        None => bar.message(),
    }
}

impl Progress {
    pub fn new(detail: Detail) -> Self {
        Self {
            detail,
            steps: RefCell::default(),
            bars: RefCell::default(),
        }
    }

    pub fn begin(&self, id: StepId, member: Option<String>) {
        let mut steps = self.steps.borrow_mut();
        // A nested step inherits the member of the step that contains it.
        let member = member.or_else(|| steps.last()?.member.clone());
        steps.push(RunningStep {
            id,
            member,
            began: Instant::now(),
            patience: match self.detail {
                Detail::EachStep => FIRST_MESSAGE_DELAY,
                Detail::Phases => CHANGED_INTERVAL,
            },
            printed: None,
        });
    }

    /// Ends the innermost step, and returns the line that reports its success.
    pub fn end(&self, kind: Kind) -> Option<String> {
        let mut steps = self.steps.borrow_mut();
        let step = steps.pop()?;
        let seconds = step.began.elapsed().as_secs_f64();
        if self.detail == Detail::EachStep {
            return Some(step.line(&format!("done in {seconds:.1} s")));
        }
        let phase = match step.id {
            _ if !steps.is_empty() => return None,
            StepId::Stop if kind.stops_cluster() => "stopped",
            StepId::Restore => "restored",
            StepId::Start => "started",
            StepId::Join => "rejoined",
            StepId::Defragment => "defragmented",
            _ => return None,
        };
        let object = match (&step.member, step.id) {
            (Some(member), _) => member,
            (None, StepId::Stop) => "all members",
            (None, StepId::Restore) => "the data",
            (None, _) => "the new cluster",
        };
        Some(format!("{phase} {object} in {seconds:.1} s"))
    }

    /// Makes `bar` the current bar until the caller drops it.
    pub fn show(&self, bar: ProgressBar) -> ProgressBar {
        let mut bars = self.bars.borrow_mut();
        bars.retain(|bar| bar.upgrade().is_some());
        bars.push(bar.downgrade());
        bar
    }

    fn current_bar(&self) -> Option<ProgressBar> {
        self.bars
            .borrow()
            .iter()
            .rev()
            .find_map(|bar| bar.upgrade())
    }

    /// In a repair, a note is shown as a line of the operation's phases.
    pub fn show_remark(&self, printer: Printer, remark: Remark<'_>) {
        self.suspend(|| match (remark, self.detail) {
            (Remark::Warning(text), _) => printer.warning(text),
            (Remark::Note(text), Detail::EachStep) => printer.note(text),
            (Remark::Note(text), Detail::Phases) => printer.note(&format!("  {text}")),
        });
    }

    pub fn suspend(&self, print: impl FnOnce()) {
        match self.current_bar() {
            Some(bar) => bar.suspend(print),
            None => print(),
        }
    }

    /// Prints what a slow step is waiting for, unless a bar on the terminal already shows it.
    pub async fn report_waits(&self, printer: Printer) -> ! {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let (bar, mut steps) = (self.current_bar(), self.steps.borrow_mut());
            let is_shown = bar.as_ref().is_some_and(|bar| !bar.is_hidden());
            let Some(step) = steps.last_mut().filter(|_| !is_shown) else {
                continue;
            };
            let message = bar.map_or_else(|| step.id.activity().to_owned(), |bar| describe(&bar));
            if let Some(line) = step.waiting_line(message, Instant::now()) {
                printer.note(&line);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_step_reports_after_two_seconds_and_then_rarely() {
        let began = Instant::now();
        let mut step = RunningStep {
            id: StepId::Stop,
            member: Some("n2".to_owned()),
            began,
            patience: FIRST_MESSAGE_DELAY,
            printed: None,
        };
        let mut line_at = |seconds, message: &str| {
            step.waiting_line(message.to_owned(), began + Duration::from_secs(seconds))
        };
        assert_eq!(line_at(1, "a"), None);
        assert_eq!(line_at(2, "a").as_deref(), Some("       stop  n2: a"));
        assert_eq!((line_at(5, "b"), line_at(30, "a")), (None, None));
        assert!(line_at(31, "b").is_some() && line_at(91, "b").is_some());
    }
}
