// SPDX-License-Identifier: Apache-2.0

//! The target itself.

use base::shell::quote;
use diagnosis::model::ProbeErrorKind;

use super::another_cluster;
use super::kind::{Refusal, RefusalKind};
use crate::options::Options;
use crate::target::urls;
use crate::which_cluster::{header_of, lives};
use crate::world::{EntryState, ProcessState, RuntimeState, World};

pub(super) const KINDS: &[RefusalKind] = &[
    RefusalKind {
        id: "target-healthy",
        title: "the target is healthy",
        why: "replacing a healthy member only adds risk; a member whose data differs from the majority's is not healthy",
        override_flag: Some("--even-if-healthy"),
        check: Some(healthy),
    },
    RefusalKind {
        id: "process-absent",
        title: "there is no etcd process to take the settings from",
        why: "the new start repeats the old one with the fewest changes; with the machine or the process gone, the distribution's own join makes it",
        override_flag: None,
        check: Some(absent),
    },
    RefusalKind {
        id: "node-unreachable",
        title: "the target's node, or what runs etcd there, cannot be reached",
        why: "its etcd may still run: unknown is not dead",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "process-paused",
        title: "the target's process is paused",
        why: "it is frozen with all its data and can go on",
        override_flag: Some("--even-if-paused"),
        check: Some(paused),
    },
    RefusalKind {
        id: "not-the-member",
        title: "the process is not the member's",
        why: "name, peer URL or the identity in its write-ahead log belong to another member or cluster",
        override_flag: None,
        check: Some(not_the_member),
    },
    RefusalKind {
        id: "more-data-than-here",
        title: "the target serves a cluster of its own that has come further than this one",
        why: "clients may have written there all the while: its data would be set aside with what this cluster has never seen",
        override_flag: Some("--even-if-more-data"),
        check: Some(more_data),
    },
    RefusalKind {
        id: "unknown-settings",
        title: "the target's settings do not say who it is",
        why: "without its name and peer URL the new entry cannot be made",
        override_flag: None,
        check: Some(unknown_settings),
    },
];

fn healthy(world: &World, options: &Options) -> Option<Refusal> {
    if world.entry_state() != EntryState::ListedStarted || world.entry_is_ours() {
        return None;
    }
    let id = world.entry()?.id;
    // Whom the others follow lives, though nothing of it is heard here: a firewall stands between.
    let is_silent = world.process_state() == ProcessState::RunningSilent;
    let leads_unheard = is_silent && world.leader() == Some(id);
    let is_cut_off = is_silent && is_out_of_reach(world);
    if world.process_state() != ProcessState::RunningAsMember
        && !world.target_health().is_some_and(|h| h.is_healthy())
        && !leads_unheard
        && !is_cut_off
    {
        return None;
    }
    if world.has_wrong_data(id) {
        return None;
    }
    // It answers but is not healthy by a read's word (no leader reached, say): not known to be dead.
    let answers = world.target_health();
    let sentence = match answers.as_ref().and_then(|h| h.reason()) {
        _ if leads_unheard => format!(
            "member \"{}\" ({id}) leads the cluster: the others follow it, though it does not answer here",
            world.target.name
        ),
        Some(reason) if is_cut_off => format!(
            "member \"{}\" ({id}) runs, and it {reason}: it may well be healthy, and its replacement could not be seen to be",
            world.target.name
        ),
        None => format!(
            "member \"{}\" ({id}) is healthy: it answers linearizable reads with the right identity",
            world.target.name
        ),
        Some(reason) => format!(
            "member \"{}\" ({id}) runs with the right identity and is not known to be broken: {reason}",
            world.target.name
        ),
    };
    Some(
        Refusal::new(sentence, "see what is wrong before replacing it")
            .with([options.health_command()]),
    )
}

/// Whether nothing ever answered at the address of a process that runs: that is the network's word, not its.
fn is_out_of_reach(world: &World) -> bool {
    let error = world
        .target_seen()
        .and_then(|seen| seen.linearizable_read.error());
    world.node.runtime == RuntimeState::Running
        && error.is_some_and(|error| error.kind == ProbeErrorKind::DialTimeout)
}

fn absent(world: &World, _: &Options) -> Option<Refusal> {
    if world.process_state() != ProcessState::Absent {
        return None;
    }
    // One that is healthy runs somewhere else, and must not be removed.
    let is_healthy = world.target_health().is_some_and(|h| h.is_healthy());
    let entry = world.entry().filter(|_| !is_healthy);
    let removal = entry.and_then(|entry| world.removal(entry.id));
    Some(
        Refusal::new(
            format!(
                "there is no etcd {} for \"{}\" on its node",
                world.node.words.process, world.target.name
            ),
            format!(
                "where the machine or its {} is gone for good, remove the member and let the \
                 distribution join it again ({})",
                world.node.words.process, world.node.words.missing
            ),
        )
        .with(removal),
    )
}

fn paused(world: &World, _: &Options) -> Option<Refusal> {
    (world.node.runtime == RuntimeState::Paused).then(|| {
        Refusal::new(
            format!("{} is paused, not broken", world.node.place),
            format!(
                "let it go on and see whether it becomes healthy (`{}`)",
                world.node.words.unfreeze
            ),
        )
    })
}

fn not_the_member(world: &World, _: &Options) -> Option<Refusal> {
    let remedy = "name the node or member that you mean, and check which node the tool was pointed \
                  at";
    if let Some(entry) = world.entry()
        && entry.is_started()
        && entry.name != world.target.name
    {
        return Some(Refusal::new(
            format!(
                "{} calls itself \"{}\", but the list has \"{}\" at its peer URL",
                world.node.place, world.target.name, entry.name
            ),
            remedy,
        ));
    }
    if let Some(refusal) = another_cluster::check(world).or_else(|| changed_meanwhile(world)) {
        return Some(refusal);
    }
    if let Some(entry) = world.entry()
        && !entry
            .peer_urls
            .iter()
            .any(|url| world.target.peer_urls.contains(url))
    {
        return Some(Refusal::new(
            format!(
                "{} advertises {}, but the list has \"{}\" at {}",
                world.node.place,
                world.target.peer_urls.join(","),
                entry.name,
                entry.peer_urls.join(",")
            ),
            "see whether it is that member's process at all; where it is, set its \
             `--initial-advertise-peer-urls` to what the list has, or, where the member has moved to the \
             new address for good, its entry:",
        )
        .with([world.etcdctl(&format!(
            "member update {} --peer-urls={}",
            entry.id,
            quote(&world.target.peer_urls.join(","))
        ))]));
    }
    let identity = world.node.data.identity?;
    let cluster = world.observation.cluster_id?;
    if identity.cluster != cluster {
        // Data of a cluster that the process's own flags would make is what a start with `new`
        // left: that is the case which is cured here. Anything else is another cluster's member, and
        // so is one whose cluster has others that answer.
        let is_own = world.process_state() == ProcessState::RunningForeign
            || world.node.own_bootstrap_cluster() == Some(identity.cluster);
        if is_own && !lives(&world.observation, identity) {
            return None;
        }
        return Some(Refusal::new(
            format!(
                "the data of {} belongs to cluster {}, not to {cluster}",
                world.node.place, identity.cluster
            ),
            remedy,
        ));
    }
    if identity.cluster == cluster
        && world
            .others()
            .iter()
            .any(|peer| peer.listed.id == identity.member)
    {
        return Some(Refusal::new(
            format!(
                "the data of {} belongs to another listed member, {}",
                world.node.place, identity.member
            ),
            remedy,
        ));
    }
    None
}

/// The process is no longer the one that was found: made again for another member, or its manifest edited.
fn changed_meanwhile(world: &World) -> Option<Refusal> {
    let (settings, target) = (&world.node.settings, &world.target);
    let own = urls(settings, "initial-advertise-peer-urls");
    if own.is_empty() || own.iter().any(|url| target.peer_urls.contains(url)) {
        return None;
    }
    Some(Refusal::new(
        format!(
            "{} advertises {}, but \"{}\" was found at {}",
            world.node.place,
            own.join(","),
            target.name,
            target.peer_urls.join(",")
        ),
        "look at that process on its node: somebody has changed it, or it is another member's",
    ))
}

/// A revision counts the writes since the cluster's first start, whoever made them.
fn more_data(world: &World, options: &Options) -> Option<Refusal> {
    if world.process_state() != ProcessState::RunningForeign {
        return None;
    }
    let own = header_of(world.target_seen()?)?;
    let survivors = world.survivors();
    let headers = survivors.iter().filter_map(|peer| header_of(peer.seen));
    let here = headers.map(|header| header.revision).max()?;
    (own.revision > here).then(|| {
        Refusal::new(
            format!(
                "\"{}\" answers as cluster {} at revision {}, and this cluster is at revision {here}: the newer data may be there",
                world.target.name, own.cluster_id, own.revision
            ),
            "find out which of the two the API servers use and which has your data, before either is given up",
        )
        .with([options.health_command()])
    })
}

fn unknown_settings(world: &World, _: &Options) -> Option<Refusal> {
    if world.process_state() == ProcessState::Absent {
        return None;
    }
    let missing = if world.target.name.is_empty() {
        "name"
    } else if world.target.peer_urls.is_empty() {
        "initial-advertise-peer-urls"
    } else {
        return None;
    };
    Some(Refusal::new(
        format!("{} does not say its `--{missing}`", world.node.place),
        "set it in its flags, environment or config file first",
    ))
}
