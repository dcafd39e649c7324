// SPDX-License-Identifier: Apache-2.0

//! Keeps a start without a quorum from erasing the last writes in a member's log. With a quorum, the comparison with
//! the running cluster finds them.

use base::shell::quote;
use cluster::access::read_storage;
use cluster::data::StoredData;
use diagnosis::view::{ClusterView, MemberView};
use engine::{Context, Failure, refuse};
use etcd_files::contents::{Depth, Location};
use planner::{Choice, Command, KeptData, Refusal, RefusalId, Task};

use super::operation::is_running;
use crate::member_files::comparison::discard_hazard;
use crate::nodes::{self, ReachedNode};

/// Refuses if another voter's log would overrule writes that only `member` has.
pub(super) async fn check(
    context: &Context,
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    node: &ReachedNode,
) -> Result<(), Failure> {
    let own_term = observed_term(member);
    let mut newer = Vec::new();
    for peer in view.voters().filter(|it| it.id() != member.id()) {
        if observed_term(peer).is_some_and(|term| Some(term) <= own_term) {
            continue;
        }
        if let Some(files) = nodes::files_of(context, view, peer, /* may_use_pod */ false).await
            && stored_term(&files).await > own_term
        {
            newer.push((peer, files));
        }
    }
    let name = member.cli_name();
    let Some((source, newer_files)) = newer.first() else {
        return Ok(());
    };
    let Some(own_files) = node.manager.stored_data(&name).await? else {
        return Ok(());
    };
    let outline = own_files.outline(Depth::Recent).await?;
    let Some(why) = discard_hazard(&newer_files.overlap(&outline).await?.discarded_keys) else {
        return Ok(());
    };

    let stopped = newer.iter().filter(|(peer, _)| !is_running(view, peer));
    let members = Vec::from_iter(stopped.map(|(peer, _)| peer.cli_name()));
    let sentence = format!("{name} must not be started: {why}");
    let access = &context.options.access_flags;
    let refusal = |remedy: &str| Refusal::new(RefusalId::StartUnsafe, &sentence, remedy);
    if newer.len() >= view.quorum.quorum && !members.is_empty() {
        let remedy =
            "Start the other members first. It can then be replaced, which keeps its old data.";
        let start = Command::run(Task::Restart { members }, access);
        return refuse(refusal(remedy).with_commands([start]));
    }
    let source = source.cli_name();
    let flags = format!(" --source {} --accept-data-loss", quote(&source));
    let label = format!("Put the data of {source} on every member.");
    let data = KeptData::Member {
        source,
        salvage: false,
        overwrite: false,
        accept_data_loss: true,
    };
    let recover = Command::keep(data, access, view.recover_command_with(&flags).into());
    let choice = Choice::new(label, [recover]).with_loss(format!("the last writes of {name}"));
    let remedy = "Recover the cluster instead, which keeps the old data of every member.";
    refuse(refusal(remedy).with_choices([choice]))
}

/// The term of the member's last entry, if the observation has read it.
fn observed_term(member: &MemberView<'_>) -> Option<u64> {
    let host = member.observed.process.as_ref()?.host.as_ref()?;
    Some(host.storage.as_ref()?.raft.as_ref()?.entry_term)
}

/// Reads only the end of the log.
async fn stored_term(files: &StoredData) -> Option<u64> {
    let Location::Member { snap_dir, wal_dir } = &files.location else {
        return None;
    };
    let data_dir = snap_dir.parent()?.parent()?.to_string_lossy().into_owned();
    let wal_dir = wal_dir.to_string_lossy().into_owned();
    let storage = read_storage(files.machine.as_deref()?, data_dir, Some(wal_dir)).await;
    Some(storage.raft?.entry_term)
}
