// SPDX-License-Identifier: Apache-2.0

//! Each fault is injected once. etcd-health must report its cause first, and then etcd-replace
//! repairs it or refuses to.

use lab::fault::Fault;
use lab::{Image, LabSpec, Output, Scenarios};

use crate::replace::stand::Stand;
use crate::replace::{advice, aside_dir, begun_by_hand, cells, refusals, would_fail};

const TARGET: usize = 1;

/// Findings about the cluster, or about a member that has no name yet.
const WITHOUT_MEMBER_NAME: &[&str] = &[
    "cluster-id-mismatch",
    "peerurl-nomatch",
    "name-not-in-list",
    "member-unstarted",
    "quorum-lost",
];

/// From etcd 3.5 on, bbolt notices these faults earlier, when it checks the id of the page.
const FOUND_BY_PAGE_ID: &[&str] = &["page_oob", "page_zeroed"];

/// Defines one test for each `fault: top finding, [further checks];`.
macro_rules! faults {
    ($($fault:ident: $finding:literal, [$($check:path),*];)*) => {
        const FINDINGS: &[(&str, &str)] = &[$((stringify!($fault), $finding)),*];
        $(#[test]
        fn $fault() {
            let stand = Stand::new();
            break_and_diagnose(&stand, stringify!($fault), $finding);
            $($check(&stand);)*
        })*
    };
}

faults! {
    multiref: "db-multiref", [repair_asks_nothing];
    page_oob: "db-oob", [repair_asks_nothing];
    page_beyond_end: "db-sigbus", [repair_asks_nothing];
    page_zeroed: "db-badtype", [cells::listed_started_crash_looping];
    meta_both: "db-open", [repair_asks_nothing];
    db_truncated: "db-sigbus", [repair_asks_nothing];
    db_locked: "db-locked", [refusals::a_database_held_by_another_process_is_put_back_as_it_was];
    wal_record: "wal-crc", [repair_asks_nothing];
    wal_tail: "raft-tocommit", [repair_asks_nothing];
    wal_head: "files-damaged", [repair_asks_nothing];
    wal_missing: "already-bootstrapped", [repair_asks_nothing];
    stale_data_after_removal: "member-removed", [cells::not_listed_crash_looping];
    wiped_new_other_list: "cluster-id-mismatch", [cells::listed_unstarted_running_silent];
    wrong_peer_url: "peerurl-nomatch", [];
    name_not_in_list: "name-not-in-list", [cells::listed_unstarted_crash_looping];
    foreign_single_member: "foreign-cluster", [cells::listed_started_running_foreign];
    leftover_force_new_cluster: "force-new-cluster-left", [begun_by_hand::a_leftover_force_new_cluster_does_not_come_along];
    force_new_cluster_fired: "force-new-cluster-left", [];
    member_added_never_started: "member-unstarted", [cells::listed_unstarted_absent];
    learner_stuck: "learner-stalled", [refusals::another_member_is_a_learner];
    port_taken: "bind", [would_fail::the_reported_cause_is_refused];
    datadir_not_writable: "perm", [would_fail::the_reported_cause_is_refused];
    disk_read_only: "disk-ro", [refusals::a_disk_that_became_read_only, would_fail::the_reported_cause_is_refused];
    disk_full: "disk-full", [refusals::a_full_disk, aside_dir::the_data_of_a_full_disk_leaves_it];
    slow_disk: "disk-slow", [];
    nospace_alarm: "alarm-nospace", [];
    diverged_data: "hash-mismatch", [the_plan_names_the_loss, advised_repair];
    cert_expired: "cert-expired", [refusals::a_certificate_that_has_expired];
    cert_foreign: "cert-foreign", [advice::a_stopped_member_with_another_ca_is_refused, advice::a_node_with_another_ca_does_not_hide_the_quorum];
    node_link_down: "member-unreachable", [];
    node_drop: "member-unreachable", [];
    process_paused: "process-paused", [refusals::a_paused_process];
    one_down: "process-exited", [refusals::another_member_is_down];
    two_down: "quorum-lost", [refusals::quorum_lost_says_how_to_start_the_members, refusals::a_list_that_no_quorum_answers];
    three_down: "quorum-lost", [];
}

fn break_and_diagnose(stand: &Stand, fault: &str, finding: &str) {
    let checks_page_ids = !stand.lab.binaries().version.starts_with("3.4.");
    let finding = match checks_page_ids && FOUND_BY_PAGE_ID.contains(&fault) {
        true => "db-pageid",
        false => finding,
    };
    let fault = Fault::named(&fault.replace('_', "-")).unwrap();
    stand.lab.break_(fault, TARGET).unwrap();
    let flags = stand.lab.endpoint_flags();
    let output = stand.diagnose(&flags.iter().map(String::as_str).collect::<Vec<_>>());
    let findings = output.json()["findings"].take();
    let top = &findings[0];
    assert_eq!(top["id"], finding, "{findings:#}");
    // A slow test machine can cause the same finding on other members.
    let names_the_target = lab::items(&findings)
        .take_while(|other| other["id"] == top["id"] && other["severity"] == top["severity"])
        .any(|other| other["subject"]["name"] == stand.lab.node(TARGET).member_name());
    assert!(
        names_the_target || WITHOUT_MEMBER_NAME.contains(&finding),
        "{findings:#}"
    );
    assert!(!top["evidence"].as_array().unwrap().is_empty(), "{top:#}");
    assert!(
        !top["remedy"]["text"].as_str().unwrap().is_empty(),
        "{top:#}"
    );
    if finding == "quorum-lost" {
        assert_eq!(output.code, Some(5), "{findings:#}");
        lab::assert_lacks(&findings, "etcd-replace node");
    } else if finding == "disk-slow" && output.json()["quorum"]["healthy_voters"] == 3 {
        // The member can answer between two slow writes, and is then only a warning.
        assert!(matches!(output.code, Some(3 | 4)), "{findings:#}");
    } else {
        assert_eq!(output.code, Some(4), "{findings:#}");
    }
}

/// Runs the replacement that etcd-health advises, with exactly its arguments and `flag`.
fn run_advice(stand: &Stand, flag: &str) -> Output {
    let report = stand.diagnose(&[]).json();
    let advice = lab::advised_replacement(&report);
    let advice = advice.unwrap_or_else(|| panic!("no replacement in {:#}", report["findings"]));
    let words: Vec<&str> = advice.iter().map(String::as_str).chain([flag]).collect();
    stand.plain(&words)
}

fn advised_repair(stand: &Stand) {
    run_advice(stand, "--yes").good();
    stand.assert_whole();
}

fn repair_asks_nothing(stand: &Stand) {
    let advice = lab::advised_replacement(&stand.diagnose(&[]).json()).unwrap();
    // The access flags follow `node NAME`.
    let access = advice[2..].iter().map(String::as_str);
    let words = Vec::from_iter(["repair", "--yes"].into_iter().chain(access));
    stand.plain(&words).good();
    stand.assert_whole();
}

fn the_plan_names_the_loss(stand: &Stand) {
    let plan = run_advice(stand, "--dry-run");
    plan.assert_stdout("any writes that only");
}

fn assert_healthy(stand: &Stand) {
    let output = stand.diagnose(&["--fail-on=degraded"]);
    let report = output.json();
    assert_eq!(output.code, Some(0), "{:#}", report["findings"]);
    assert_eq!(report["quorum"]["healthy_voters"], 3);
    assert_eq!(report["quorum"]["tolerance"], 1);
    let members = lab::items(&report["observation"]["members"]);
    let hashes: Vec<_> = members
        .map(|member| &member["hash_kv"]["value"]["hash"])
        .collect();
    assert!(
        hashes
            .iter()
            .all(|hash| *hash == hashes[0] && !hash.is_null()),
        "{hashes:?}"
    );
}

#[test]
fn a_cluster_without_a_fault_is_healthy() {
    let mut stand = Stand::new();
    assert_healthy(&stand);
    stand.lab.only_looked();
}

/// etcd 3.5.16 in an image without a shell.
fn stand_3_5() -> Stand {
    let mut spec = LabSpec::named("replace-35")
        .without_api()
        .etcd("3.5.16")
        .unwrap();
    spec.etcd.image = Image::Bare;
    Stand::of(spec)
}

/// Learners are not safe in this release.
#[test]
fn etcd_3_5_16_is_repaired_with_a_voter() {
    let stand = stand_3_5();
    assert_healthy(&stand);
    break_and_diagnose(&stand, "multiref", "db-multiref");
    let plan = stand.replace(&["plan", &stand.name(TARGET)]);
    plan.assert_stdout("as a voter");
    advised_repair(&stand);
    stand.assert_survives_restarts(TARGET);
}

#[test]
fn sample_on_etcd_3_5_16() {
    let mut scenarios = Scenarios::default();
    for &(fault, finding) in lab::sample(FINDINGS, |it| it.0.to_owned()) {
        scenarios.run(fault, || break_and_diagnose(&stand_3_5(), fault, finding));
    }
    scenarios.end();
}

#[test]
fn every_fault_has_a_test() {
    for fault in Fault::all() {
        let name = fault.name.replace('-', "_");
        assert!(FINDINGS.iter().any(|(test, _)| *test == name), "{name}");
    }
}
