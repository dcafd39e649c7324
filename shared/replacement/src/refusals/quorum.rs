// SPDX-License-Identifier: Apache-2.0

//! Quorum lost, or that would be lost.

use base::human::counted;
use diagnosis::model::{ListSource, RefusalId};
use diagnosis::rules::{
    Voter, followed_leader, quorum_size, would_add_be_accepted, would_remove_be_accepted,
};

use super::{Check, Refusal};
use crate::options::Options;
use crate::state::{Peer, ReplacementState, learners_are_safe};

pub(super) const CHECKS: &[Check] = &[
    quorum_lost,
    list_not_current,
    single_member,
    would_be_lost,
    voter_beside_one,
    change_refused,
];

fn quorum_lost(state: &ReplacementState, options: &Options) -> Option<Refusal> {
    let peers = state.peers();
    let proven = peers
        .iter()
        .any(|peer| !peer.listed.is_learner && peer.health.is_healthy());
    if proven {
        return None;
    }
    let (voters, quorum) = state.voters_and_quorum();
    let sentence = match voters {
        0 => "no member list could be read: it is not known whether the cluster has a quorum"
            .to_owned(),
        1 => "quorum is lost: the only voter does not answer a linearizable read".to_owned(),
        _ => format!(
            "quorum is lost: none of {voters} voters answers a linearizable read, {quorum} are needed"
        ),
    };
    if followed_leader(&state.observation).is_some() {
        return Some(
            Refusal::new(RefusalId::QuorumLost,
                format!(
                    "none of {voters} voters confirms a read in time, though a majority follows one leader: the cluster is too slow to be changed now"
                ),
                "look at the disks, the CPU and the load of the members, the leader's first, and restart none of them",
            )
            .with([options.health_command()]),
        );
    }
    let mut ranked: Vec<&Peer<'_>> = peers
        .iter()
        .filter(|peer| peer.seen.status.value().is_some())
        .collect();
    ranked.sort_by_key(|peer| {
        std::cmp::Reverse(peer.seen.status.value().map(|status| status.raft_index))
    });
    let down = state.to_bring_back();
    let down = down
        .iter()
        .map(|peer| format!("\"{}\"", peer.listed.label()));
    let down: Vec<String> = down.collect();
    let back = match down.as_slice() {
        [] => "a stopped member".to_owned(),
        some => some.join(" or "),
    };
    let mut remedy =
        format!("bring {back} back first: quorum returns by itself when enough of them run");
    if let Some(entry) = state.entry()
        && state.entry_is_ours()
        && !entry.is_started()
        && !entry.is_learner
    {
        remedy = format!(
            "the member that this replacement added ({}) has a vote and was never started: with it the quorum may be back. On its node take the old {} out of the way, and run `rescue-after.sh` of the run's journal there. Else {remedy}",
            entry.id, state.node.words.process
        );
    }
    let mut steps = Vec::new();
    if let Some((best, status)) = ranked
        .first()
        .and_then(|best| Some((best, best.seen.status.value()?)))
    {
        remedy.push_str(&format!(
            "; only where that is impossible, start over from \"{}\", which has the highest raft \
             index ({}), step by step",
            best.listed.label(),
            status.raft_index
        ));
        steps = start_over(state, best);
    }
    Some(Refusal {
        steps,
        ..Refusal::new(RefusalId::QuorumLost, sentence, remedy).with([options.health_command()])
    })
}

/// A member that has `--force-new-cluster` makes itself a cluster of one at every start, and whoever
/// was added in between is out for good (etcd's op-guide/recovery.md; seen with 3.4 and 3.5): the flag
/// has to be gone before anything is added.
fn start_over(state: &ReplacementState, best: &Peer<'_>) -> Vec<String> {
    let label = best.listed.label();
    let file = format!("etcd-{}.db", best.listed.id);
    let save = state
        .commands()
        .snapshot(Some(best.listed.id), file.as_ref());
    vec![
        format!(
            "save its data: `{}`, and a copy of its data folder once it is stopped",
            save.join("`, `")
        ),
        "stop every other member, and keep each from starting by itself".to_owned(),
        format!("start \"{label}\" alone with `--force-new-cluster`"),
        format!(
            "when it answers, start \"{label}\" again without `--force-new-cluster`, and see that the flag is out of its manifest, unit or container"
        ),
        "only then add the others as new members, one at a time, each with an empty data folder and `--initial-cluster-state=existing`".to_owned(),
    ]
}

fn list_not_current(state: &ReplacementState, options: &Options) -> Option<Refusal> {
    match &state.observation.list_source {
        ListSource::Linearizable { .. } => None,
        _ => Some(
            Refusal::new(RefusalId::ListNotCurrent,
                "the member list is not known to be current: no member answered it after a linearizable read",
                "see which members answer, and make sure that this machine reaches them",
            )
            .with([options.health_command()]),
        ),
    }
}

fn single_member(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    let others = state
        .others()
        .iter()
        .filter(|peer| !peer.listed.is_learner)
        .count();
    (others == 0 && !state.peers().is_empty()).then(|| {
        Refusal::new(RefusalId::SingleMember,
            "the target is the only voter: removing it would remove the cluster",
            "restore from a snapshot instead (`etcdutl snapshot restore`), or repair the member in place",
        )
    })
}

fn would_be_lost(state: &ReplacementState, options: &Options) -> Option<Refusal> {
    let others = state.others();
    let voters: Vec<_> = others.iter().filter(|p| !p.listed.is_learner).collect();
    if voters.is_empty() {
        return None;
    }
    let healthy = voters.iter().filter(|p| p.health.is_healthy()).count();
    let needed = quorum_size(voters.len());
    if healthy >= needed {
        return stands_still(state, voters.len(), healthy);
    }
    Some(
        Refusal::new(RefusalId::QuorumWouldBeLost,
            format!(
                "without the target the cluster has {}, {needed} must be healthy and {healthy} are: {}",
                counted(voters.len() as u64, "voter"),
                unhealthy(&voters)
            ),
            "bring the other member back first",
        )
        .with([options.health_command()]),
    )
}

/// The target is stopped while it is still listed: until its removal the others have to be a quorum of all.
fn stands_still(state: &ReplacementState, others: usize, healthy: usize) -> Option<Refusal> {
    let entry = state.entry().filter(|entry| !entry.is_learner)?;
    let needed = quorum_size(others + 1);
    let goes = state.id_to_remove() == Some(entry.id);
    (goes && healthy < needed).then(|| {
        Refusal::new(RefusalId::QuorumWouldBeLost,
            format!(
                "the cluster has {} voters and stands still while \"{}\" is stopped: {needed} of them are needed, and {healthy} would be left",
                others + 1,
                state.target.name
            ),
            "add another member first, and see it healthy",
        )
    })
}

fn voter_beside_one(state: &ReplacementState, options: &Options) -> Option<Refusal> {
    let adds = state.id_to_remove().is_some() || state.entry().is_none();
    let version = state.cluster_version()?;
    let is_safe = learners_are_safe(version);
    if !adds || !state.has_one_other_voter() || (is_safe && !options.no_learner) {
        return None;
    }
    let remedy = if is_safe {
        "leave out `--no-learner`: a learner is added then, and promoted when it is in sync"
    } else {
        "upgrade the member that is left to 3.5.26 or later first, where learners are safe"
    };
    Some(Refusal::new(
        RefusalId::VoterBesideOne,
        format!(
            "one voter (etcd {version}) is left beside the target, and a second one would halt the cluster until it has started"
        ),
        remedy,
    ))
}

/// "etcd-n2 is unhealthy (reason)", for each that is not healthy.
pub(super) fn unhealthy(peers: &[&Peer<'_>]) -> String {
    let words: Vec<_> = peers
        .iter()
        .filter(|peer| !peer.health.is_healthy())
        .map(|peer| {
            let state = if peer.health.is_unknown() {
                "is unknown"
            } else {
                "is unhealthy"
            };
            format!(
                "\"{}\" {state} ({})",
                peer.listed.label(),
                peer.health.reason().unwrap_or_default()
            )
        })
        .collect();
    words.join(", ")
}

fn change_refused(state: &ReplacementState, options: &Options) -> Option<Refusal> {
    let version = state.cluster_version()?;
    let entry = state.entry();
    let voters: Vec<Voter> = state
        .peers()
        .iter()
        .filter(|peer| !peer.listed.is_learner)
        .map(|peer| Voter {
            id: peer.listed.id,
            started: peer.listed.is_started(),
            connected: peer.health.is_healthy(),
        })
        .collect();
    let removed = state.id_to_remove();
    if let Some(id) = removed.filter(|_| entry.is_some_and(|entry| !entry.is_learner))
        && let Err(refusal) = would_remove_be_accepted(&voters, id)
    {
        return Some(Refusal::new(
            RefusalId::ChangeWouldBeRefused,
            format!("the removal of the target would not be accepted: {refusal}"),
            "bring the other member back first",
        ));
    }
    let adds = removed.is_some() || entry.is_none();
    if !adds {
        return None;
    }
    let left: Vec<Voter> = voters
        .into_iter()
        .filter(|voter| Some(voter.id) != removed)
        .collect();
    let refusal = would_add_be_accepted(version, &left, state.adds_learner(options)).err()?;
    let others = state.others();
    let others = others.iter().filter(|peer| !peer.listed.is_learner);
    let missing: Vec<&Peer<'_>> = others.filter(|peer| !peer.health.is_healthy()).collect();
    let names = missing
        .iter()
        .map(|peer| format!("\"{}\"", peer.listed.label()));
    let names: Vec<_> = names.collect();
    // One that merely cannot be reached from here may live.
    let dead = missing.iter().filter(|peer| !peer.health.is_unknown());
    Some(
        Refusal::new(RefusalId::ChangeWouldBeRefused,
            format!(
                "after the removal the add would not be accepted by etcd {version}: {refusal}; besides the target not healthy: {}",
                names.join(", ")
            ),
            "bring the other member back, or remove it first where it is gone for good (this version wants every listed voter connected before an add)",
        )
        .with(dead.filter_map(|peer| state.removal(peer.listed.id))),
    )
}
