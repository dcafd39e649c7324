// SPDX-License-Identifier: Apache-2.0

//! Prepares the choice between several sets of data for `repair`, and carries out the one that the operator picks.

use base::error::ShownError;
use engine::command::{self, Mode};
use engine::interrupt::cancel_on_interrupt;
use engine::{Environment, Operation as _};
use planner::{Command, KeptData, Operation, Refusal, RefusalId};

use crate::member::refusals::data_choices;
use crate::recover::{Choices, Recovery};
use crate::replace::Repair;

/// Compares the data of `member` with the cluster's or, without one, that of all members. Returns the refusals of
/// the operation that this leads to, one of which has the choices. Changes nothing.
pub async fn prepare(
    environment: Environment,
    member: Option<&str>,
) -> Result<Vec<Refusal>, ShownError> {
    let Some(member) = member else {
        let refusals = Box::pin(Recovery::open(environment.clone(), Choices::default()))
            .await?
            .summary()
            .refusals;
        return match refusals
            .iter()
            .flat_map(|refusal| &refusal.commands)
            .find_map(Command::operation)
        {
            Some(Operation::Replace { member, .. }) => {
                Box::pin(prepare(environment, Some(member))).await
            }
            _ => Ok(refusals),
        };
    };
    let Repair::Replace(mut replacement) = Box::pin(Repair::open(environment, member)).await?
    else {
        return Ok(Vec::new());
    };
    replacement
        .state
        .list_differences(&replacement.context)
        .await;
    let (mut refusals, state) = (replacement.summary().refusals, &replacement.state);

    // Even data that is contained may be a backup to which the operator wants to return.
    if let Some(containment) = state.old_data.containment().filter(|_| refusals.is_empty()) {
        let sentence = containment.describe(&state.target.name, "the running cluster");
        let remedy = format!("Choose which data to keep. The comparison shows that {sentence}.");
        refusals.push(
            Refusal::new(RefusalId::MoreDataThanHere, sentence, remedy).with_choices(data_choices(
                state,
                &replacement.context.options,
                "node",
            )),
        );
    }
    Ok(refusals)
}

/// Shows the plan, asks for confirmation and runs it. Returns the exit code.
pub async fn keep(data: KeptData, mut environment: Environment) -> Result<u8, ShownError> {
    match data {
        KeptData::Cluster { replaced } => {
            environment
                .options
                .choices
                .overridden
                .push(RefusalId::MoreDataThanHere);
            match cancel_on_interrupt(Box::pin(Repair::open(environment, &replaced))).await? {
                Repair::Replace(mut replacement) => {
                    command::start(&mut *replacement, Mode::default()).await
                }
                Repair::Promote(mut promotion) => {
                    command::start(&mut *promotion, Mode::default()).await
                }
            }
        }
        KeptData::Member {
            source,
            salvage,
            overwrite,
            accept_data_loss,
        } => {
            let choices = Choices {
                source: Some(source),
                salvage,
                overwrite,
                accept_data_loss,
                ..Choices::default()
            };
            command::start(
                &mut cancel_on_interrupt(Box::pin(Recovery::open(environment, choices))).await?,
                Mode::default(),
            )
            .await
        }
    }
}
