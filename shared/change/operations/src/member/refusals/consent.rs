// SPDX-License-Identifier: Apache-2.0

//! Refusals that leave a decision to the operator, and the command for each answer.

use base::shell::quote;
use engine::Options;
use recovery::containment::Containment;
use recovery::gate::{Entry, Files, Reading};

use planner::{Choice, Command, KeptData, Refusal, RefusalId};

use crate::member::state::TargetState;
use crate::member_files::comparison::DataComparison;
use crate::member_files::losses::with_differences;

/// Refuses if the member's files hold writes that the cluster lacks or may lack.
pub(super) fn check_old_data(state: &TargetState) -> Option<Refusal> {
    let ledger = state.old_data.ledger(&state.target.name);
    let sentences = Vec::from_iter(
        ledger
            .needing_consent()
            .map(|it| it.describe("the running cluster")),
    );
    if sentences.is_empty() {
        return None;
    }
    let has_other_id = state
        .node
        .data
        .identity
        .is_some_and(|stored| Some(stored.cluster) != state.observation.cluster_id);
    let is_unread = |it: &Entry| {
        it.item.files != Files::Current && matches!(it.item.reading, Reading::Unreadable { .. })
    };
    let remedy = if ledger.needing_consent().all(is_unread) {
        "Move those files out of the member's directory, or agree to set them aside with it."
    } else if has_other_id && state.entry().is_none() {
        "If it belongs to an unrelated cluster, change nothing, and leave its node out of the access flags. Otherwise choose which data to keep, because clients may have been told that those writes succeeded."
    } else {
        "Choose which data to keep, because clients may have been told that the writes on both sides succeeded."
    };
    Some(Refusal::new(
        RefusalId::MoreDataThanHere,
        sentences.join("; "),
        remedy,
    ))
}

/// Adds a command for each answer to the refusals that ask for consent. `verb` is the subcommand to repeat.
pub(super) fn with_choices(
    mut refusals: Vec<Refusal>,
    state: &TargetState,
    options: &Options,
    verb: &str,
) -> Vec<Refusal> {
    let name = quote(&state.target.name);
    for refusal in refusals.iter_mut().filter(|it| !options.overrides(it.id)) {
        match refusal.id {
            // The new member would be the second voter, so the cluster would have no quorum until that member starts.
            RefusalId::VoterBesideOne => {
                refusal.remedy +=
                    " Or add a learner now, although etcd may not store its promotion:"
            }
            // A systemd service may manage the container. The only choice is to continue anyway.
            RefusalId::HeldByAService => {}
            _ => continue,
        }
        let flag = refusal.id.override_flag().unwrap_or_default();
        *refusal = refusal
            .clone()
            .with_commands([options.command_with_flags(&format!("{verb} {name} {flag}"))]);
    }

    // One choice answers all refusals about the member's data, so only the last of them has it.
    let is_about_data =
        |it: &&mut Refusal| matches!(it.id, RefusalId::NotTheMember | RefusalId::MoreDataThanHere);
    let about_data = Vec::from_iter(refusals.iter_mut().filter(is_about_data));
    let overrides = Vec::from_iter(about_data.iter().map(|it| it.id));
    if about_data.iter().any(|it| it.override_flag.is_none()) {
        return refusals;
    }
    let mut choices = data_choices(state, options, verb, &overrides);
    for refusal in about_data
        .into_iter()
        .rev()
        .filter(|it| !options.overrides(it.id))
    {
        if !choices.is_empty() || refusal.id == RefusalId::NotTheMember {
            *refusal = refusal.clone().with_choices(std::mem::take(&mut choices));
        }
    }
    refusals
}

/// The choice between the cluster's data and the member's. `verb` is the subcommand that keeps the cluster's, which
/// needs `overrides`.
pub(crate) fn data_choices(
    state: &TargetState,
    options: &Options,
    verb: &str,
    overrides: &[RefusalId],
) -> Vec<Choice> {
    let (member, name) = (&state.target.name, quote(&state.target.name));
    let flags = String::from_iter(
        overrides
            .iter()
            .filter_map(|id| Some(format!(" {}", id.override_flag()?))),
    );
    let line = options.command_with_flags(&format!("{verb} {name}{flags}"));
    let replace = match verb {
        "node" => Command::keep(
            KeptData::Cluster {
                replaced: member.clone(),
                overrides: overrides.to_vec(),
                own_writes: match state.old_data.containment() {
                    Some(Containment::OwnWrites { at_least }) => *at_least,
                    _ => 0,
                },
            },
            &options.access_flags,
            line,
        ),
        _ => line.into(),
    };
    let replace = Choice::new(
        format!("Keep the data of the running cluster, and set that of {name} aside."),
        [replace],
    );
    let old = &state.old_data;
    let mut choices = vec![with_differences(
        replace.with_loss(format!("any writes that only {name} has")),
        &old.differences(),
    )];
    // The cluster has since changed or deleted whatever differs, so no write is lost.
    if old.containment() == Some(&Containment::Contained)
        && old.ledger(member).needing_consent().next().is_none()
    {
        choices[0].lost_objects = Some(0);
    }
    // A recovery refuses data that was made for other machines, and a log alone.
    if overrides.contains(&RefusalId::NotTheMember) {
        return choices;
    }
    let is_only_about_others = old
        .ledger(member)
        .needing_consent()
        .next()
        .is_some_and(|it| it.item.files != Files::Current);
    if !is_only_about_others
        && !old
            .comparison
            .as_ref()
            .is_some_and(DataComparison::lacks_base)
    {
        choices.push(with_differences(
            recovery_choice(state, options, member, old.needs_salvage()),
            &old.recovery_differences,
        ));
    }
    for other in &old.others {
        if let (Some(comparison), Some(difference)) = (&other.comparison, &other.difference)
            && !comparison.lacks_base()
            && !old
                .difference
                .as_ref()
                .is_some_and(|it| it.has_keys_of(difference) && it.a.limits.is_empty())
        {
            let choice = recovery_choice(
                state,
                options,
                &other.item.name(),
                comparison.needs_salvage(),
            );
            choices.push(with_differences(choice, &[difference.clone().reversed()]));
        }
    }
    choices
}

fn recovery_choice(state: &TargetState, options: &Options, source: &str, salvage: bool) -> Choice {
    let name = quote(source);
    let (label, flag) = if salvage {
        (
            format!(
                "Salvage the damaged database of {name}, and put that data on every member, which restarts them all."
            ),
            " --salvage",
        )
    } else {
        (
            format!(
                "Put the data of {name} on every member, which restarts them all and undoes all writes until then."
            ),
            "",
        )
    };
    let data = KeptData::Member {
        source: source.to_owned(),
        salvage,
        overwrite: true,
        accept_data_loss: true,
    };
    let line = state
        .view()
        .recover_command_with(&format!(" --source {name}{flag} --overwrite"));
    Choice::new(
        label,
        [Command::keep(data, &options.access_flags, line.into())],
    )
    .with_loss("any writes that only the other members have")
}
