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

#[test]
fn a_k3s_that_loses_its_lease_because_it_is_stopped_has_not_crashed() {
    let exit = "Jan 04 22:22:26 n3 k3s[51]: time=\"2027-01-04T22:22:26Z\" level=fatal msg=\"leaderelection lost for k3s\"
Jan 04 22:22:26 n3 systemd[1]: k3s.service: Main process exited, code=exited, status=1/FAILURE
Jan 04 22:22:26 n3 systemd[1]: k3s.service: Failed with result 'exit-code'.
";
    assert_eq!(cause(&diagnose(exit)), "lease-lost");
    let late = exit.replacen(
        '\n',
        "\nJan 04 22:22:26 n3 systemd[1]: Stopping k3s.service...\n",
        1,
    );
    assert_eq!(diagnose(late).state, etcd_logs::MemberState::Stopped);
    for unit in [
        "k3s.service - Lightweight Kubernetes",
        "k3s.service",
        "Lightweight Kubernetes",
    ] {
        let found = diagnose(format!(
            "Jan 04 22:22:26 n3 systemd[1]: Stopping {unit}...\n{exit}"
        ));
        assert_eq!(
            (found.state, cause(&found)),
            (etcd_logs::MemberState::Stopped, ""),
            "{unit}"
        );
    }
}

#[test]
fn the_copy_that_k3s_opens_first_shows_the_state_of_the_database() {
    let log = "time=\"2027-01-04T22:22:26Z\" level=fatal msg=\"Error: preparing server: failed to bootstrap cluster data: failed to reconcile with local datastore: failed to create temporary datastore client: failed to read consistent index\"";
    assert_report(log, Verdict::Damaged, "db-open", "consistent index");
}
