// SPDX-License-Identifier: Apache-2.0

//! Runs one operation of a plan for `repair`, with the same checks as its own command.

use base::error::ShownError;
use engine::command::{self, Halted};
use engine::interrupt::cancel_on_interrupt;
use engine::journal::Run;
use engine::presenter::{Consent, Presenter};
use engine::{Environment, Preview, Report};
use planner::repair::{DATA_QUESTIONS, Work};
use planner::{KeptData, Refusal, Task};

use crate::data_choice;
use crate::defrag::Defrag;
use crate::recover::{Choices, Recovery};
use crate::registry::Driver;
use crate::remove::{Removal, Request};
use crate::replace::Repair;
use crate::restart::Restart;
use crate::stop::Stop;
use crate::{Continuation, Decisions, Unfinished};

pub enum Performed {
    Done(Box<Report>),
    NothingToDo,
    /// The operation did not begin. The refusals have not been printed.
    Refused(Vec<Refusal>),
    Halted(Halted),
    Declined,
}

/// `run` is the journal of the run that a `Resume` names. `recovery` has the flags that the operator gave for one.
pub async fn perform(
    work: &Work,
    mut environment: Environment,
    run: Option<&Run>,
    recovery: Choices,
    presenter: Presenter,
) -> Result<Performed, ShownError> {
    let consent = match work {
        Work::Planned(_) => Consent::Given,
        _ => Consent::Needed,
    };
    let driver = Reviewed { presenter, consent };
    if !work.can_move_old_data() {
        environment.options.aside_dir = None;
    }
    match work {
        Work::Planned(Task::Resume { run: name }) => {
            let name = run.map_or(name.as_str(), Run::resume_name);
            let unfinished = Unfinished {
                name,
                run,
                decisions: Decisions {
                    etcdutl: recovery.etcdutl.as_deref(),
                    etcd_binary: recovery.etcd_binary.as_deref(),
                    ..Decisions::default()
                },
            };
            Box::pin(unfinished.reopen(environment, Continuation::Resume, driver)).await
        }
        Work::Planned(Task::Restart { members }) => {
            driver
                .drive(Box::pin(Restart::open(environment, members)))
                .await
        }
        Work::Planned(Task::Stop { member }) => {
            driver
                .drive(Box::pin(Stop::open(environment, member)))
                .await
        }
        Work::Planned(Task::Replace {
            member,
            also_remove,
        }) => {
            environment
                .options
                .choices
                .also_remove
                .clone_from(also_remove);
            driver.replace(environment, member).await
        }
        Work::Rejoin(member) => driver.replace_as_answered(environment, member).await,
        Work::Keep(KeptData::Cluster {
            replaced,
            overrides,
            ..
        }) => {
            environment.options.choices.overridden.extend(overrides);
            driver.replace_as_answered(environment, replaced).await
        }
        Work::Keep(KeptData::Newest {
            salvage,
            accept_data_loss,
            ..
        }) => {
            let choices = Choices {
                salvage: *salvage,
                accept_data_loss: *accept_data_loss,
                ..recovery
            };
            driver
                .drive(Box::pin(Recovery::open(environment, choices)))
                .await
        }
        Work::Planned(Task::Remove { member }) => driver.remove(environment, member, &[]).await,
        Work::RemoveDestroyed(member) => {
            driver
                .remove(environment, member, std::slice::from_ref(member))
                .await
        }
        Work::Planned(Task::Defrag) => {
            driver
                .drive(Box::pin(Defrag::open(environment, None, None)))
                .await
        }
        Work::Planned(Task::CompareFiles) => {
            Box::pin(recover(environment, recovery, presenter)).await
        }
        Work::Keep(KeptData::Member {
            source,
            salvage,
            overwrite,
            accept_data_loss,
        }) => {
            let choices = Choices {
                source: Some(source.clone()),
                salvage: *salvage,
                overwrite: *overwrite,
                accept_data_loss: *accept_data_loss,
                ..recovery
            };
            driver
                .drive(Box::pin(Recovery::open(environment, choices)))
                .await
        }
    }
}

/// Recovers the cluster only if that is proved to lose no write and no member.
async fn recover(
    environment: Environment,
    choices: Choices,
    presenter: Presenter,
) -> Result<Performed, ShownError> {
    let mut recovery =
        cancel_on_interrupt(Recovery::open(environment.clone(), choices.clone())).await?;
    if recovery.reason_to_ask().is_some() || Preview::for_operation(&recovery).is_refused() {
        let refusals = Box::pin(data_choice::of_recovery(recovery, &choices));
        return Ok(Performed::Refused(cancel_on_interrupt(refusals).await?));
    }
    // The confirmed plan had only the comparison.
    Reviewed {
        presenter,
        consent: Consent::Needed,
    }
    .execute(&mut recovery)
    .await
}

#[derive(Clone, Copy)]
struct Reviewed {
    presenter: Presenter,
    consent: Consent,
}

impl Driver for Reviewed {
    type Output = Performed;

    async fn drive<O: engine::Operation>(
        self,
        open: impl Future<Output = Result<O, ShownError>>,
    ) -> Result<Performed, ShownError> {
        self.execute(&mut cancel_on_interrupt(open).await?).await
    }
}

impl Reviewed {
    /// Replaces the member of an answer. If etcd adds no member until others are removed too, it shows that plan,
    /// because the answer would no longer apply to a later step.
    async fn replace_as_answered(
        self,
        mut environment: Environment,
        member: &str,
    ) -> Result<Performed, ShownError> {
        let performed = self.replace(environment.clone(), member).await?;
        let Performed::Refused(refusals) = &performed else {
            return Ok(performed);
        };
        for command in refusals.iter().flat_map(|it| &it.commands) {
            if let Some(Task::Replace { also_remove, .. }) = command.operation()
                && !also_remove.is_empty()
            {
                environment
                    .options
                    .choices
                    .also_remove
                    .clone_from(also_remove);
                return self.replace(environment, member).await;
            }
        }
        Ok(performed)
    }

    async fn replace(
        self,
        environment: Environment,
        member: &str,
    ) -> Result<Performed, ShownError> {
        match cancel_on_interrupt(Box::pin(Repair::open(environment, member))).await? {
            Repair::Replace(mut replacement) => self.execute(&mut *replacement).await,
            Repair::Promote(mut promotion) => self.execute(&mut *promotion).await,
        }
    }

    async fn remove(
        self,
        environment: Environment,
        name: &str,
        destroyed: &[String],
    ) -> Result<Performed, ShownError> {
        let request = Request {
            name,
            destroyed,
            is_prompted: false,
        };
        self.drive(Box::pin(Removal::open(environment, request)))
            .await
    }

    async fn execute(
        self,
        operation: &mut impl engine::Operation,
    ) -> Result<Performed, ShownError> {
        let plan = Preview::for_operation(operation);
        if plan.is_refused() {
            self.presenter.show_losses(&plan);
            return Ok(Performed::Refused(plan.summary.refusals));
        }
        if plan.steps.is_empty() {
            return Ok(Performed::NothingToDo);
        }
        if !self.presenter.review(&plan, self.consent).await? {
            return Ok(Performed::Declined);
        }
        Ok(
            match Box::pin(command::perform(operation, &DATA_QUESTIONS)).await {
                Ok(report) => Performed::Done(Box::new(report)),
                Err(halted) => Performed::Halted(halted),
            },
        )
    }
}
