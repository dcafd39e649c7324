// SPDX-License-Identifier: Apache-2.0

//! The member list.

use std::collections::BTreeMap;

use diagnosis::model::{ProcessKind, RefusalId};

use super::{Check, Refusal};
use crate::node::LOCK_FILE;
use crate::node_view::RuntimeState;
use crate::options::Options;
use crate::state::{Peer, ReplacementState};

pub(super) const CHECKS: &[Check] = &[
    unstarted,
    learner,
    names,
    urls,
    lists,
    force_new_cluster,
    another,
];

fn unstarted(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    let others = state.others();
    let other = others.iter().find(|peer| !peer.listed.is_started())?;
    Some(
        Refusal::new(
            RefusalId::UnstartedMember,
            format!(
                "a member at {} was added and never started ({})",
                other.listed.peer_urls.join(","),
                other.listed.id
            ),
            "start it, or remove its entry, and then replace this one",
        )
        .with(state.removal(other.listed.id)),
    )
}

fn learner(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    let others = state.others();
    let other = others
        .iter()
        .find(|peer| peer.listed.is_learner && peer.listed.is_started())?;
    Some(
        Refusal::new(
            RefusalId::AnotherLearner,
            format!(
                "member \"{}\" ({}) is a learner",
                other.listed.name, other.listed.id
            ),
            "promote it or remove it first",
        )
        .with([state.etcdctl(&format!("member promote {}", other.listed.id))]),
    )
}

fn names(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    let mut seen: BTreeMap<&str, String> = BTreeMap::new();
    let entry = state.entry().map(|entry| entry.id);
    for (listed, _) in state.observation.listed() {
        let name = if Some(listed.id) == entry {
            state.target.name.as_str()
        } else {
            listed.name.as_str()
        };
        if name.is_empty() {
            continue;
        }
        if let Some(first) = seen.insert(name, listed.id.to_string()) {
            return Some(Refusal::new(
                RefusalId::DuplicateNames,
                format!(
                    "members {first} and {} are both named \"{name}\"",
                    listed.id
                ),
                "restart one of them under another `--name`; the name is published at its start",
            ));
        }
    }
    None
}

fn urls(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    let mut seen: BTreeMap<&str, String> = BTreeMap::new();
    for (listed, _) in state.observation.listed() {
        for url in &listed.peer_urls {
            if let Some(first) = seen.insert(url, listed.id.to_string()) {
                return Some(
                    Refusal::new(
                        RefusalId::DuplicatePeerUrls,
                        format!(
                            "members {first} and {} both have the peer URL {url}",
                            listed.id
                        ),
                        "correct one of them",
                    )
                    .with([state.etcdctl(&format!("member update {} --peer-urls=URL", listed.id))]),
                );
            }
        }
    }
    None
}

fn lists(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    let survivors = state.survivors();
    let mut first: Option<(String, Vec<String>)> = None;
    for peer in &survivors {
        let Some(list) = peer.seen.member_list.value() else {
            continue;
        };
        let mut shape: Vec<String> = list
            .iter()
            .map(|m| format!("{} {} {}", m.id, m.is_learner, m.peer_urls.join(",")))
            .collect();
        shape.sort();
        match &first {
            None => first = Some((peer.listed.label(), shape)),
            Some((label, other)) if *other != shape => {
                let ask = |peer: &Peer<'_>| {
                    let commands = state.commands();
                    commands.etcdctl(Some(peer.listed.id), "member list")
                };
                let refusal = Refusal::new(
                    RefusalId::ListsDiffer,
                    format!(
                        "the member lists of \"{label}\" and \"{}\" differ",
                        peer.listed.label()
                    ),
                    "look again in a moment; where it stays so, see what each of them lists",
                );
                return Some(refusal.with(survivors.iter().map(ask)));
            }
            Some(_) => {}
        }
    }
    None
}

fn force_new_cluster(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    let others = state.others();
    let bad = others.iter().find(|peer| {
        peer.seen
            .process
            .as_ref()
            .is_some_and(|process| process.config.is_true("force-new-cluster"))
    })?;
    let how = match &bad.seen.process {
        Some(process) if process.kind == ProcessKind::DockerContainer => format!(
            "docker-inspect-run --host {} --recreate {} --unset-arg force-new-cluster",
            process.seen_on, process.name
        ),
        _ => "take it out of its manifest, unit or config file".to_owned(),
    };
    Some(Refusal::new(
        RefusalId::SurvivorForceNewCluster,
        format!(
            "member \"{}\" runs with `--force-new-cluster`",
            bad.listed.label()
        ),
        format!("start it again without that setting first, while the others still run: `{how}`"),
    ))
}

fn another(state: &ReplacementState, options: &Options) -> Option<Refusal> {
    let ours = state.earlier.as_ref().map(|earlier| earlier.run.as_str());
    let holder = [state.foreign_lock.as_ref(), state.node.lock.as_ref()]
        .into_iter()
        .flatten()
        .find(|holder| Some(holder.run.as_str()) != ours)?;
    let mut remedy = "let it finish, or resume it where it was begun".to_owned();
    // Whoever takes it over needs the record, which is written before anything is stopped.
    let member = state.node.data.paths_on_node.first();
    let is_untouched = !matches!(
        state.node.runtime,
        RuntimeState::Stopped | RuntimeState::Absent
    );
    if state.foreign_lock.is_none()
        && state.node.record.is_none()
        && is_untouched
        && let Some((folder, _)) = member.and_then(|path| path.rsplit_once('/'))
    {
        remedy.push_str(&format!(
            "; where that machine is gone, remove the file \"{folder}/{LOCK_FILE}\" on the node and begin \
             anew, for nothing was stopped yet"
        ));
    }
    Some(
        Refusal::new(
            RefusalId::AnotherReplace,
            format!(
                "a replacement begun by {} at {} is in progress (run {})",
                holder.who, holder.since, holder.run
            ),
            remedy,
        )
        .with([options.command("status")]),
    )
}
