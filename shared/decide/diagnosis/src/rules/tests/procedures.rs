// SPDX-License-Identifier: Apache-2.0

//! Expired certificates, changed addresses, restarts by the kubelet and separate restores.

use model::{
    CertificateRole, CgroupDriver, Distribution, MemberObservation, Probe, ProbeErrorKind,
};

use crate::report::Verdict;
use crate::rules::{assess, grouped};
use crate::testing::nodes::{
    CORRUPT_DB_PANIC, all_expired, cluster_over_ssh, expire, host, process, set_addresses,
    set_urls, stopped_by_kubelet, with_moved_members,
};
use crate::testing::{
    answered, assert_contains, cluster, crash_loop, fail_all_probes, finding_ids, findings, listed,
    member_mut, top_finding_id,
};

/// Returns the steps of a procedure, after checking that only the final check is outside the chain.
fn steps_of(commands: &[planner::Command]) -> Vec<&str> {
    assert_eq!(commands.len(), 2);
    commands.iter().flat_map(|it| it.split(" &&\n")).collect()
}

#[test]
fn expired_certificates_are_one_finding_with_only_this_distribution_s_tool() {
    use Distribution::{K3s, Kubeadm, Kubespray, Rke1, Rke2};
    let tools = [
        (Some(Kubeadm), "kubeadm certs renew all"),
        (Some(Kubespray), "ansible-playbook"),
        (Some(Rke1), "rke cert rotate"),
        (Some(Rke2), "/etc/rancher/rke2/rke2.yaml"),
        (Some(K3s), "/etc/rancher/k3s/k3s.yaml"),
        (None, "openssl x509"),
    ];
    for (distribution, _) in tools {
        let assessment = assess(all_expired(distribution));
        assert_eq!(assessment.verdict, Verdict::Degraded);
        assert_eq!(finding_ids(&assessment), ["cert-expired"; 3]);
        let groups = grouped(&assessment.findings);
        assert_eq!(groups.len(), 1);
        assert_eq!(groups[0].subject(), "members etcd-n1, etcd-n2, etcd-n3");
        let remedy = groups[0].merged().remedy;
        assert!(groups[0].merged().cause.contains("data intact"));
        assert_eq!(
            remedy.commands.last().unwrap(),
            "kubectl etcd-health --ssh n1"
        );
        let advice = remedy.text + &remedy.commands.concat();
        for (other, tool) in tools {
            assert_eq!(advice.contains(tool), other == distribution, "{advice}");
        }
    }
}

#[test]
fn kubeadm_renews_every_node_before_it_restarts_any() {
    let commands = findings(all_expired(Some(Distribution::Kubeadm)))
        .remove(0)
        .remedy
        .commands;
    let commands = steps_of(&commands);
    let steps = [
        "renew",
        "renew",
        "renew",
        "pkill",
        "pkill",
        "pkill",
        "admin.conf",
        "etcd-health",
    ];
    assert_eq!(commands.len(), steps.len());
    for (command, step) in commands.iter().zip(steps) {
        assert!(command.contains(step), "{command}");
    }
}

#[test]
fn a_file_that_no_port_shows_is_checked() {
    for (days, expected) in [(31, ""), (29, "cert-expiring"), (-1, "cert-expired")] {
        let mut observation = cluster_over_ssh(3, None);
        expire(&mut observation, 2, days);
        host(&mut observation, 2).certificates[0].role = CertificateRole::Client;
        assert_eq!(top_finding_id(observation), expected);
    }
}

#[test]
fn expiry_or_a_move_does_not_hide_damaged_data() {
    let mut expired = cluster_over_ssh(3, None);
    expire(&mut expired, 2, -3);
    for (mut observation, other) in [
        (expired, "cert-expired"),
        (with_moved_members(3, &[2]), "member-moved"),
    ] {
        crash_loop(member_mut(&mut observation, 2), &[CORRUPT_DB_PANIC]);
        assert_eq!(finding_ids(&assess(observation)), ["db-multiref", other]);
    }
}

#[test]
fn a_moved_member_gets_certificates_then_the_list_then_its_settings() {
    let mut half_done = with_moved_members(3, &[2]);
    set_urls(&mut half_done, 2, "10.0.0.2", "192.168.0.2");
    for observation in [with_moved_members(3, &[2]), half_done] {
        let found = findings(observation);
        assert_eq!(found.len(), 1, "{found:?}");
        let steps = [
            "IP:127.0.0.1,IP:192.168.0.2",
            "member update a100000000000002 --peer-urls=https://192.168.0.2:2380",
            r#"s/\b10\.0\.0\.2\b/192.168.0.2/g" /etc/etcd.env; systemctl daemon-reload; systemctl restart etcd.service"#,
            "kubectl etcd-health",
        ];
        let commands = steps_of(&found[0].remedy.commands);
        assert_eq!(commands.len(), steps.len());
        for (command, step) in commands.iter().zip(steps) {
            assert!(command.contains(step), "{command}");
        }
    }
}

#[test]
fn a_cluster_that_has_moved_as_a_whole_is_recovered() {
    let assessment = assess(with_moved_members(3, &[1, 2, 3]));
    assert_eq!(assessment.verdict, Verdict::Degraded);
    assert_eq!(finding_ids(&assessment), ["member-moved"; 3]);
    let commands = &assessment.findings[0].remedy.commands;
    assert!(commands[0].ends_with(" &&\nkubectl etcd-replace recover --ssh n1"));
    assert!(!commands.concat().contains("member update"));
}

#[test]
fn no_address_is_guessed_and_no_certificate_is_assumed() {
    let mut several = with_moved_members(3, &[2]);
    set_addresses(&mut several, 2, &["192.168.0.2", "192.168.1.2"]);
    let mut without_key = with_moved_members(3, &[2]);
    for file in &mut host(&mut without_key, 2).certificates {
        file.signing = None;
    }
    for (observation, words) in [(several, "several addresses"), (without_key, "CA's key")] {
        let remedy = findings(observation).remove(0).remedy;
        assert!(remedy.text.contains(words), "{remedy:?}");
        assert!(!remedy.text.contains("and all data"));
        assert_eq!(remedy.commands, ["kubectl etcd-health --ssh n1"]);
    }
}

#[test]
fn a_node_without_ip_is_listed_as_not_checked() {
    let mut observation = with_moved_members(3, &[2]);
    set_addresses(&mut observation, 2, &[]);
    let skipped = assess(observation).skipped_checks.remove(0);
    assert_eq!(
        [skipped.checks, skipped.members],
        [["address"], ["etcd-n2"]]
    );
}

#[test]
fn rke1_sets_no_data_aside_unless_the_other_members_have_a_quorum() {
    let mut observation = with_moved_members(3, &[1, 2, 3]);
    observation.access.distribution = Some(Distribution::Rke1);
    let remedy = findings(observation).remove(0).remedy;
    assert!(remedy.text.contains("restoring a snapshot") && remedy.commands.is_empty());
}

#[test]
fn a_node_that_was_not_visited_gets_the_login_of_the_others() {
    let mut observation = cluster_over_ssh(2, None);
    "ssh://ubuntu@n1:2222".clone_into(&mut process(&mut observation, 1).seen_on);
    member_mut(&mut observation, 2).process = None;
    let command = crate::commands::Commands(&observation).on_member(&observation.members[1], "id");
    assert_eq!(command, "ssh ssh://ubuntu@10.0.0.2:2222 sudo id");
}

#[test]
fn etcdctl_gets_a_terminal_to_ask_for_the_password() {
    let mut observation = with_moved_members(3, &[2]);
    observation.access.flags.push("--user root".to_owned());
    let commands = findings(observation).remove(0).remedy.commands;
    assert!(
        steps_of(&commands)[1].starts_with("ssh -t "),
        "{commands:?}"
    );
}

#[test]
fn a_log_file_is_read_by_its_path_alone() {
    let mut observation = cluster_over_ssh(1, Some(Distribution::Kubeadm));
    let mut pod = process(&mut observation, 1).clone();
    pod.log = answered(model::LogTail {
        source: "/0.log on ssh://root@10.0.0.1".to_owned(),
        lines: Vec::new(),
    });
    let command = crate::commands::Commands(&observation).log_command(&pod);
    assert!(command.ends_with("tail --lines 100 /0.log"), "{command}");
}

#[test]
fn nat_and_an_outdated_setting_are_not_moves() {
    let mut nat = cluster_over_ssh(3, None);
    for index in 1..=3 {
        let private = format!("192.168.0.{index}");
        set_addresses(&mut nat, index, &[&private]);
        set_urls(&mut nat, index, &format!("10.0.0.{index}"), &private);
    }
    assert_eq!(top_finding_id(nat.clone()), "");
    let mut updated = nat.clone();
    set_urls(&mut updated, 2, "192.168.0.2", "192.168.0.2");
    assert!(!finding_ids(&assess(updated)).contains(&"member-moved"));
    fail_all_probes(member_mut(&mut nat, 2), ProbeErrorKind::DialTimeout);
    assert_eq!(top_finding_id(nat), "member-unreachable");

    let mut outdated = cluster_over_ssh(3, None);
    set_urls(&mut outdated, 2, "10.9.9.9", "10.0.0.2");
    assert_eq!(top_finding_id(outdated), "");
}

#[test]
fn the_reasons_for_which_the_kubelet_stops_etcd_are_told_apart() {
    let cases = [
        (
            stopped_by_kubelet(|it| it.runtime_driver = Some(CgroupDriver::Cgroupfs)),
            "kubelet-cgroup-driver",
        ),
        (
            stopped_by_kubelet(|it| it.probe_ports = vec![2381]),
            "kubelet-probe",
        ),
        (
            stopped_by_kubelet(|it| it.has_kept_sandbox = true),
            "kubelet-probe",
        ),
        (stopped_by_kubelet(|_| {}), "kubelet-stops-etcd"),
    ];
    for (observation, id) in cases {
        let assessment = assess(observation);
        assert_eq!(finding_ids(&assessment), [id, "single-voter"]);
        assert_contains(&assessment.findings[0].cause, "leave the data intact");
    }
    let mut killed = stopped_by_kubelet(|it| it.last_termination.as_mut().unwrap().exit_code = 137);
    process(&mut killed, 1).oom_killed = true;
    assert_eq!(
        finding_ids(&assess(killed)),
        ["process-oom", "single-voter"]
    );

    let mut damaged = stopped_by_kubelet(|it| it.has_kept_sandbox = true);
    crash_loop(member_mut(&mut damaged, 1), &[CORRUPT_DB_PANIC]);
    assert!(
        findings(damaged)
            .iter()
            .all(|it| !it.remedy.text.contains("data intact"))
    );
}

#[test]
fn separately_restored_members_are_not_ordered_by_revision() {
    let mut observation = cluster_over_ssh(3, None);
    for index in 1..=3 {
        let member: &mut MemberObservation = member_mut(&mut observation, index);
        member.member_list = answered(vec![listed(index)]);
        member.listed.take_if(|_| index > 1);
        if let Probe::Answered { value, .. } = &mut member.linearizable_read {
            value.header.revision += i64::from(index == 2);
        }
    }
    let assessment = assess(observation.clone());
    assert_eq!(finding_ids(&assessment), ["restored-separately"]);
    let recoveries = [1, 2, 3]
        .map(|number| format!("kubectl etcd-replace recover --source etcd-n{number} --ssh n1"));
    assert!(assessment.findings[0].remedy.all_commands().eq(&recoveries));

    fail_all_probes(member_mut(&mut observation, 3), ProbeErrorKind::DialTimeout);
    let dry_run = "kubectl etcd-replace recover --dry-run --ssh n1";
    assert_eq!(findings(observation)[0].remedy.commands, [dry_run]);
}

#[test]
fn advice_offers_no_branch_that_the_report_rules_out() {
    let mut observation = cluster(3);
    crash_loop(member_mut(&mut observation, 2), &[CORRUPT_DB_PANIC]);
    let text = findings(observation).remove(0).remedy.text;
    assert!(
        text.starts_with("Replace") && !text.contains("no quorum"),
        "{text}"
    );
}
