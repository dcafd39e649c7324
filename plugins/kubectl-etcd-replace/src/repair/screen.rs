// SPDX-License-Identifier: Apache-2.0

//! What `repair` prints before and after its operations. Each problem is printed once.

use base::error::ShownError;
use cli::system::may_prompt;
use diagnosis::report::{Assessment, Verdict};
use diagnosis::rules::{Briefing, Scope, brief};
use engine::interrupt::read_line;
use engine::output::{self, Format};
use health_report::{ReportOptions, render_steps, verdict_line};
use serde_json::json;

use super::Repair;
use super::question::{Question, rejoined_by};
use crate::exit;
use planner::repair::Answers;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Ending {
    Done,
    Planned,
    Stopped,
    Failed(u8),
}

impl Repair {
    /// Prints the verdict, the problems that are new, and the steps.
    pub(super) fn print_state(&mut self, assessment: &Assessment) {
        let briefing = brief(assessment, Scope::Essential);
        self.print_problems(assessment, &briefing);
        self.print_steps(&briefing);
    }

    fn print_problems(&mut self, assessment: &Assessment, briefing: &Briefing) {
        if self.shown_problems.insert(assessment.summary.clone()) || !self.has_changed_nothing() {
            self.print_verdict(assessment);
        }
        let scope = engine::Scope::of(&assessment.observation).describe();
        if !briefing.steps.is_empty() && scope != self.shown_scope {
            self.presenter.paragraph(&format!("Cluster {scope}"));
            self.shown_scope = scope;
        }
        let causes = briefing
            .causes
            .iter()
            .map(|it| format!("{} [{}]", it.sentence(), it.finding.id));
        let refusals = self.session.refusals.iter().filter(|it| !it.overridden);
        let refusals = refusals.map(|it| format!("{} ({})", it.sentence, it.id));
        for problem in Vec::from_iter(causes.chain(refusals)) {
            if self.shown_problems.insert(problem.clone()) {
                self.presenter.paragraph(&format!("- {problem}"));
            }
        }
    }

    fn print_steps(&self, briefing: &Briefing) {
        let printer = self.environment.printer;
        let options = ReportOptions {
            columns: printer.stdout_columns(),
            plain: printer.is_plain(),
            ..ReportOptions::default()
        };
        if !briefing.steps.is_empty() {
            self.presenter
                .say(&format!("\n{}\n", render_steps(briefing, options)));
        }
    }

    fn print_verdict(&self, assessment: &Assessment) {
        let line = verdict_line(
            assessment.verdict,
            &assessment.summary,
            self.presenter.width(),
        );
        self.presenter.say(&line);
    }

    /// Shows the question in a terminal. Returns `None` if nobody can be asked, or the operator picks no choice.
    pub(super) async fn ask(
        &mut self,
        assessment: &Assessment,
        question: &Question,
    ) -> Result<Option<Answers>, ShownError> {
        let lettered = ('A'..).zip(&question.answers);
        let offered = Vec::from_iter(
            lettered.filter_map(|(letter, it)| Some((letter.to_string(), it.as_ref()?))),
        );
        if offered.is_empty()
            || self.presenter.yes
            || self.presenter.format != Format::Text
            || !may_prompt()
        {
            return Ok(None);
        }
        self.print_state(assessment);
        let letters =
            Vec::from_iter(offered.iter().map(|(letter, _)| letter.as_str())).join(" or ");
        let prompt = format!("To see the plan of a choice, type {letters}. To stop, press Enter: ");
        self.environment.printer.prompt(&prompt);
        let typed = read_line().await?;
        let picked = offered
            .iter()
            .find(|(letter, _)| letter.eq_ignore_ascii_case(typed.trim()));
        self.is_question_shown = picked.is_none();
        Ok(picked.map(|(_, answers)| (*answers).clone()))
    }

    /// Ends where no step can run: because none is left, or because the next one needs the operator.
    pub(super) fn stop(&mut self, assessment: &Assessment) -> Result<u8, ShownError> {
        // Two voters tolerate no failure, so a repair that has added one must not leave the next one out.
        let is_halfway = !self.reports.is_empty()
            && assessment.observation.listed().count() < 3
            && assessment
                .plan
                .steps
                .iter()
                .any(|it| rejoined_by(it).is_some());
        let is_done = assessment.verdict <= Verdict::Warning
            && !is_halfway
            && self.session.refusals.is_empty()
            && assessment.observation.unfinished_runs.is_empty()
            && assessment.observation.unfinished_recovery().is_none();
        self.presenter.conclude(&self.reports);
        if !self.has_changed_nothing() {
            let listed = || assessment.observation.listed();
            let rejoin = &mut self.session.answers.rejoin;
            rejoin.retain(|name| listed().all(|(entry, _)| entry.name != *name));
        }
        let unused = Answers {
            keep: self.session.answers.keep.clone(),
            rejoin: self.session.answers.rejoin.clone(),
            ..Answers::default()
        };
        if unused != Answers::default() {
            let warning = format!(
                "`{}` selects none of the choices that the plan has reached",
                unused.arguments()
            );
            self.environment.printer.warning(&warning);
        }
        if self.presenter.format == Format::Text && !self.is_question_shown {
            let mut briefing = brief(assessment, Scope::UntilNextCheck);
            // `repair` could not take this step, so the step's own commands are all that is left.
            if briefing.repair.is_some() {
                briefing = Briefing {
                    causes: briefing.causes,
                    ..brief(assessment, Scope::Everything)
                };
            }
            let first = briefing.steps.first();
            let is_question =
                first.is_some_and(|step| step.remedy.choices.iter().any(|it| it.answer.is_some()));
            if is_question {
                briefing.steps.truncate(1);
            }
            self.print_problems(assessment, &briefing);
            if !is_done && self.has_changed_nothing() {
                self.presenter.say("Nothing was changed.");
            }
            self.print_steps(&briefing);
            if !is_done && !is_question {
                let start = assessment
                    .plan
                    .start_after_first_step()
                    .map(ToString::to_string);
                let repair = self
                    .environment
                    .options
                    .command_with_flags(&self.session.answers.arguments());
                let commands = Vec::from_iter(start.into_iter().chain([repair])).join("\n  ");
                self.environment
                    .printer
                    .note(&format!("To continue the repair afterwards:\n  {commands}"));
            }
        }
        self.end(
            assessment,
            if is_done {
                Ending::Done
            } else {
                Ending::Stopped
            },
        )
    }

    /// Ends after an operation has failed and said how to resume it.
    pub(super) fn report_failure(
        &self,
        assessment: &Assessment,
        code: u8,
    ) -> Result<u8, ShownError> {
        self.presenter.conclude(&self.reports);
        if self.presenter.format == Format::Text {
            self.print_verdict(assessment);
        }
        self.end(assessment, Ending::Failed(code))
    }

    pub(super) fn end(&self, assessment: &Assessment, ending: Ending) -> Result<u8, ShownError> {
        let (outcome, code) = match ending {
            Ending::Done if self.reports.is_empty() => ("unchanged", exit::DONE),
            Ending::Done => ("repaired", exit::DONE),
            Ending::Planned => ("planned", exit::PLANNED),
            Ending::Stopped => ("stopped", exit::REFUSED),
            Ending::Failed(code) => ("failed", code),
        };
        if ending == Ending::Planned {
            self.presenter.conclude(&self.reports);
        }
        if self.presenter.format != Format::Text {
            let result = json!({
                "schema": "kubectl-etcd/repair-report/v1",
                "outcome": outcome,
                "verdict": assessment.verdict,
                "summary": assessment.summary,
                "operations": self.reports,
                "refusals": self.session.refusals,
                "plan": assessment.plan,
            });
            output::print_data(self.environment.printer, self.presenter.format, &result)?;
        }
        Ok(code)
    }
}
