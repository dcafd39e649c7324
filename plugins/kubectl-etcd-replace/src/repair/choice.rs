// SPDX-License-Identifier: Apache-2.0

//! Shows what each choice of data loses, and lets the operator pick one.

use base::error::{Kind, ShownError};
use cli::system::may_prompt;
use diagnosis::report::Assessment;
use engine::interrupt::{cancel_on_interrupt, read_line};
use engine::output::{self, Format};
use operations::data_choice;
use planner::{Action, Choice, Command, Need, Operation, Plan, Refusal, StepKind};

use super::{Repair, replace_first_step, step_after};
use crate::exit;

impl Repair {
    /// If the plan begins with a choice of data, compares that data and completes the choices.
    pub(super) async fn compare_choices(&mut self, plan: &mut Plan) -> Result<(), ShownError> {
        let mut steps = plan
            .steps
            .iter()
            .take_while(|step| step.kind != StepKind::Automatic);
        let Some(step) = steps
            .find(|step| step.remedy.all_commands().any(|it| !it.is_read_only()))
            .filter(|_| self.refusals.is_empty())
        else {
            return Ok(());
        };
        let remedy = &step.remedy;
        let named = remedy
            .all_commands()
            .find_map(|command| match command.action() {
                Action::Run {
                    operation,
                    access_flags,
                } => Some((operation.clone(), access_flags.clone())),
                _ => None,
            });
        let is_comparison = matches!(named, Some((Operation::CompareFiles, _)));
        if remedy.need != Need::DataChoice
            && !is_comparison
            && remedy.choices.iter().all(|choice| choice.loses.is_none())
        {
            return Ok(());
        }
        let (operation, flags) = named.unwrap_or((
            Operation::CompareFiles,
            self.environment.options.access_flags.clone(),
        ));
        let member = if let Operation::Replace { member, .. } = &operation {
            Some(member.as_str())
        } else {
            None
        };
        let environment = self.with_access(self.environment.clone(), &flags)?;
        match cancel_on_interrupt(Box::pin(data_choice::prepare(environment, member))).await {
            Ok(refusals) if refusals.iter().any(has_data_choice) => {
                self.print_reasons(&refusals);
                let (kind, mut completed) = step_after(&refusals, Command::run(operation, &flags));
                let others = remedy
                    .choices
                    .iter()
                    .filter(|choice| choice.loses.is_none());
                completed.choices.extend(others.cloned());
                completed.caveat = step
                    .members
                    .first()
                    .filter(|_| step.members.len() == 1)
                    .map(|name| format!("Do not start {name} yourself."));
                replace_first_step(plan, kind, completed);
                self.refusals = refusals;
            }
            Ok(refusals)
                if refusals
                    .iter()
                    .all(|it| it.id == planner::RefusalId::HasQuorum) => {}
            Ok(refusals) => output::print_refusals(self.environment.printer, &refusals),
            Err(error) if error.kind() == Kind::Interrupted => return Err(error),
            Err(error) => self.environment.printer.warning(&format!(
                "the data could not be compared: {}",
                error.message()
            )),
        }
        Ok(())
    }

    /// Prints refusals, but leaves their choices of data to the plan.
    pub(super) fn print_reasons(&self, refusals: &[Refusal]) {
        let (choices, others): (Vec<_>, Vec<_>) =
            refusals.iter().cloned().partition(has_data_choice);
        output::print_refusals(self.environment.printer, &others);
        for refusal in choices {
            self.environment
                .printer
                .warning(&format!("{} ({})", refusal.sentence, refusal.id));
        }
    }

    /// Asks in a terminal, and runs the choice. Returns its exit code, or `None` if nobody can be asked.
    pub(super) async fn offer_choices(
        &self,
        assessment: &Assessment,
    ) -> Result<Option<u8>, ShownError> {
        let choices = assessment
            .plan
            .steps
            .iter()
            .take(1)
            .flat_map(|step| &step.remedy.choices);
        let offered: Vec<_> = ('A'..)
            .zip(choices)
            .filter_map(|(letter, choice)| Some((letter.to_string(), kept_data(choice)?)))
            .collect();
        if offered.is_empty() || self.progress.yes || self.format != Format::Text || !may_prompt() {
            return Ok(None);
        }
        self.print_state(assessment);
        let (printer, letters) = (
            self.environment.printer,
            offered.iter().map(|(letter, _)| letter.as_str()),
        );
        printer.prompt(&format!(
            "To see the plan of a choice, type {}: ",
            letters.collect::<Vec<_>>().join(" or ")
        ));
        let answer = read_line().await?;
        let Some((_, (data, flags))) = offered
            .iter()
            .find(|(letter, _)| letter.eq_ignore_ascii_case(answer.trim()))
        else {
            printer.note("no data was chosen, so the repair has stopped");
            return Ok(Some(exit::REFUSED));
        };
        let environment = self.with_access(self.environment.clone(), flags)?;
        data_choice::keep((*data).clone(), environment)
            .await
            .map(Some)
    }
}

fn has_data_choice(refusal: &Refusal) -> bool {
    refusal
        .choices
        .iter()
        .any(|choice| kept_data(choice).is_some())
}

fn kept_data(choice: &Choice) -> Option<(&planner::KeptData, &[String])> {
    match choice.commands.first()?.action() {
        Action::Keep { data, access_flags } => Some((data, access_flags)),
        _ => None,
    }
}
