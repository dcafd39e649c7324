// SPDX-License-Identifier: Apache-2.0

//! The target itself.

use base::shell::quote;
use diagnosis::model::{ProbeErrorKind, RefusalId};

use super::another_cluster;
use super::{Check, Refusal};
use crate::node_view::RuntimeState;
use crate::options::Options;
use crate::state::{EntryState, ProcessState, ReplacementState};
use crate::target::urls;
use crate::which_cluster::{header_of, lives};

pub(super) const CHECKS: &[Check] = &[
    healthy,
    absent,
    paused,
    not_the_member,
    more_data,
    unknown_settings,
];

fn healthy(state: &ReplacementState, options: &Options) -> Option<Refusal> {
    if state.entry_state() != EntryState::ListedStarted || state.entry_is_ours() {
        return None;
    }
    let id = state.entry()?.id;
    // Whom the others follow lives, though nothing of it is heard here: a firewall stands between.
    let is_silent = state.process_state() == ProcessState::RunningSilent;
    let leads_unheard = is_silent && state.leader() == Some(id);
    let is_cut_off = is_silent && is_out_of_reach(state);
    if state.process_state() != ProcessState::RunningAsMember
        && !state.target_health().is_some_and(|h| h.is_healthy())
        && !leads_unheard
        && !is_cut_off
    {
        return None;
    }
    if state.has_wrong_data(id) {
        return None;
    }
    // It answers but is not healthy by a read's word (no leader reached, say): not known to be dead.
    let answers = state.target_health();
    let sentence = match answers.as_ref().and_then(|h| h.reason()) {
        _ if leads_unheard => format!(
            "member \"{}\" ({id}) leads the cluster: the others follow it, though it does not answer here",
            state.target.name
        ),
        Some(reason) if is_cut_off => format!(
            "member \"{}\" ({id}) runs, and it {reason}: it may well be healthy, and its replacement could not be seen to be",
            state.target.name
        ),
        None => format!(
            "member \"{}\" ({id}) is healthy: it answers linearizable reads with the right identity",
            state.target.name
        ),
        Some(reason) => format!(
            "member \"{}\" ({id}) runs with the right identity and is not known to be broken: {reason}",
            state.target.name
        ),
    };
    Some(
        Refusal::new(
            RefusalId::TargetHealthy,
            sentence,
            "see what is wrong before replacing it",
        )
        .with([options.health_command()]),
    )
}

/// Whether nothing ever answered at the address of a process that runs: that is the network's word, not its.
fn is_out_of_reach(state: &ReplacementState) -> bool {
    let error = state
        .target_seen()
        .and_then(|seen| seen.linearizable_read.error());
    state.node.runtime == RuntimeState::Running
        && error.is_some_and(|error| error.kind == ProbeErrorKind::DialTimeout)
}

fn absent(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    if state.process_state() != ProcessState::Absent {
        return None;
    }
    // One that is healthy runs somewhere else, and must not be removed.
    let is_healthy = state.target_health().is_some_and(|h| h.is_healthy());
    let entry = state.entry().filter(|_| !is_healthy);
    let removal = entry.and_then(|entry| state.removal(entry.id));
    Some(
        Refusal::new(
            RefusalId::ProcessAbsent,
            format!(
                "there is no etcd {} for \"{}\" on its node",
                state.node.words.process, state.target.name
            ),
            format!(
                "where the machine or its {} is gone for good, remove the member and let the \
                 distribution join it again ({})",
                state.node.words.process, state.node.words.missing
            ),
        )
        .with(removal),
    )
}

fn paused(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    (state.node.runtime == RuntimeState::Paused).then(|| {
        Refusal::new(
            RefusalId::ProcessPaused,
            format!("{} is paused, not broken", state.node.place),
            format!(
                "let it go on and see whether it becomes healthy (`{}`)",
                state.node.words.unfreeze
            ),
        )
    })
}

fn not_the_member(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    let remedy = "name the node or member that you mean, and check which node the tool was pointed \
                  at";
    if let Some(entry) = state.entry()
        && entry.is_started()
        && entry.name != state.target.name
    {
        return Some(Refusal::new(
            RefusalId::NotTheMember,
            format!(
                "{} calls itself \"{}\", but the list has \"{}\" at its peer URL",
                state.node.place, state.target.name, entry.name
            ),
            remedy,
        ));
    }
    if let Some(refusal) = another_cluster::check(state).or_else(|| changed_meanwhile(state)) {
        return Some(refusal);
    }
    if let Some(entry) = state.entry()
        && !entry
            .peer_urls
            .iter()
            .any(|url| state.target.peer_urls.contains(url))
    {
        return Some(Refusal::new(RefusalId::NotTheMember,
            format!(
                "{} advertises {}, but the list has \"{}\" at {}",
                state.node.place,
                state.target.peer_urls.join(","),
                entry.name,
                entry.peer_urls.join(",")
            ),
            "see whether it is that member's process at all; where it is, set its \
             `--initial-advertise-peer-urls` to what the list has, or, where the member has moved to the \
             new address for good, its entry:",
        )
        .with([state.etcdctl(&format!(
            "member update {} --peer-urls={}",
            entry.id,
            quote(&state.target.peer_urls.join(","))
        ))]));
    }
    let identity = state.node.data.identity?;
    let cluster = state.observation.cluster_id?;
    if identity.cluster != cluster {
        // Data of a cluster that the process's own flags would make is what a start with `new`
        // left: that is the case which is cured here. Anything else is another cluster's member, and
        // so is one whose cluster has others that answer.
        let is_own = state.process_state() == ProcessState::RunningForeign
            || state.node.own_bootstrap_cluster() == Some(identity.cluster);
        if is_own && !lives(&state.observation, identity) {
            return None;
        }
        return Some(Refusal::new(
            RefusalId::NotTheMember,
            format!(
                "the data of {} belongs to cluster {}, not to {cluster}",
                state.node.place, identity.cluster
            ),
            remedy,
        ));
    }
    if identity.cluster == cluster
        && state
            .others()
            .iter()
            .any(|peer| peer.listed.id == identity.member)
    {
        return Some(Refusal::new(
            RefusalId::NotTheMember,
            format!(
                "the data of {} belongs to another listed member, {}",
                state.node.place, identity.member
            ),
            remedy,
        ));
    }
    None
}

/// The process is no longer the one that was found: made again for another member, or its manifest edited.
fn changed_meanwhile(state: &ReplacementState) -> Option<Refusal> {
    let (settings, target) = (&state.node.settings, &state.target);
    let own = urls(settings, "initial-advertise-peer-urls");
    if own.is_empty() || own.iter().any(|url| target.peer_urls.contains(url)) {
        return None;
    }
    Some(Refusal::new(
        RefusalId::NotTheMember,
        format!(
            "{} advertises {}, but \"{}\" was found at {}",
            state.node.place,
            own.join(","),
            target.name,
            target.peer_urls.join(",")
        ),
        "look at that process on its node: somebody has changed it, or it is another member's",
    ))
}

/// A revision counts the writes since the cluster's first start, whoever made them.
fn more_data(state: &ReplacementState, options: &Options) -> Option<Refusal> {
    if state.process_state() != ProcessState::RunningForeign {
        return None;
    }
    let own = header_of(state.target_seen()?)?;
    let survivors = state.survivors();
    let headers = survivors.iter().filter_map(|peer| header_of(peer.seen));
    let here = headers.map(|header| header.revision).max()?;
    (own.revision > here).then(|| {
        Refusal::new(RefusalId::MoreDataThanHere,
            format!(
                "\"{}\" answers as cluster {} at revision {}, and this cluster is at revision {here}: the newer data may be there",
                state.target.name, own.cluster_id, own.revision
            ),
            "find out which of the two the API servers use and which has your data, before either is given up",
        )
        .with([options.health_command()])
    })
}

fn unknown_settings(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    if state.process_state() == ProcessState::Absent {
        return None;
    }
    let missing = if state.target.name.is_empty() {
        "name"
    } else if state.target.peer_urls.is_empty() {
        "initial-advertise-peer-urls"
    } else {
        return None;
    };
    Some(Refusal::new(
        RefusalId::UnknownSettings,
        format!("{} does not say its `--{missing}`", state.node.place),
        "set it in its flags, environment or config file first",
    ))
}
