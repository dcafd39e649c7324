// SPDX-License-Identifier: Apache-2.0

//! Follows health's advice on simulated clusters. The simulation has its own model of raft's quorum
//! and of etcd's reconfiguration check.

use Fault::{
    Corrupt, CorruptAndMoved, Diverged, Foreign, Healthy, Paused, PortTaken, ReadOnly, Stopped,
    Unreachable, Unstarted,
};
use Role::{Learner, Removed, Voter};
use cluster::target;
use diagnosis::rules::assess;
use diagnosis::testing::{self as build, answered};
use member_manager::view::RuntimeState;
use model::{
    ClusterId, ListSource, ListedMember, Observation, Probe, ProbeErrorKind, ProcessState,
};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::fixtures::{crash_loop_state, options};
use crate::member::refusals;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Healthy,
    Diverged,
    Corrupt,
    Foreign,
    Stopped,
    Paused,
    Unreachable,
    Unstarted,
    PortTaken,
    ReadOnly,
    /// Its data is damaged, and its node has another address.
    CorruptAndMoved,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Role {
    Voter,
    Learner,
    Removed,
}

type Member = (Role, Fault);

/// etcd releases, each with whether it needs all voters to be connected before it adds a member.
const VERSIONS: &[(&str, bool)] = &[
    ("3.4.23", true),
    ("3.5.0", true),
    ("3.5.29", true),
    ("3.5.30", false),
    ("3.6.3", true),
    ("3.6.10", true),
    ("3.6.11", false),
    ("3.7.1", false),
];
const PANIC: &str =
    "panic: freepages: failed to get all reachable pages (page 5: multiple references)";
const PORT_TAKEN: &str = "2026-11-22 07:32:27.101112 C | etcdmain: listen tcp 0.0.0.0:2379: bind: address already in use";
const READ_ONLY: &str = "2026-11-22 07:32:27.101112 C | etcdmain: cannot access data directory: open /d/.touch: read-only file system";

/// The running voters and all voters.
fn voter_counts(members: &[Member]) -> (usize, usize) {
    let voters = members.iter().filter(|m| m.0 == Voter);
    let running = voters.clone().filter(|m| matches!(m.1, Healthy | Diverged));
    (running.count(), voters.count())
}

fn has_quorum(members: &[Member]) -> bool {
    let (running, all) = voter_counts(members);
    running * 2 > all
}

fn observe(members: &[Member], version: &str) -> Observation {
    let entry = |(n, &(role, fault)): (usize, &Member)| {
        let mut entry = build::listed(n);
        entry.is_learner = role == Learner;
        entry.name.retain(|_| fault != Unstarted);
        (role != Removed).then_some(entry)
    };
    let list: Vec<ListedMember> = (1..).zip(members).filter_map(entry).collect();
    let peers: Vec<_> = (1..=7)
        .map(|n| format!("etcd-n{n}=https://10.0.0.{n}:2380"))
        .collect();
    let leader = members.iter().position(|m| *m == (Voter, Healthy));
    let mut observation = build::cluster(members.len());
    for (n, member @ &(role, fault)) in (1..).zip(members) {
        let observed = build::member_mut(&mut observation, n);
        observed.listed = entry((n, member));
        observed.member_list = answered(list.clone());
        let mut status = build::status(n);
        status.version = version.to_owned();
        status.leader = build::id(leader.unwrap_or(0) + 1);
        match fault {
            Foreign => {
                status.header.cluster_id = ClusterId(n as u64);
                observed.linearizable_read = answered(model::ReadProbe {
                    header: status.header,
                });
                observed.serializable_read = observed.linearizable_read.clone();
                observed.member_list = answered(vec![build::listed(n)]);
            }
            Diverged => {
                if let Probe::Answered { value, .. } = &mut observed.hash_kv {
                    value.hash = n as u32;
                }
            }
            _ => {}
        }
        observed.status = answered(status);
        let process = observed.process.as_mut().unwrap();
        let url = build::listed(n).peer_urls.concat();
        process.config.flags.extend([
            ("initial-advertise-peer-urls".to_owned(), url),
            (
                "advertise-client-urls".to_owned(),
                build::listed(n).client_urls.concat(),
            ),
            ("initial-cluster".to_owned(), peers.join(",")),
        ]);
        process.state = match fault {
            Stopped | Unstarted => ProcessState::Exited,
            Paused => ProcessState::Paused,
            _ => ProcessState::Running,
        };
        match fault {
            Corrupt => build::crash_loop(observed, &[PANIC]),
            PortTaken => build::crash_loop(observed, &[PORT_TAKEN]),
            ReadOnly => build::crash_loop(observed, &[READ_ONLY]),
            CorruptAndMoved => {
                build::crash_loop(observed, &[PANIC]);
                build::fail_all_probes(observed, ProbeErrorKind::NoRoute);
            }
            Stopped | Unstarted => build::fail_all_probes(observed, ProbeErrorKind::Refused),
            Paused => build::fail_all_probes(observed, ProbeErrorKind::NoAnswer),
            Unreachable => build::fail_all_probes(observed, ProbeErrorKind::DialTimeout),
            Healthy | Diverged if role == Removed || !has_quorum(members) => {
                build::isolate(observed)
            }
            _ => {}
        }
    }
    if !has_quorum(members) {
        observation.list_source = ListSource::Cache;
    }
    observation
}

/// Runs one advised command.
fn apply_command(command: &str, members: &mut [Member], (version, needs_all): (&str, bool)) {
    // Names, ids and addresses all end in the member's number.
    let index = |word: &str| word[word.len() - 1..].parse::<usize>().unwrap() - 1;
    let words: Vec<&str> = command.split(' ').collect();
    let (before, had_quorum) = (members.to_vec(), has_quorum(members));
    match words[..] {
        ["kubectl", "etcd-replace", "restart", name, ..]
            if matches!(members[index(name)].1, Stopped | Paused) =>
        {
            members[index(name)].1 = Healthy
        }
        [.., "member", "remove", id] => members[index(id)].0 = Removed,

        ["kubectl", "etcd-replace", "node", name, ..] => {
            let (mut state, mut options, target_index) =
                (crash_loop_state(), options(), index(name));
            let also = words.windows(2).filter(|pair| pair[0] == "--also-remove");
            options.choices.also_remove = also.map(|pair| pair[1].to_owned()).collect();
            state.observation = observe(members, version);
            let found = target::find(&state.observation, name, false).unwrap();
            (state.target, state.node.settings) = (found.target, found.process.unwrap().config);
            if state.base_candidate().awaits_promotion() {
                assert_eq!(state.base_candidate().promotion_blockers(), [], "{command}");
                members[target_index].0 = Voter;
                return assert!(has_quorum(members), "after the promotion");
            }
            (state.node.etcd_version, state.node.data.identity) = (version.parse().ok(), None);
            if members[target_index].1 != Corrupt {
                state.node.runtime = RuntimeState::Running;
            }
            for refusal in refusals::check(&state, &options) {
                assert!(refusal.id.asks_for_consent(), "{command}: {refusal:?}");
                assert!(refusal.commands[0].contains(refusal.id.override_flag().unwrap()));
                options.choices.overridden.push(refusal.id);
            }

            // Its entry is kept, so the member list does not change.
            if members[target_index].1 == Unstarted && members[target_index].0 != Removed {
                members[target_index] = (Voter, Healthy);
                return assert!(has_quorum(members), "after the join");
            }
            members[target_index].1 = Stopped;
            for gone in [target_index]
                .into_iter()
                .chain(options.choices.also_remove.iter().map(|name| index(name)))
            {
                assert!(matches!(before[gone].1, Corrupt | Foreign | Diverged));
                assert!(has_quorum(members), "before a removal");
                members[gone].0 = Removed;
            }
            let (running, all) = voter_counts(members);
            let is_accepted = running == all || (!needs_all && running * 2 > all + 1);
            assert!(is_accepted, "etcd rejects the add");
            if !state.candidate(&options).adds_learner() {
                members[target_index].0 = Voter;
            }
            assert!(has_quorum(members), "after the add");
            assert!(running == 1 || !members.contains(&(Voter, Diverged)));
            members[target_index] = (Voter, Healthy);
        }
        _ => {}
    }
    assert!(!had_quorum || has_quorum(members), "{command}");
}

fn member() -> impl Strategy<Value = Member> {
    let rare = select(&[Diverged, Foreign, Stopped, Paused, Unreachable, Unstarted][..]);
    let incurable = select(&[PortTaken, ReadOnly, CorruptAndMoved][..]);
    (
        prop_oneof![12 => Just(Voter), 1 => Just(Learner), 1 => Just(Removed)],
        prop_oneof![7 => Just(Healthy), 2 => Just(Corrupt), 2 => rare, 1 => incurable],
    )
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 2000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn advice_is_accepted_keeps_the_quorum_and_terminates(
        mut members in prop::collection::vec(member(), 1..=7),
        release in select(VERSIONS),
    ) {
        let must_heal = has_quorum(&members)
            && !["3.5.0", "3.6.3"].contains(&release.0)
            && members.iter().all(|m| matches!(m, (Voter, Healthy | Corrupt | Stopped | Paused)));
        for round in 0.. {
            prop_assert!(round <= 3 * members.len(), "the advice does not terminate");
            // Every finding's commands must work. The first that changes something is followed.
            let mut outcomes = Vec::new();
            for finding in assess(observe(&members, release.0)).findings {
                let mut next = members.clone();
                for command in &finding.remedy.commands {
                    apply_command(command, &mut next, release);
                }
                outcomes.push(next);
            }
            match outcomes.into_iter().find(|next| *next != members) {
                Some(next) => members = next,
                None => break,
            }
        }
        prop_assert!(!must_heal || members.iter().all(|m| *m == (Voter, Healthy)));
    }
}
