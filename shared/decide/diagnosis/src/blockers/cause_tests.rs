// SPDX-License-Identifier: Apache-2.0

//! Which causes block a replacement. The logs were recorded from real etcd.

use etcd_logs::Origin;
use model::{
    MemberObservation, Observation, PodFacts, Probe, ProbeErrorKind, ProcessKind,
    ProcessObservation, ProcessState, Via,
};
use planner::{Refusal, RefusalId};

use super::{Candidate, would_fail};
use crate::testing::{
    cluster, crash_loop, fail_all_probes, findings, isolate, member_mut, nodes, now, set_log,
};
use crate::view::{ClusterView, Target};

fn recorded_log(name: &str) -> String {
    let logs = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/logs");
    std::fs::read_to_string(format!("{logs}/{name}.log")).unwrap()
}

/// etcd-n2 is in a crash loop, and its log consists of these recordings.
fn crashed(names: &[&str]) -> Observation {
    let log: String = names.iter().map(|name| recorded_log(name)).collect();
    let mut observation = cluster(3);
    crash_loop(
        member_mut(&mut observation, 2),
        &log.lines().collect::<Vec<_>>(),
    );
    observation
}

/// etcd-n2 is running with this log, and connections to it fail in this way.
fn running(name: &str, error: ProbeErrorKind) -> Observation {
    let mut observation = cluster(3);
    let member = member_mut(&mut observation, 2);
    fail_all_probes(member, error);
    set_log(member, &recorded_log(name).lines().collect::<Vec<_>>());
    observation
}

fn process(observation: &mut Observation) -> &mut ProcessObservation {
    member_mut(observation, 2).process.as_mut().unwrap()
}

fn candidate(observation: &Observation) -> Candidate<'_> {
    let MemberObservation {
        listed, process, ..
    } = &observation.members[1];
    let target = Target::new(listed.as_ref(), process.as_ref());
    Candidate::new(ClusterView::new(observation), target)
}

fn blocker(candidate: &Candidate<'_>) -> Option<Refusal> {
    let mut blockers = candidate.blockers().into_iter();
    blockers.find(|blocker| blocker.id == RefusalId::WouldFail)
}

#[track_caller]
fn assert_refused(observation: &Observation, words: &str) {
    let text = blocker(&candidate(observation)).unwrap().to_error();
    assert!(text.to_string().contains(words), "{text}");
    let advice = findings(observation.clone()).into_iter();
    let mut commands = advice.flat_map(|finding| finding.remedy.commands);
    assert_eq!(commands.find(|c| c.contains("etcd-replace node")), None);
}

#[track_caller]
fn assert_allowed(observation: &Observation) {
    assert_eq!(blocker(&candidate(observation)), None);
}

const SERVING: &str = "captured/3.5.30-zap/healthy3-m2";

#[test]
fn a_fault_of_the_node_is_refused_for_the_cause_that_health_reports() {
    for version in ["3.4.23", "3.5.16"] {
        for fault in ["port-taken", "datadir-not-writable", "disk-read-only"] {
            let observation = crashed(&[&format!("{version}/{fault}")]);
            let top = findings(observation.clone()).remove(0);
            assert_refused(&observation, &top.cause);
            // The plan stops the member, repairs its node and starts it.
            let steps = crate::rules::assess(observation.clone()).plan.steps;
            assert_refused(&observation, &steps[1].remedy.text);
        }
    }
    for version in ["3.4.23-capnslog", "3.5.30-zap"] {
        for case in ["badaddr-m1", "flags-m1", "flags-m2", "flags-m3"] {
            let observation = crashed(&[&format!("captured/{version}/{case}")]);
            assert_refused(&observation, &findings(observation.clone())[0].cause);
        }
    }
    for (line, words) in [
        (
            "C | etcdmain: open /pki/peer.key: no such file or directory",
            "/pki/peer.key",
        ),
        (
            "E | etcdmain: error verifying flags, open /etcd.yaml: no such file or directory. See 'etcd --help'.",
            "etcd cannot open /etcd.yaml",
        ),
    ] {
        let mut observation = cluster(3);
        crash_loop(
            member_mut(&mut observation, 2),
            &[&format!("2026-11-22 07:32:27.101112 {line}")],
        );
        assert_refused(&observation, words);
    }
}

#[test]
fn faults_that_a_replacement_fixes_are_not_refused() {
    for version in ["3.4.23", "3.5.16"] {
        for fault in [
            "multiref",
            "meta-both",
            "wal-record",
            "wal-missing",
            "stale-data-after-removal",
            "name-not-in-list",
            "disk-full",
            "one-down",
        ] {
            assert_allowed(&crashed(&[&format!("{version}/{fault}")]));
        }
    }
}

#[test]
fn no_signature_advises_a_replacement_that_its_origin_forbids() {
    for signature in etcd_logs::catalogue().unwrap().signatures() {
        let command = signature.command.as_deref().unwrap_or_default();
        if command.contains("etcd-replace node") {
            assert_eq!(signature.origin, Origin::Data, "{}", signature.id);
        }
    }
}

#[test]
fn only_the_last_start_counts() {
    let (port, damage) = ("3.5.16/port-taken", "3.5.16/multiref");
    assert_allowed(&crashed(&[port, damage]));
    assert_allowed(&crashed(&[port, "captured/3.5.30-zap/stopped3-m1"]));
    assert_refused(
        &crashed(&[damage, port]),
        "If its data is also damaged, replace it after that.",
    );
}

/// etcd prints nothing before such an error, so it directly follows the end of the previous run.
#[test]
fn a_rejected_flag_is_not_hidden_by_the_previous_run() {
    for previous in ["3.4.23/one-down", "3.4.23/multiref", "3.5.16/one-down"] {
        for error in [
            "flag provided but not defined: -no-such",
            "invalid value \"x\" for flag -heartbeat-interval: parse error",
            "2026-12-26 04:06:45.244522 E | etcdmain: error verifying flags, 'x' is not a valid flag. See 'etcd --help'.",
        ] {
            let log = recorded_log(previous);
            let lines: Vec<_> = log.lines().chain([error]).collect();
            let mut observation = cluster(3);
            crash_loop(member_mut(&mut observation, 2), &lines);
            assert_refused(&observation, "the etcd flags are invalid");
        }
    }
}

#[test]
fn a_stopped_member_is_started_to_see_whether_the_cause_is_gone() {
    let mut observation = crashed(&["3.5.16/port-taken"]);
    process(&mut observation).state = ProcessState::Exited;
    let commands = blocker(&candidate(&observation)).unwrap().commands;
    assert_eq!(
        commands[0],
        "kubectl etcd-replace restart etcd-n2 --docker-host 'ssh://root@{address}'"
    );
}

#[test]
fn a_resumed_run_is_refused_only_while_it_would_remove_a_member() {
    let observation = crashed(&["3.5.16/port-taken"]);
    let mut resumed = candidate(&observation);
    resumed.is_resumed = true;
    assert!(blocker(&resumed).is_some());
    resumed.removes = None;
    assert_eq!(blocker(&resumed), None);
}

#[test]
fn an_address_that_does_not_lead_to_the_node_is_refused() {
    for error in [ProbeErrorKind::NoRoute, ProbeErrorKind::DialTimeout] {
        let mut observation = running(SERVING, error);
        assert_refused(&observation, "its address 10.0.0.2 does not respond");
        process(&mut observation).state = ProcessState::Exited;
        assert_refused(&observation, "its address 10.0.0.2 does not respond");
    }
    let mut damaged = crashed(&["3.5.16/multiref"]);
    fail_all_probes(member_mut(&mut damaged, 2), ProbeErrorKind::NoRoute);
    assert_refused(&damaged, "its address 10.0.0.2 does not respond");

    let changes: [fn(&mut Observation); 4] = [
        |o| o.access.via = Via::ApiPortforward,
        |o| process(o).pod = Some(PodFacts::default()),
        |o| member_mut(o, 2).peer_tls = Probe::failed(ProbeErrorKind::Refused, "refused"),
        // The member has been moved properly, but it has not published its new client URL yet.
        |o| {
            let url = "https://10.0.0.9:2379".to_owned();
            let flags = &mut process(o).config.flags;
            flags.insert("advertise-client-urls".to_owned(), url);
        },
    ];
    for change in changes {
        let mut observation = damaged.clone();
        change(&mut observation);
        assert_allowed(&observation);
    }
}

#[test]
fn an_address_that_another_machine_has_taken_is_refused() {
    let mut observation = running(SERVING, ProbeErrorKind::Refused);
    assert_refused(&observation, "its address 10.0.0.2 refuses connections");
    process(&mut observation).started_at = Some(now());
    assert_allowed(&observation);
}

#[test]
fn connection_errors_count_only_if_they_keep_the_member_from_serving() {
    let rejected = running(
        "captured/3.5.30-zap/tls-foreign-m3",
        ProbeErrorKind::NoAnswer,
    );
    assert_refused(&rejected, "unknown CA");
    // This member has served, and it complains about another member's certificate.
    assert_allowed(&running(
        "captured/3.5.30-zap/tls-foreign-m1",
        ProbeErrorKind::NoAnswer,
    ));
}

#[test]
fn a_process_that_the_runtime_does_not_run_is_refused() {
    let mut container = crashed(&["3.5.16/multiref"]);
    process(&mut container).state = ProcessState::Exited;
    process(&mut container).setup.start_chain.breaks = vec![
        model::Break::new(
            model::StartFault::StartFailed,
            "the engine",
            "bind source path does not exist: /pki",
        )
        .of_last_attempt(),
    ];
    assert_refused(&container, "does not exist: /pki");

    let mut pod = crashed(&["3.5.16/multiref"]);
    process(&mut pod).kind = ProcessKind::Pod;
    process(&mut pod).pod = Some(PodFacts::default());
    process(&mut pod).state_text = "ImagePullBackOff".to_owned();
    assert_refused(&pod, "the etcd image cannot be pulled");

    let mut killed = crashed(&[SERVING]);
    process(&mut killed).oom_killed = true;
    assert_refused(&killed, "out of memory");
    let mut damaged = crashed(&["3.5.16/multiref"]);
    process(&mut damaged).oom_killed = true;
    assert_allowed(&damaged);
}

#[test]
fn an_expired_certificate_of_a_stopped_member_blocks_a_recovery() {
    for (days_left, is_refused) in [(-1, true), (1, false)] {
        let mut observation = nodes::cluster_over_ssh(1, None);
        nodes::expire(&mut observation, 1, days_left);
        crash_loop(member_mut(&mut observation, 1), &[]);
        let view = ClusterView::new(&observation);
        assert_eq!(would_fail(&view, &view.members[0]).is_some(), is_refused);
    }
}

#[test]
fn a_member_stays_stopped_if_the_members_files_differ() {
    let observation = crashed(&["3.5.16/port-taken"]);
    let mut view = ClusterView::new(&observation);
    view.comparison = crate::view::FileComparison::Differ;
    let remedy = would_fail(&view, &view.members[1]).unwrap().remedy;
    assert!(remedy.contains("Do not start etcd-n2: the members hold different data"));
    assert!(remedy.ends_with("override this refusal."), "{remedy}");
}

#[test]
fn without_a_quorum_only_the_members_own_faults_count() {
    let ask = |mut observation: Observation| {
        isolate(member_mut(&mut observation, 1));
        fail_all_probes(member_mut(&mut observation, 3), ProbeErrorKind::Refused);
        let view = ClusterView::new(&observation);
        would_fail(&view, &view.members[1]).map(|refusal| refusal.id)
    };
    assert_eq!(
        ask(crashed(&["3.5.16/port-taken"])),
        Some(RefusalId::WouldFail)
    );
    assert_eq!(ask(crashed(&["3.5.16/multiref"])), None);
    let waiting = running(
        "captured/3.5.30-zap/tls-foreign-m3",
        ProbeErrorKind::NoAnswer,
    );
    assert_eq!(ask(waiting), None);
}
