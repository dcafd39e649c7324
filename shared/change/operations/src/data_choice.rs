// SPDX-License-Identifier: Apache-2.0

//! Prepares the choice between several sets of data for `repair`.

use base::error::ShownError;
use engine::{Environment, Operation as _};
use planner::{Choice, Command, Refusal, RefusalId, Task};

use crate::member::refusals::data_choices;
use crate::recover::{Choices, Recovery};
use crate::replace::Repair;

/// Compares the data of `member` with the cluster's or, without one, that of all members. Returns the refusals of
/// the operation that this leads to, one of which has the choices. `flags` are those of a recovery. Changes nothing.
pub async fn prepare(
    environment: Environment,
    member: Option<&str>,
    flags: &Choices,
) -> Result<Vec<Refusal>, ShownError> {
    let Some(member) = member else {
        let mut for_recovery = environment.clone();
        for_recovery.options.aside_dir = None;
        let recovery = Box::pin(Recovery::open(for_recovery, flags.clone())).await?;
        let refusals = Box::pin(of_recovery(recovery, flags)).await?;
        return match refusals
            .iter()
            .flat_map(|refusal| &refusal.commands)
            .find_map(Command::operation)
        {
            Some(Task::Replace { member, .. }) => {
                Box::pin(prepare(environment, Some(member), flags)).await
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
    if let Some(containment) = state.old_data.containment().filter(|it| {
        !it.needs_consent()
            && refusals.iter().all(|it| it.id != RefusalId::NotTheMember)
            && state
                .old_data
                .ledger(member)
                .needing_consent()
                .next()
                .is_none()
    }) {
        let sentence = containment.describe(&state.target.name, "the running cluster");
        let remedy = format!("Choose which data to keep. The comparison shows that {sentence}.");
        refusals.push(
            Refusal::new(RefusalId::MoreDataThanHere, sentence, remedy).with_choices(data_choices(
                state,
                &replacement.context.options,
                "node",
                &[],
            )),
        );
    }
    Ok(refusals)
}

/// Why a recovery with these flags would be refused. Changes nothing.
pub async fn recovery_refusals(
    mut environment: Environment,
    flags: Choices,
) -> Result<Vec<Refusal>, ShownError> {
    environment.options.aside_dir = None;
    let recovery = Box::pin(Recovery::open(environment, flags)).await?;
    Ok(recovery.summary().refusals)
}

/// Why `repair` does not run this recovery by itself. Where only a loss is in the way, each recovery that would be
/// accepted is a choice. `flags` are those with which it was opened.
pub(crate) async fn of_recovery(
    mut recovery: Recovery,
    flags: &Choices,
) -> Result<Vec<Refusal>, ShownError> {
    let refusals = recovery.summary().refusals;
    let remedy = recovery.missing_data_note().unwrap_or(
        "Decide whether to recover the cluster. The members' files are set aside, not deleted.",
    );
    let refusal = match (&refusals[..], recovery.reason_to_ask()) {
        (_, Some(reason)) if refusals.iter().all(|it| it.overridden) => {
            let refusal = Refusal::new(RefusalId::RecoveryNeedsConsent, reason, remedy);
            return Ok(vec![refusal.with_choices(recovery.to_choice())]);
        }
        ([only], _)
            if only.choices.is_empty()
                && matches!(only.id, RefusalId::NoSource | RefusalId::NewerDataExists) =>
        {
            only
        }
        _ => return Ok(refusals),
    };
    // A salvage keeps more than the sound files do, so it is tried first.
    let mut choices = Vec::new();
    let trials: &[bool] = if recovery.may_be_salvaged() {
        &[true, false]
    } else {
        &[false]
    };
    for &salvage in trials {
        match recovery
            .try_flags(Choices {
                salvage,
                ..flags.clone()
            })
            .await
        {
            Ok(alternative) => {
                choices.push(alternative.choice);
                break;
            }
            Err(other) if other.iter().any(|it| !it.choices.is_empty()) => return Ok(other),
            Err(_) => {}
        }
    }
    if choices.is_empty() {
        return Ok(refusals);
    }
    if let Some(restore) = refusal
        .commands
        .iter()
        .find(|it| it.contains(" --snapshot "))
    {
        choices.push(Choice::new(crate::recover::RESTORE_BEST, [restore.clone()]));
    }
    Ok(vec![
        Refusal::new(refusal.id, &refusal.sentence, remedy).with_choices(choices),
    ])
}
