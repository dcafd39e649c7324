// SPDX-License-Identifier: Apache-2.0

//! Checks that the etcd process on the node is the *target*, the member to replace or remove. Other etcd
//! clusters can run on the same nodes.

use diagnosis::blockers::Candidate;
use diagnosis::view::{ClusterView, InitialPeers, bootstrap_ids};
use etcd_api::Endpoint;
use planner::{Refusal, RefusalId};

use crate::member::state::{TargetProcess, TargetState};

/// Refuses if the node has no etcd, or one that cannot be identified as the member to change.
pub(super) fn check(state: &TargetState, candidate: &Candidate<'_>) -> Option<Refusal> {
    let (node, target) = (&state.node, &state.target);
    if state.process_state() == TargetProcess::Absent {
        // Suggest a removal only for an unhealthy member. A healthy one must be running on another node.
        let member = candidate.member().filter(|m| !m.health.is_healthy());
        let removal = member.and_then(|m| candidate.remove_command(m.listed()?.id));
        let sentence = format!(
            "the node of {} has no etcd {}",
            target.name, node.wording.process
        );
        let remedy = format!(
            "If it is permanently gone, remove the member and join the node again ({}).",
            node.wording.rejoin_advice
        );
        return Some(
            Refusal::new(RefusalId::ProcessAbsent, sentence, remedy).with_commands(removal),
        );
    }
    if target.name.is_empty() || target.peer_urls.is_empty() {
        let sentence = format!(
            "{} must have both `--name` and `--initial-advertise-peer-urls`",
            node.place
        );
        let remedy = "Set them in its flags, environment or configuration file.";
        return Some(Refusal::new(RefusalId::UnknownSettings, sentence, remedy));
    }
    let sentence = |why: String| {
        format!(
            "{} is not member {} of this cluster: {why}",
            node.place, target.name
        )
    };
    let (why, remedy) = if let Some(why) = evidence_of_other_cluster(state, &candidate.view) {
        (
            why,
            "If it belongs to another cluster on the same nodes, select that cluster with \
             `--endpoints`. If it belonged to this one, add a current member to its \
             `--initial-cluster`.",
        )
    } else if let Some(why) = evidence_of_other_member(state, candidate) {
        (
            why,
            "Check that you named the right node, and that nobody changed its etcd configuration or its data directory.",
        )
    } else {
        let why = evidence_of_other_data(state, candidate)?;
        if has_settings_of_member(state, &candidate.view) {
            return Some(Refusal::other_cluster_data(sentence(why)));
        }
        (
            why,
            "Check that you named the right node. If it belonged to this cluster, add a current member to its `--initial-cluster`.",
        )
    };
    Some(Refusal::new(RefusalId::NotTheMember, sentence(why), remedy))
}

/// Whether the cluster lists the process's peer URL, or the process's settings list the cluster's members.
fn has_settings_of_member(state: &TargetState, view: &ClusterView<'_>) -> bool {
    view.listed()
        .any(|(entry, _)| state.target.has_any_peer_url(&entry.peer_urls))
        || view.initial_peers(&state.node.settings) == InitialPeers::SomeAreMembers
}

/// Whether the operation being resumed holds the node's lock file, and so passed these checks.
fn was_checked_by_this_run(state: &TargetState) -> bool {
    let lock = state.node.lock.as_ref().zip(state.unfinished_run.as_ref());
    lock.is_some_and(|(lock, earlier)| lock.run == earlier.run)
}

/// Describes why the process seems to belong to another cluster. Returns `None` if its peer URL or cluster id
/// matches this cluster. Otherwise it compares the peers in `--initial-cluster` with the member list or, if
/// there are none, compares the cluster token and the peer port with those of the members.
fn evidence_of_other_cluster(state: &TargetState, view: &ClusterView<'_>) -> Option<String> {
    let (node, cluster) = (&state.node, state.observation.cluster_id?);
    let listed_urls = Vec::from_iter(view.listed().flat_map(|(e, _)| e.peer_urls.clone()));
    if was_checked_by_this_run(state)
        || state.target.has_any_peer_url(&listed_urls)
        || node.data.identity.is_some_and(|id| id.cluster == cluster)
    {
        return None;
    }
    match view.initial_peers(&node.settings) {
        InitialPeers::SomeAreMembers => return None,
        InitialPeers::NoneAreMembers(url) => {
            return Some(format!(
                "its `--initial-cluster` names {url}, which is not listed"
            ));
        }
        // A founding member names only itself, so compare its cluster token and peer port instead.
        InitialPeers::NoPeers => {}
    }
    let token = node.settings.get("initial-cluster-token");
    let token = token.unwrap_or(/* etcd's default */ "etcd-cluster");
    let processes = view.listed().flat_map(|(_, m)| &m.observed.process);
    let tokens = Vec::from_iter(processes.filter_map(|p| Some(bootstrap_ids(&p.config)?.token)));
    if !tokens.is_empty() && tokens.iter().all(|other| other != token) {
        return Some("its `--initial-cluster-token` differs from the other members'".to_owned());
    }
    let port = |url: &String| Some(Endpoint::parse(url, /* default_tls */ true).ok()?.port);
    let mut target_urls = state.target.peer_urls.iter();
    let unmatched_url =
        target_urls.find(|url| listed_urls.iter().all(|other| port(other) != port(url)))?;
    Some(format!("no member uses the peer port of {unmatched_url}"))
}

/// Describes why the process or its data seems to belong to a member other than the target.
fn evidence_of_other_member(state: &TargetState, candidate: &Candidate<'_>) -> Option<String> {
    let urls = state.node.settings.urls("initial-advertise-peer-urls");
    if !urls.is_empty() && !state.target.has_any_peer_url(&urls) {
        return Some(format!("it now advertises {}", urls.join(",")));
    }
    let identity = state.node.data.identity?;
    if identity.cluster != state.observation.cluster_id? {
        return None;
    }
    let other = candidate
        .remaining_members()
        .chain(candidate.also_removed())
        .find(|m| m.id() == identity.member)?;
    // If that member works elsewhere, this is a copy of its directory.
    let is_copy = candidate
        .member()
        .is_some_and(|member| other.works_apart_from(member));
    (!is_copy && !was_checked_by_this_run(state))
        .then(|| format!("its data belongs to member {}", other.label()))
}

/// Describes why the data seems to have been made for other machines.
fn evidence_of_other_data(state: &TargetState, candidate: &Candidate<'_>) -> Option<String> {
    let identity = state.node.data.identity?;
    if identity.cluster == state.observation.cluster_id? {
        return None;
    }
    // The data has another cluster id, which a restore or a mistaken start can cause. It still
    // counts as the target's if its member list names this cluster's nodes.
    let live_member = state
        .target_observation()
        .filter(|m| m.header().is_some_and(|h| h.cluster_id == identity.cluster));
    let live_list = live_member.and_then(|m| m.member_list.value());
    let facts = state
        .old_data
        .comparison
        .as_ref()
        .and_then(|it| it.facts.as_ref());
    let stored_list = facts.map(crate::member_files::comparison::stored_members);
    let list = live_list.or(stored_list.as_ref());
    if was_checked_by_this_run(state)
        || list.is_some_and(|list| candidate.view.is_list_of_these_nodes(list, &state.target))
    {
        return None;
    }
    // Damaged files may name no member at all. The comparison of the data then asks for consent.
    let needs_consent = state
        .old_data
        .containment()
        .is_some_and(|it| it.needs_consent());
    if list.is_some_and(Vec::is_empty)
        && needs_consent
        && has_settings_of_member(state, &candidate.view)
    {
        return None;
    }
    // The data is also the target's if this node bootstrapped that cluster, and no other member is in it.
    let is_self_bootstrapped = state.node.bootstrap_cluster_id() == Some(identity.cluster);
    let mut headers = state.observation.members.iter().filter_map(|m| m.header());
    let is_id_shared =
        headers.any(|h| h.cluster_id == identity.cluster && h.member_id != identity.member);
    (!is_self_bootstrapped || is_id_shared)
        .then(|| format!("its data belongs to cluster {}", identity.cluster))
}
