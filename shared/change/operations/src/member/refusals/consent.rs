// SPDX-License-Identifier: Apache-2.0

//! Refusals that leave a decision to the operator, and the command for each answer.

use base::human::pluralize;
use base::shell::quote;
use diagnosis::view::Responder;
use engine::Options;
use member_manager::view::WalIdentity;
use model::ClusterId;
use planner::{Choice, Refusal, RefusalId};
use recovery::supersedes;

use crate::member::state::TargetState;
use crate::member_files::divergence::DivergedFileSummary;

/// Refuses if the member's files hold writes that the cluster may lack.
pub(super) fn check_unreplicated_writes(state: &TargetState) -> Option<Refusal> {
    let sentence = match state.unreplicated_writes {
        0 if state.may_be_forced_out => format!(
            "`--force-new-cluster` may have removed {}, and it is unknown whether the running cluster has all of its writes, because no log that was read records the removal",
            state.target.name
        ),
        0 => describe_data_cluster_may_lack(state)?,
        count => format!(
            "the log of {} has at least {} that the running cluster's log lacks, so a member was wiped, restored or started with `--force-new-cluster`",
            state.target.name,
            pluralize(count as u64, "write")
        ),
    };
    let identity = state.node.data.identity;
    let has_other_cluster_id =
        identity.is_some_and(|it| Some(it.cluster) != state.observation.cluster_id);
    let remedy = match state.may_be_forced_out {
        true => {
            "To compare the logs, name every node with `--ssh` or `--docker-host`. If you already did, choose which data to keep."
        }
        false if has_other_cluster_id && state.entry().is_none() => {
            "If it belongs to an unrelated cluster, change nothing, and leave its node out of the access flags. Otherwise choose which data to keep, because clients may have been told that those writes succeeded."
        }
        false => {
            "Choose which data to keep, because clients may have been told that the writes which only this member has succeeded."
        }
    };
    Some(Refusal::new(RefusalId::MoreDataThanHere, sentence, remedy))
}

fn describe_data_cluster_may_lack(state: &TargetState) -> Option<String> {
    let (files, name) = (state.file_summary.as_ref()?, &state.target.name);
    let identity = state.node.data.identity;
    let cluster_revision = state.view().revision()?;
    let is_same_cluster =
        identity.is_none_or(|it| Some(it.cluster) == state.observation.cluster_id);
    // A member restored from a later backup can have the cluster's ids, so only its database shows that it is
    // ahead. With equal ids, that database must therefore be sound.
    if let Some(member_revision) = files.revision
        && member_revision > cluster_revision
        && (files.is_database_sound || !is_same_cluster)
    {
        return Some(format!(
            "{name} has other data at revision {member_revision}, and the cluster is only at revision {cluster_revision}"
        ));
    }
    let WalIdentity { member, cluster } = identity?;
    if is_same_cluster {
        // The member may have run as a separate cluster despite the equal cluster id. If the member that
        // founded the cluster is wiped, it starts a new cluster with the same ids.
        let lists_only_itself = matches!(&files.members[..], [only] if only.id == member);
        // `is_alone_in_log` means that the WAL shows a cluster that never had a second member.
        let is_list_reliable = files.is_database_sound || files.is_alone_in_log;
        // After `--force-new-cluster`, the database can record only some of the removals.
        let mut removed = files.removed.iter();
        let has_removed_a_member = removed.any(|id| state.view().member(*id).is_some());
        let has_split_off = (lists_only_itself && is_list_reliable)
            || has_removed_a_member
            || state.view().responder(&state.target) == Responder::OtherCluster;
        if !has_split_off {
            return None;
        }
    } else if was_discarded_by_recovery(files, cluster_revision) {
        return None;
    }
    describe_separate_writes(state, files, cluster)
}

/// Whether a recovery has already discarded the data in `files`. A recovery raises the revision by a large
/// step, which `supersedes` detects. A member that ran alone or was restored may have gained data since.
fn was_discarded_by_recovery(files: &DivergedFileSummary, cluster_revision: i64) -> bool {
    let had_peers = files.members.len() > 1 && !files.is_alone_in_log;
    had_peers && !files.is_restored && supersedes(cluster_revision, files.revision.unwrap_or(0))
}

/// Describes what the member wrote in the separate `cluster`. `None` if the running cluster has all of it.
fn describe_separate_writes(
    state: &TargetState,
    files: &DivergedFileSummary,
    cluster: ClusterId,
) -> Option<String> {
    let name = &state.target.name;
    let reported_revision = state.live_revision();
    // An empty database is at revision 1. An unknown revision (`None`) also counts as empty here. A restored
    // database never counts as empty, because its WAL does not show what the database holds.
    let is_empty = reported_revision.max(files.revision) <= Some(1) && !files.is_restored;
    // `is_contained_in_cluster` covers only the files as they were read. The member may have written since.
    let cluster_has_its_data =
        is_empty || (files.is_contained_in_cluster && reported_revision <= files.revision);
    match files.writes {
        Some(0) if cluster_has_its_data => None,
        // Its files could not be read, but it reported that it has never stored a key.
        None if is_empty && files.has_answered_empty => None,
        Some(0) | None => Some(format!(
            "{name} has data of a separate cluster ({cluster}), and nothing shows that the running cluster has all of it"
        )),
        Some(count) if Some(cluster) != state.observation.cluster_id => Some(format!(
            "{name} has data of a separate cluster ({cluster}), which may be unrelated to this one; its log has {} in all, and it is unknown whether the running cluster lacks any",
            pluralize(count as u64, "write")
        )),
        Some(count) => Some(format!(
            "{name} ran apart from this cluster; its log has {} in all, and it is unknown whether the running cluster lacks any",
            pluralize(count as u64, "write")
        )),
    }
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
    let flags = format!(" --source {name}");
    let recover = state.view().recover_command_with(&flags);
    refusal.with_choices([
        Choice::new(
            format!("Keep the data of the running cluster, and set that of {name} aside."),
            [consent_command.into()],
        )
        .with_loss(format!("any writes that only {name} has")),
        Choice::new(
            format!("Put the data of {name} on every member, which restarts them all."),
            [recover],
        )
        .with_loss("any writes that only the running cluster has"),
    ])
}
