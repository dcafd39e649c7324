// SPDX-License-Identifier: Apache-2.0

//! Prepares the choice between several sets of data for `repair`.

use base::error::ShownError;
use engine::{Environment, Operation as _};
use planner::{Command, Operation, Refusal, RefusalId};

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
    if let Some(containment) = state
        .old_data
        .containment()
        .filter(|it| !it.needs_consent())
    {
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
