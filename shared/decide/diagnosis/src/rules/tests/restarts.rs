// SPDX-License-Identifier: Apache-2.0

//! Tests which members a printed procedure starts, restarts or reconnects.

use model::{
    ACTIVE_MANIFEST, CertificateRole, Distribution, LogContent, Observation, Probe, ProbeErrorKind,
    ProcessKind, ProcessState, STOPPED_MANIFEST, Via,
};

use super::joins::set_flag;
use super::starts::{Change, FORCED, with_files};
use crate::testing::*;
use crate::view::ClusterView;

/// Two nodes have new addresses, so the first member has no quorum. `change` applies to the third.
fn with_moved_majority(change: Change) -> Observation {
    let mut observation = nodes::with_moved_members(3, &[2, 3]);
    member_mut(&mut observation, 1).linearizable_read =
        Probe::failed(ProbeErrorKind::NoLeader, "no leader");
    crash_loop(member_mut(&mut observation, 3), &[]);
    nodes::host(&mut observation, 3).storage =
        nodes::host(&mut with_files(change), 3).storage.take();
    observation
}

#[test]
fn the_remedy_for_an_outage_does_not_start_a_forced_or_restored_member() {
    let restored = with_moved_majority(|raft, _| raft.log = LogContent::New);
    for observation in [with_moved_majority(FORCED), restored] {
        let remedy = findings(observation).remove(0).remedy;
        assert!(remedy.text.contains("Do not start etcd-n3"), "{remedy:?}");
        let commands = remedy.commands.join("\n");
        let edits = commands.lines().filter(|it| it.contains("sed -E"));
        let starts = Vec::from_iter(edits.map(|it| it.contains("systemctl start")));
        assert_eq!(starts, [true, false], "{commands}");
    }
}

#[test]
fn a_running_member_with_force_new_cluster_is_not_stopped_for_a_renewal() {
    let mut observation = nodes::all_expired(None);
    nodes::host(&mut observation, 3).unit_forces_new_cluster = Some(true);
    set_flag(&mut observation, 3, "force-new-cluster", "true");
    let findings = findings(observation);
    let commands = String::from_iter(
        findings
            .iter()
            .flat_map(|it| it.remedy.commands.clone())
            .map(String::from),
    );
    assert_contains(&commands, "openssl");
    assert_lacks(&commands, "systemctl stop");
}

fn with_expired_ca(distribution: Option<Distribution>) -> Observation {
    let mut observation = nodes::all_expired(distribution);
    for index in 1..=3 {
        let ca = &mut nodes::host(&mut observation, index).certificates[0];
        ca.role = CertificateRole::Ca;
        ca.facts.subject.clone_from(&ca.facts.issuer);
    }
    observation
}

/// Returns the text and the commands of the renewal or the address change.
fn procedure(observation: Observation) -> (String, String) {
    let mut findings = findings(observation).into_iter();
    let finding =
        findings.find(|it| it.id.as_str().starts_with("cert-expir") || it.id == "member-moved");
    let remedy = finding.unwrap().remedy;
    (remedy.text, remedy.commands.join("\n"))
}

#[test]
fn no_restart_is_printed_while_settings_are_unsafe_or_unchecked() {
    for observation in [
        with_expired_ca(None),
        with_expired_ca(Some(Distribution::Kubeadm)),
        nodes::all_expired(Some(Distribution::Rke1)),
        nodes::with_moved_members(3, &[3]),
    ] {
        let (mut forced, mut unchecked) = (observation.clone(), observation);
        set_flag(&mut forced, 3, "force-new-cluster", "true");
        nodes::host(&mut forced, 3).unit_forces_new_cluster = None;
        nodes::host(&mut unchecked, 3).unchecked_settings = Some("new.conf".to_owned());
        for (observation, cause) in [(forced, "Remove force-new"), (unchecked, "new.conf")] {
            let (text, commands) = procedure(observation);
            assert!(text.contains(cause) && text.contains("etcd-n3"), "{text}");
            assert_eq!(commands, "kubectl etcd-health --ssh n1");
        }
    }
}

#[test]
fn a_renewal_is_printed_once_the_flag_is_removed_from_the_unit() {
    let mut observation = with_expired_ca(None);
    set_flag(&mut observation, 3, "force-new-cluster", "true");
    nodes::host(&mut observation, 3).unit_forces_new_cluster = Some(false);
    let (_, commands) = procedure(observation);
    assert_eq!(commands.matches("start ").count(), 3, "{commands}");
}

/// All members run with an expired CA, and their files were read. `change` applies to the third.
fn with_expired_ca_and_files(change: Change) -> Observation {
    let mut observation = with_expired_ca(None);
    for index in 1..=3 {
        let mut source = with_files(if index == 3 { change } else { |_, _| () });
        let mut storage = nodes::host(&mut source, 3).storage.take().unwrap();
        storage.identity.as_mut().unwrap().member = listed(index).id;
        nodes::host(&mut observation, index).storage = Some(storage);
    }
    observation
}

#[test]
fn the_removal_of_one_running_member_is_not_a_forced_start() {
    let one_removed: Change = |raft, _| raft.removed_members.push(listed(1).id);
    let (text, _) = procedure(with_expired_ca_and_files(one_removed));
    assert!(!text.contains("Do not start"), "{text}");
}

/// Every node has a CA that was issued just now, and only the second member started before that.
fn with_new_ca() -> Observation {
    let mut observation = nodes::cluster_over_ssh(3, None);
    for index in 1..=3 {
        let ca = &mut nodes::host(&mut observation, index).certificates[0];
        (ca.role, ca.facts.not_before) = (CertificateRole::Ca, now());
        ca.facts.subject.clone_from(&ca.facts.issuer);
        ca.facts.public_key_sha256 = Some("01".to_owned());
        let uptime = jiff::SignedDuration::from_hours((index == 2).into());
        nodes::process(&mut observation, index).started_at = Some(now() - uptime);
    }
    observation
}

#[test]
fn no_restart_is_printed_for_a_ca_that_the_peers_may_not_share() {
    let [mut new_key, mut unread, mut bundle] = [(); 3].map(|()| with_new_ca());
    nodes::host(&mut bundle, 3).certificates[0].signing = None;
    nodes::host(&mut new_key, 2).certificates[0]
        .facts
        .public_key_sha256 = Some("02".to_owned());
    nodes::host(&mut unread, 3).certificates.clear();
    for (observation, reason) in [
        (new_key, "another key than the one on etcd-n2"),
        (unread, "that of etcd-n3"),
        (bundle, "on etcd-n3 is a bundle"),
    ] {
        let remedy = findings(observation).remove(0).remedy;
        assert!(remedy.text.contains(reason), "{remedy:?}");
        assert_eq!(remedy.commands, ["kubectl etcd-health --ssh n1"]);
    }
}

#[test]
fn a_member_that_started_before_its_ca_was_renewed_is_restarted() {
    for (has_restarted, is_rejecting) in [(true, false), (false, false), (false, true)] {
        let mut observation = with_new_ca();
        let uptime = jiff::SignedDuration::from_hours(if has_restarted { 0 } else { 1 });
        nodes::process(&mut observation, 2).started_at = Some(now() - uptime);
        if is_rejecting {
            fail_all_probes(
                member_mut(&mut observation, 2),
                ProbeErrorKind::ClientCertificate,
            );
        }
        let first = findings(observation).into_iter().next();
        let found = first.filter(|it| it.id == "cert-ca-not-loaded");
        let restarts = found.map(|it| {
            let (first, rest) = it.remedy.commands[0].rsplit_once("&&").unwrap();
            assert_eq!(first.matches("openssl verify").count(), 3, "{first}");
            rest.matches("restart etcd").count()
        });
        assert_eq!(restarts, (!has_restarted).then_some(1));
    }
}

#[test]
fn a_backdated_ca_is_found_once_the_member_rejects_clients() {
    for is_rejecting in [false, true] {
        let mut observation = with_new_ca();
        let hours = jiff::SignedDuration::from_hours;
        nodes::process(&mut observation, 2).started_at = Some(now() - hours(1));
        for file in &mut nodes::host(&mut observation, 2).certificates {
            (file.facts.not_before, file.changed_at) = (now() - hours(48), Some(now()));
        }
        if is_rejecting {
            let member = member_mut(&mut observation, 2);
            fail_all_probes(member, ProbeErrorKind::ClientCertificate);
        }
        let found = findings(observation);
        assert_eq!(
            found.iter().any(|it| it.id == "cert-ca-not-loaded"),
            is_rejecting
        );
    }
}

#[test]
fn a_renewal_starts_no_member_that_is_stopped_forced_restored_or_not_understood() {
    let (mut stopped, mut wrapped) = (with_expired_ca(None), with_expired_ca(None));
    nodes::process(&mut stopped, 3).state = ProcessState::Exited;
    nodes::host(&mut wrapped, 3).unit_forces_new_cluster = None;
    let forced = with_expired_ca_and_files(|raft, _| {
        raft.removed_members = vec![listed(1).id, listed(2).id]
    });
    let restored = with_expired_ca_and_files(|raft, _| raft.log = LogContent::New);
    for (observation, needs_stop) in [
        (stopped, false),
        (wrapped, false),
        (forced, true),
        (restored, true),
    ] {
        let (_, commands) = procedure(observation);
        let starts = Vec::from_iter(commands.lines().filter(|it| it.contains("start ")));
        assert_eq!(starts.len(), 2, "{commands}");
        assert!(!starts.concat().contains("10.0.0.3"), "{commands}");
        let first = commands.lines().next().unwrap();
        assert!(first.ends_with("&&"), "{commands}");
        assert_eq!(
            first.contains("replace stop etcd-n3"),
            needs_stop,
            "{commands}"
        );
    }
}

/// Only the third member's certificate has expired.
fn with_one_expired(change: Change) -> Observation {
    let mut observation = nodes::cluster_over_ssh(3, None);
    nodes::expire(&mut observation, 3, -3);
    fail_all_probes(
        member_mut(&mut observation, 3),
        ProbeErrorKind::CertificateExpired,
    );
    nodes::host(&mut observation, 3).storage =
        nodes::host(&mut with_files(change), 3).storage.take();
    observation
}

#[test]
fn a_renewal_does_not_reconnect_a_forced_member_to_a_quorum() {
    for (change, needs_stop) in [(FORCED, true), (|_, _| (), false)] {
        let (_, commands) = procedure(with_one_expired(change));
        let (before_signing, _) = commands.split_once("openssl").unwrap();
        assert_eq!(
            before_signing.contains("replace stop etcd-n3"),
            needs_stop,
            "{commands}"
        );
    }
}

#[test]
fn a_renewal_does_not_reconnect_a_process_that_the_cluster_has_removed() {
    let mut observation = with_one_expired(|_, _| ());
    member_mut(&mut observation, 3).listed = None;
    let (text, commands) = procedure(observation);
    assert!(text.contains("outside the cluster"), "{text}");
    assert_eq!(commands, "kubectl etcd-health --ssh n1");
}

#[test]
fn an_early_ca_renewal_waits_for_a_member_that_is_down() {
    let mut observation = nodes::cluster_over_ssh(3, None);
    nodes::expire(&mut observation, 1, 3);
    nodes::host(&mut observation, 1).certificates[0].role = CertificateRole::Ca;
    crash_loop(member_mut(&mut observation, 3), &[]);
    let (text, commands) = procedure(observation);
    assert!(text.contains("First bring back etcd-n3"), "{text}");
    assert_eq!(commands, "kubectl etcd-health --ssh n1");
}

#[test]
fn force_new_cluster_is_removed_before_another_fault_is_corrected() {
    let mut observation = with_files(|_, _| ());
    set_flag(&mut observation, 3, "force-new-cluster", "true");
    crash_loop(
        member_mut(&mut observation, 3),
        &["flag provided but not defined: -bogus"],
    );
    let text = findings(observation).remove(0).remedy.text;
    let (precautions, _) = text.split_once("Correct or remove the flag").unwrap();
    assert!(precautions.contains("Remove force-new-cluster"), "{text}");
}

#[test]
fn the_remedy_for_an_outage_warns_before_it_starts_other_members() {
    let remedy = findings(with_moved_majority(|_, _| ())).remove(0).remedy;
    assert!(remedy.commands[0].contains("systemctl start"), "{remedy:?}");
    assert!(remedy.text.contains("wiped, restored or forced"));
}

#[test]
fn a_restored_member_with_a_valid_certificate_stops_before_its_peers_are_renewed() {
    let mut observation = with_expired_ca_and_files(|raft, _| raft.log = LogContent::New);
    nodes::expire(&mut observation, 3, 300);
    fail_all_probes(
        member_mut(&mut observation, 3),
        ProbeErrorKind::HandshakeTimeout,
    );
    let (_, commands) = procedure(observation);
    let (before_signing, _) = commands.split_once("openssl").unwrap();
    assert_contains(&before_signing, "replace stop etcd-n3");
}

#[test]
fn a_forced_member_that_was_stopped_is_not_restarted() {
    for state in [ProcessState::Running, ProcessState::Exited] {
        let mut observation = nodes::cluster_over_ssh(1, None);
        set_flag(&mut observation, 1, "force-new-cluster", "true");
        set_flag(
            &mut observation,
            1,
            "initial-cluster",
            "a=https://a:2380,b=https://b:2380",
        );
        nodes::process(&mut observation, 1).state = state;
        let commands = String::from_iter(
            findings(observation)
                .into_iter()
                .flat_map(|it| it.remedy.commands)
                .map(String::from),
        );
        assert_eq!(
            commands.contains("restart"),
            state == ProcessState::Running,
            "{commands}"
        );
    }
}

#[test]
fn the_log_of_a_stopped_member_does_not_override_its_valid_certificates() {
    for has_files in [true, false] {
        let mut observation = nodes::cluster_over_ssh(3, None);
        let line = "2026-11-22 07:59:58.000000 W | rafthttp: x509: certificate has expired or is not yet valid";
        crash_loop(member_mut(&mut observation, 3), &[line; 20]);
        nodes::process(&mut observation, 3).state = ProcessState::Exited;
        nodes::host(&mut observation, 3)
            .certificates
            .retain(|_| has_files);
        let is_reported = findings(observation)
            .iter()
            .any(|it| it.id == "cert-expired");
        assert_eq!(is_reported, !has_files);
    }
}

#[test]
fn no_service_starts_before_the_recovery_at_new_addresses() {
    let (_, commands) = procedure(nodes::with_moved_members(3, &[1, 2, 3]));
    assert_eq!(commands.matches("systemctl stop").count(), 3, "{commands}");
    assert_contains(&commands, " recover ");
    assert_lacks(&commands, "start");
}

fn on_kubeadm(mut observation: Observation, manifest: &str) -> Observation {
    observation.access.via = Via::Ssh;
    observation.access.distribution = Some(Distribution::Kubeadm);
    for index in 1..=3 {
        let process = nodes::process(&mut observation, index);
        process.kind = ProcessKind::Pod;
        let host = process.host.get_or_insert_default();
        (host.unit, host.unit_forces_new_cluster) = (None, None);
        host.settings_files = vec![
            if index == 3 {
                manifest
            } else {
                ACTIVE_MANIFEST
            }
            .to_owned(),
        ];
    }
    observation
}

#[test]
fn moved_members_stop_before_the_edit_if_no_member_responds() {
    let mut services = nodes::with_moved_members(3, &[2, 3]);
    fail_all_probes(member_mut(&mut services, 1), ProbeErrorKind::NoAnswer);
    let pods = on_kubeadm(services.clone(), ACTIVE_MANIFEST);
    for (observation, stop) in [(services, "systemctl stop"), (pods, "mv -T")] {
        let (_, commands) = procedure(observation);
        let edits = commands.lines().filter_map(|it| it.split_once("sed -E"));
        let stops =
            edits.filter(|(before, after)| before.contains(stop) && !after.contains(" start"));
        assert_eq!(stops.count(), 2, "{commands}");
        assert!(
            commands.ends_with("recover --dry-run --ssh n1"),
            "{commands}"
        );
    }
}

#[test]
fn an_address_change_moves_only_the_manifest_of_a_forced_member() {
    let (_, commands) = procedure(on_kubeadm(with_moved_majority(FORCED), ACTIVE_MANIFEST));
    let edits = commands.lines().filter(|it| it.contains("sed -E"));
    let stops = Vec::from_iter(edits.map(|it| it.contains("mv -T")));
    assert_eq!(stops, [false, true], "{commands}");
}

#[test]
fn a_moved_manifest_is_put_back_only_with_safe_flags_and_files() {
    let (mut flagged, mut unread) = (with_files(|_, _| ()), with_files(|_, _| ()));
    set_flag(&mut flagged, 3, "force-new-cluster", "true");
    nodes::host(&mut unread, 3).storage = None;
    for (observation, may_start) in [
        (with_files(|_, _| ()), true),
        (with_files(FORCED), false),
        (flagged, false),
        // `restart` reads the files itself.
        (unread, true),
    ] {
        let findings = findings(on_kubeadm(observation, STOPPED_MANIFEST));
        let commands = String::from_iter(
            findings
                .into_iter()
                .flat_map(|it| it.remedy.commands)
                .map(String::from),
        );
        assert!(!commands.contains("mv "), "{commands}");
        assert_eq!(
            commands.contains(" restart etcd-n3"),
            may_start,
            "{commands}"
        );
    }
}

#[test]
fn the_members_that_a_stopped_forced_member_left_keep_running() {
    let mut observation = with_expired_ca_and_files(|raft, _| {
        raft.removed_members = vec![listed(1).id, listed(2).id]
    });
    nodes::process(&mut observation, 3).state = ProcessState::Exited;
    let mut view = ClusterView::new(&observation);
    view.comparison = crate::view::FileComparison::Differ;
    let stopped = Vec::from_iter(view.members.iter().map(|it| view.must_stay_stopped(it)));
    assert_eq!(stopped, [false, false, true]);
    let refusal = crate::blockers::would_fail(&view, &view.members[0]).unwrap();
    assert!(!refusal.remedy.contains("stop"), "{refusal:?}");
}

#[test]
fn a_renewal_on_kubeadm_first_ends_a_forced_member() {
    for manifest in [ACTIVE_MANIFEST, STOPPED_MANIFEST] {
        let (_, commands) = procedure(on_kubeadm(with_one_expired(FORCED), manifest));
        let (first, rest) = commands.split_once("&&").unwrap();
        assert_contains(&first, "replace stop etcd-n3");
        assert_contains(&rest, "certs renew");
    }
}

#[test]
fn no_address_is_changed_while_a_member_responds_as_another_cluster() {
    let mut observation = nodes::with_moved_members(3, &[3]);
    listed_mut(&mut observation, 2).id.0 += 100;
    let (text, commands) = procedure(observation);
    assert_contains(&text, "etcd-n2 responds as another cluster");
    assert_contains(&commands, "systemctl stop");
    assert_lacks(&commands, "update");
}

#[test]
fn no_finding_updates_the_address_of_a_running_forced_member() {
    let mut observation = nodes::cluster_over_ssh(3, None);
    nodes::set_urls(&mut observation, 3, "10.0.0.9", "10.0.0.9");
    nodes::set_addresses(&mut observation, 3, &["10.0.0.9"]);
    member_mut(&mut observation, 3).member_list =
        Probe::answered(vec![listed(3)], std::time::Duration::ZERO);
    let findings = findings(observation);
    assert_contains(&findings[0].remedy.text, "not-the-member");
    let mut commands = findings.iter().flat_map(|it| it.remedy.all_commands());
    assert!(
        !commands.any(|it| it.contains("member update")),
        "{findings:?}"
    );
}

#[test]
fn a_renewal_is_withheld_if_a_forced_process_has_no_stop_command() {
    let mut observation = with_one_expired(FORCED);
    nodes::host(&mut observation, 3).unit = None;
    let (text, commands) = procedure(observation);
    assert!(text.contains("end its process"), "{text}");
    assert_eq!(commands, "kubectl etcd-health --ssh n1");
}
