// SPDX-License-Identifier: Apache-2.0

//! Prints the operations of a `repair` as parts of one run. An operation's own command prints more.

use std::time::Duration;

use base::error::ShownError;
use base::wrap::TextWidth;
use cli::output::Printer;

use crate::output::{self, Format};
use crate::{Preview, Report, command};

/// The facts of a report that change no decision. The journal and `-o json` have them, and `-v` prints them.
const DETAILS: [&str; 3] = ["id", "revision", "cluster"];

#[derive(Clone, Copy, Debug)]
pub struct Presenter {
    pub printer: Printer,
    pub format: Format,
    /// Whether `--yes` was given.
    pub yes: bool,
}

/// Whether the plan that the user has confirmed covers an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consent {
    Given,
    /// Its effect has only become known from the members' files.
    Needed,
}

impl Presenter {
    /// Prints a part of the result. With `-o json`, stdout is kept for the report.
    pub fn say(self, text: &str) {
        match self.format {
            _ if text.is_empty() => {}
            Format::Text => self
                .printer
                .data(&cli::invocation::with_invoked_names(text)),
            _ => self.printer.note(text.trim_end()),
        }
    }

    pub fn width(self) -> TextWidth {
        TextWidth::new(
            self.printer
                .stdout_columns()
                .filter(|_| !self.printer.is_plain()),
        )
    }

    /// Like [`Self::say`] for sentences, which are wrapped with a hanging indent.
    pub fn paragraph(self, text: &str) {
        self.say(&self.width().wrap(text, 2).join("\n  "));
    }

    /// Shows what the user must know before an operation, and returns whether it may run.
    pub async fn review(self, plan: &Preview, consent: Consent) -> Result<bool, ShownError> {
        let summary = &plan.summary;
        if consent == Consent::Needed {
            self.paragraph(&format!("Next: {}", summary.title));
            self.say(&output::fact_lines(self.printer, &summary.facts).join("\n"));
            self.show_losses(plan);
        }
        for note in &summary.notes {
            self.printer
                .note(&self.width().wrap(&format!("note: {note}"), 2).join("\n  "));
        }
        // The user's answer may have overridden a refusal whose own flag `repair` does not have.
        for refusal in &summary.refusals {
            self.printer
                .warning(&format!("continuing although {}", refusal.sentence));
        }
        if consent == Consent::Given || self.yes {
            return Ok(true);
        }
        command::ask(
            self.printer,
            &summary.title,
            &summary.confirmation,
            "that step was not begun",
        )
        .await
    }

    pub fn show_losses(self, plan: &Preview) {
        for difference in &plan.summary.differences {
            self.say(&difference.loss_lines().join("\n"));
        }
    }

    /// Prints the result of one operation. What to do afterwards waits for [`Self::conclude`].
    pub fn finished(self, report: &Report, elapsed: Duration) {
        if self.format == Format::Text {
            let mut facts = report.facts.clone();
            facts.retain(|(label, _)| base::log::is_enabled() || !DETAILS.contains(label));
            facts.extend(
                report
                    .snapshot
                    .iter()
                    .map(|it| ("snapshot", it.display().to_string())),
            );
            let mut lines = vec![output::result_line(report, elapsed)];
            lines.extend(output::fact_lines(self.printer, &facts));
            self.say(&lines.join("\n"));
        }
        for warning in &report.warnings {
            self.printer.warning(warning);
        }
    }

    /// Prints what all operations have left to do, with each sentence once and its commands below it.
    pub fn conclude(self, reports: &[Report]) {
        let mut paragraphs: Vec<(&str, Vec<&str>)> = Vec::new();
        for text in reports.iter().flat_map(|it| &it.next) {
            let (sentence, commands) = text.split_once('\n').unwrap_or((text, ""));
            match paragraphs.iter_mut().find(|(known, _)| *known == sentence) {
                Some((_, known)) => known.extend(commands.lines()),
                None => paragraphs.push((sentence, commands.lines().collect())),
            }
        }
        for (sentence, commands) in paragraphs.iter().filter(|_| self.format == Format::Text) {
            self.paragraph(sentence);
            self.say(&commands.join("\n"));
        }
    }
}
