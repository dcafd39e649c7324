// SPDX-License-Identifier: Apache-2.0

//! Refusals that leave a decision to the operator, and the command for each answer.

use base::shell::quote;
use engine::Options;

use planner::{Choice, Command, KeptData, Refusal, RefusalId};

use crate::member::state::TargetState;
use crate::member_files::losses::with_differences;

/// Refuses if the member's files hold writes that the cluster lacks or may lack.
pub(super) fn check_old_data(state: &TargetState) -> Option<Refusal> {
    let containment = state
        .old_data
        .containment()
        .filter(|result| result.needs_consent())?;
    let has_other_id = state
        .node
        .data
        .identity
        .is_some_and(|stored| Some(stored.cluster) != state.observation.cluster_id);
    let remedy = if has_other_id && state.entry().is_none() {
        "If it belongs to an unrelated cluster, change nothing, and leave its node out of the access flags. Otherwise choose which data to keep, because clients may have been told that those writes succeeded."
    } else {
        "Choose which data to keep, because clients may have been told that the writes on both sides succeeded."
    };
    Some(Refusal::new(
        RefusalId::MoreDataThanHere,
        containment.describe(&state.target.name, "the running cluster"),
        remedy,
    ))
}

/// If a flag can override `refusal`, adds a command for each choice. `verb` is the subcommand to repeat.
pub(super) fn with_choices(
    refusal: Refusal,
    state: &TargetState,
    options: &Options,
    verb: &str,
) -> Refusal {
    let needs_consent = refusal.id.asks_for_consent() && !options.overrides(refusal.id);
    let Some(flag) = refusal.id.override_flag().filter(|_| needs_consent) else {
        return refusal;
    };
    let name = quote(&state.target.name);
    let consent_command = options.command_with_flags(&format!("{verb} {name} {flag}"));
    // The new member would be the second voter, so the cluster would have no quorum until that member starts.
    if refusal.id == RefusalId::VoterBesideOne {
        let remedy = format!(
            "{} Or add a learner now, although etcd may not store its promotion:",
            refusal.remedy
        );
        return Refusal { remedy, ..refusal }.with_commands([consent_command]);
    }
    // A systemd service may manage the container. The only choice is to continue anyway.
    if refusal.id == RefusalId::HeldByAService {
        return refusal.with_commands([consent_command]);
    }
    // The remaining refusal is about data that the cluster lacks. If that data seems to be another member's,
    // `consent_command` would be refused as `NotTheMember`, so offer only a recovery.
    let mismatch = super::target::check(state, &state.candidate(options));
    if mismatch.is_some_and(|other| other.id == RefusalId::NotTheMember) {
        let remedy = "Clients may have been told that those writes succeeded. Before you rename that data, check whether a recovery can keep it:".to_owned();
        let flags = format!(" --dry-run --source {name}");
        let command = state.view().recover_command_with(&flags);
        return Refusal { remedy, ..refusal }.with_commands([command]);
    }
    refusal.with_choices(data_choices(state, options, verb))
}

/// The choice between the cluster's data and the member's. `verb` is the subcommand that keeps the cluster's.
pub(crate) fn data_choices(state: &TargetState, options: &Options, verb: &str) -> [Choice; 2] {
    let (member, name) = (&state.target.name, quote(&state.target.name));
    let line = options.command_with_flags(&format!("{verb} {name} --even-if-more-data"));
    let replace = match verb {
        "node" => Command::keep(
            KeptData::Cluster {
                replaced: member.clone(),
                accept_data_loss: state
                    .old_data
                    .containment()
                    .is_some_and(|it| it.needs_consent()),
            },
            &options.access_flags,
            line,
        ),
        _ => line.into(),
    };
    let salvage = state.old_data.needs_salvage();
    let flags = format!(
        " --source {name}{} --overwrite",
        if salvage { " --salvage" } else { "" }
    );
    let data = KeptData::Member {
        source: member.clone(),
        salvage,
        overwrite: true,
        accept_data_loss: true,
    };
    let recover = Command::keep(
        data,
        &options.access_flags,
        state.view().recover_command_with(&flags).into(),
    );
    let replace = Choice::new(
        format!("Keep the data of the running cluster, and set that of {name} aside."),
        [replace],
    );
    let recover = Choice::new(
        match salvage {
            true => format!(
                "Salvage the damaged database of {name}, and put that data on every member, which restarts them all."
            ),
            false => format!("Put the data of {name} on every member, which restarts them all."),
        },
        [recover],
    );
    let difference = &state.old_data.difference;
    [
        with_differences(
            replace.with_loss(format!("any writes that only {name} has")),
            difference.as_slice(),
        ),
        with_differences(
            recover.with_loss("any writes that only the other members have"),
            &state.old_data.recovery_differences,
        ),
    ]
}
