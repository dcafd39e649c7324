// SPDX-License-Identifier: Apache-2.0

//! What the messages of clients, operators and startup scripts show about a member.

use super::*;

#[track_caller]
fn assert_report(log: &str, verdict: Verdict, id: &str, words: &str) {
    let found = diagnose(log);
    let text = etcd_logs::report_text(&found, "log");
    assert_eq!((found.verdict, cause(&found)), (verdict, id), "{text}");
    assert!(
        Vec::from_iter(text.split_whitespace())
            .join(" ")
            .contains(words),
        "{text}"
    );
}

#[test]
fn a_clients_unusable_key_is_not_damage() {
    for log in [
        "Error: open /etc/etcd/admin.key: permission denied",
        "Error: tls: failed to find any PEM data in key input",
    ] {
        assert_report(
            log,
            Verdict::Warning,
            "client-tls-file",
            "nothing about the member",
        );
    }
}

#[test]
fn an_exiting_kubelet_matters_only_if_etcd_is_down() {
    let line = |text| format!("time=\"2027-01-15T08:00:05Z\" level=error msg=\"{text}\"\n");
    let exits = line("Kubelet exited: exit status 2").repeat(3);
    let down = line("etcd: dial tcp 127.0.0.1:2379: connect: connection refused");
    assert_report(
        &(down + &exits),
        Verdict::Damaged,
        "rke2-kubelet-exits",
        "logs/kubelet.log",
    );
    assert_eq!(diagnose(ready(0) + &exits).verdict, Verdict::Sound);
}

#[test]
fn openshift_shows_a_quorum_only_with_a_majority() {
    let log = "EtcdMembersDegraded: 2 of 3 members are available, n2 is unhealthy";
    assert_report(
        log,
        Verdict::Warning,
        "openshift-member-unhealthy",
        "that n2 is unhealthy",
    );
    assert_report(
        &log.replace("2 of", "1 of"),
        Verdict::Damaged,
        "no-answer",
        "oc -n openshift-etcd",
    );
}

#[test]
fn patroni_is_told_to_use_the_v3_api() {
    let log = "ERROR: Failed to get list of machines from http://db1:2379/v2: 404 page not found";
    assert_report(log, Verdict::Warning, "client-v2-api", "`etcd3`");
}

#[test]
fn talos_waits_until_etcd_is_healthy() {
    let log = "[talos] task startAllServices (1/1): service \"etcd\" to be \"up\"\n";
    assert_report(log, Verdict::Warning, "talos-not-up", "NODE service etcd");
    let booted = format!("{log}[talos] service[etcd](Running): Health check successful\n");
    assert_eq!(diagnose(booted).verdict, Verdict::Sound);
}

#[test]
fn bitnamis_setup_leaves_the_state_unknown() {
    let log = "etcd 08:00:00.10 INFO  ==> Validating settings\n";
    assert_report(
        log,
        Verdict::Unknown,
        "",
        "kubectl etcd-health --namespace NAMESPACE",
    );
    let failed = format!("{log}etcd 08:00:00.20 ERROR ==> No snapshot found\n");
    assert_report(&failed, Verdict::Unknown, "", "\"No snapshot found\"");
    let started = failed + &start(1, "m1", "3.5.19") + &ready(2);
    assert_eq!(diagnose(started).verdict, Verdict::Sound);
    assert!(read(log.replace("etcd", "redis")).is_err());
}
