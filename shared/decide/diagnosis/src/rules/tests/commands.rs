// SPDX-License-Identifier: Apache-2.0

//! Tests that the commands in remedies carry the access flags and suit the member's runtime.

use model::{
    Distribution, EtcdDeploymentSummary, KubernetesObservation, Observation, ProbeErrorKind,
    ProcessKind, ProcessState, Via,
};

use crate::report::Finding;
use crate::rules::Commands;
use crate::testing::*;

fn with_flags(flags: &[&str]) -> Observation {
    let mut observation = cluster(3);
    observation.access.flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
    observation
}

/// Makes every member run in a pod of this distribution.
fn in_pods(observation: &mut Observation, source: Distribution) {
    for member in &mut observation.members {
        let process = member.process.as_mut().unwrap();
        process.kind = ProcessKind::Pod;
        process.name = format!("kube-system/{}", member.label);
    }
    observation.kubernetes = Some(KubernetesObservation {
        etcd: Some(EtcdDeploymentSummary {
            distribution: Some(source),
            static_pods: true,
            ..EtcdDeploymentSummary::default()
        }),
        ..KubernetesObservation::default()
    });
}

/// The commands of the only finding.
fn commands(observation: Observation) -> Vec<planner::Command> {
    let mut found = findings(observation);
    assert_eq!(found.len(), 1, "{found:?}");
    found.remove(0).remedy.commands
}

const KUBE_FLAGS: &[&str] = &[
    "--kubeconfig /me/prod",
    "--context prod",
    "--namespace etcd",
    "--kube-user admin",
    "--kube-insecure-skip-tls-verify",
    "--cacert /pki/ca.pem",
];
const KUBECTL_PREFIX: &str =
    "kubectl --kubeconfig /me/prod --context prod --user admin --insecure-skip-tls-verify";

#[test]
fn kubectl_commands_carry_the_kubeconfig_flags() {
    let mut observation = with_flags(KUBE_FLAGS);
    in_pods(&mut observation, Distribution::Kubeadm);
    let flags = flags_mut(&mut observation, 2);
    for (name, file) in [
        ("trusted-ca-file", "ca.crt"),
        ("cert-file", "server.crt"),
        ("key-file", "server.key"),
    ] {
        flags.insert(name.to_owned(), format!("/pki/{file}"));
    }
    assert_eq!(
        Commands(&observation).etcdctl(Some(id(2)), "alarm list"),
        format!(
            "{KUBECTL_PREFIX} exec --namespace kube-system etcd-n2 -- etcdctl --cacert=/pki/ca.crt \
             --cert=/pki/server.crt --key=/pki/server.key alarm list"
        )
    );
    let member = member_mut(&mut observation, 2);
    fail_all_probes(member, ProbeErrorKind::Refused);
    member.process.as_mut().unwrap().state = ProcessState::Restarting;
    // For a stopped container, kubectl shows the last run. There may be no run before that.
    assert_eq!(
        commands(observation)[0],
        format!("{KUBECTL_PREFIX} logs --namespace kube-system etcd-n2 --tail 100")
    );
}

#[test]
fn docker_commands_use_the_context_for_its_certificates() {
    let observation = with_flags(&["--docker-context prod"]);
    assert_eq!(
        Commands(&observation).etcdctl(Some(id(2)), "alarm list"),
        "docker --context prod exec --env ETCDCTL_API=3 etcd etcdctl alarm list"
    );
}

/// On a node only its own member has a process.
#[test]
fn a_backup_uses_the_members_endpoint_even_without_a_visible_process() {
    let mut observation = with_flags(&[]);
    observation.access.via = Via::Local;
    for index in 1..=3 {
        let member = member_mut(&mut observation, index);
        if index == 1 {
            let process = member.process.as_mut().unwrap();
            process.kind = ProcessKind::LocalProcess;
            process.seen_on = "this machine".to_owned();
            let flags = &mut process.config.flags;
            flags.insert("cert-file".to_owned(), "/pki/server.crt".to_owned());
        } else {
            member.process = None;
        }
    }
    let run = crate::commands::Commands(&observation);
    let commands: Vec<_> = observation
        .members
        .iter()
        .flat_map(|member| run.backup_commands(member))
        .collect();
    for index in 1..=3 {
        assert_eq!(
            commands[index - 1],
            format!(
                "ETCDCTL_API=3 ETCDCTL_ENDPOINTS=https://10.0.0.{index}:2379 \
                 ETCDCTL_CERT=/pki/server.crt etcdctl snapshot save etcd-n{index}.snapshot"
            )
        );
    }
}

#[test]
fn on_a_node_the_certificate_of_its_stopped_container_serves_for_the_others() {
    let mut observation = with_flags(&[]);
    observation.access.via = Via::Local;
    let process = nodes::process(&mut observation, 1);
    process.name = "k8s_etcd_etcd-n1_kube-system_1_0".to_owned();
    process.state = ProcessState::Exited;
    process.seen_on = "unix:///var/run/docker.sock".to_owned();
    let flags = &mut process.config.flags;
    flags.insert("cert-file".to_owned(), "/pki/server.crt".to_owned());
    let second = member_mut(&mut observation, 2);
    second.process = None;
    let id = second.id();
    assert_eq!(
        Commands(&observation).etcdctl(id, "alarm list"),
        "ETCDCTL_API=3 ETCDCTL_ENDPOINTS=https://10.0.0.2:2379 ETCDCTL_CERT=/pki/server.crt etcdctl \
         alarm list"
    );
}

#[test]
fn member_names_are_shell_quoted() {
    let mut observation = cluster(3);
    let member = member_mut(&mut observation, 2);
    crash_loop(
        member,
        &["panic: freepages: failed to get all reachable pages (page 5: multiple references)"],
    );
    let name = "a$(reboot)'b";
    member.label = name.to_owned();
    member.process.as_mut().unwrap().config.flags.remove("name");
    member.listed.as_mut().unwrap().name = name.to_owned();
    let found = findings(observation);
    let command = &found[0].remedy.commands[0];
    let wanted = r"kubectl etcd-replace node 'a$(reboot)'\''b' ";
    assert!(command.starts_with(wanted), "{command}");
}

fn corrupt_member_finding(source: Distribution) -> Finding {
    let mut observation = cluster(3);
    in_pods(&mut observation, source);
    observation.access.via = model::Via::Endpoints;
    crash_loop(
        member_mut(&mut observation, 2),
        &["panic: freepages: failed to get all reachable pages (page 5: multiple references)"],
    );
    findings(observation).remove(0)
}

#[test]
fn a_managed_member_gets_the_procedure_of_its_distribution() {
    let advises_plugin = |finding: &Finding| {
        let mut commands = finding.remedy.commands.iter();
        commands.any(|command| command.contains("etcd-replace"))
    };
    assert!(advises_plugin(&corrupt_member_finding(
        Distribution::Kubeadm
    )));
    assert!(
        corrupt_member_finding(Distribution::Rke2).remedy.commands[0]
            .ends_with("--ssh '{address}'")
    );
    for (source, words) in [
        (Distribution::OpenShift, "etcd operator"),
        (Distribution::Operator, "volume claim"),
    ] {
        let finding = corrupt_member_finding(source);
        assert!(!advises_plugin(&finding), "{source:?}");
        assert!(
            finding.remedy.text.contains(words),
            "{source:?}: {finding:?}"
        );
    }
}

/// Recorded on kubeadm 1.34.3 after the database of n2 was corrupted. It has no log lines.
#[test]
fn a_node_that_fails_with_its_member_is_reached_over_ssh() {
    let mut observation: Observation =
        serde_json::from_str(include_str!("kubeadm-not-ready.json")).unwrap();
    let commands =
        |o: &Observation| Vec::from_iter(findings(o.clone())[0].remedy.all_commands().cloned());
    assert_eq!(top_finding_id(observation.clone()), "node-down-with-member");
    assert_eq!(
        commands(&observation),
        [
            "kubectl etcd-health --ssh '{address}'",
            "kubectl etcd-replace remove n2 --destroyed n2"
        ]
    );
    let panic = "panic: freepages: failed to get all reachable pages (page 5: multiple references)";
    set_log(&mut observation.members[1], &[panic]);
    assert_eq!(
        commands(&observation),
        ["kubectl etcd-replace node n2 --ssh '{address}'"]
    );
    assert!(
        crate::rules::assess(observation.clone())
            .summary
            .contains("is down (n2)")
    );
    // Before 1.33 the node does not depend on its member, so the machine may be gone.
    observation.kubernetes.as_mut().unwrap().version = Some("v1.32.9".to_owned());
    assert_eq!(commands(&observation), [""; 0]);
}

#[test]
fn no_start_is_advised_with_force_new_cluster() {
    for down in [1, 2] {
        let mut observation = cluster(3);
        for index in 3 - down..3 {
            let member = member_mut(&mut observation, index + 1);
            fail_all_probes(member, ProbeErrorKind::Refused);
            let process = member.process.as_mut().unwrap();
            process.state = ProcessState::Exited;
            let flags = &mut process.config.flags;
            flags.insert("force-new-cluster".to_owned(), "true".to_owned());
        }
        if down == 2 {
            isolate(member_mut(&mut observation, 1));
        }
        let report = crate::rules::assess(observation);
        let found = report.findings;
        let all: Vec<_> = found.iter().flat_map(|f| &f.remedy.commands).collect();
        assert!(!all.iter().any(|c| c.contains(" start ")), "{all:?}");
        let text = &report.plan.steps[0].remedy.text;
        assert!(
            text.starts_with("Remove force-new-cluster from the settings of"),
            "{text}"
        );
    }
}

#[test]
fn a_kubelet_s_container_gets_no_restart_policy_of_its_own() {
    let mut observation = cluster(3);
    let process = nodes::process(&mut observation, 2);
    process.restart_policy = Some("no".to_owned());
    assert_eq!(top_finding_id(observation.clone()), "restart-policy");
    let verdict = crate::rules::assess(observation.clone()).verdict;
    assert_eq!(verdict, crate::report::Verdict::Warning);
    nodes::process(&mut observation, 2).name = "k8s_etcd_etcd-n2_x_0".to_owned();
    assert_eq!(findings(observation), []);
}

#[test]
fn a_snapshot_is_downloaded_and_its_remote_copy_is_cleared() {
    let snapshot_commands = |observation: &Observation| {
        let id = observation.members[1].id();
        Commands(observation).snapshot(id, "/s/a.db".as_ref())
    };
    let mut observation = with_flags(&[]);
    let process = nodes::process(&mut observation, 2);
    process.seen_on = "unix:///a".to_owned();
    let in_container = [
        "mkdir -p -m 700 /s",
        "docker -H unix:///a exec --user 0 --env ETCDCTL_API=3 etcd etcdctl snapshot save /a.db",
        "docker -H unix:///a cp etcd:/a.db /s/a.db",
        "empty=$(mktemp) && docker -H unix:///a cp \"$empty\" etcd:/a.db && rm \"$empty\"",
        "kubectl etcd-health db /s/a.db",
    ];
    assert_eq!(snapshot_commands(&observation), in_container);

    let flags = flags_mut(&mut observation, 2);
    flags.insert("data-dir".to_owned(), "/var/lib/etcd".to_owned());
    in_pods(&mut observation, Distribution::Kubeadm);
    let in_pod = [
        "mkdir -p -m 700 /s",
        "kubectl exec --namespace kube-system etcd-n2 -- etcdctl snapshot save /var/lib/etcd/a.db",
        "(umask 077; sudo cat /var/lib/etcd/a.db > /s/a.db)",
        "sudo rm /var/lib/etcd/a.db",
        "kubectl etcd-health db /s/a.db",
    ];
    assert_eq!(snapshot_commands(&observation), in_pod);

    observation.access.flags = vec!["--cert /c".to_owned(), "--user root".to_owned()];
    let from_here = [
        "mkdir -p -m 700 /s",
        "ETCDCTL_API=3 ETCDCTL_ENDPOINTS=https://10.0.0.2:2379 ETCDCTL_CERT=/c ETCDCTL_USER=root \
         etcdctl snapshot save /s/a.db",
        "kubectl etcd-health db /s/a.db",
    ];
    assert_eq!(snapshot_commands(&observation), from_here);
}

#[test]
fn without_a_kubeconfig_the_advice_names_each_host() {
    let mut observation = cluster(2);
    (observation.access.via, observation.kubernetes) = (model::Via::Endpoints, None);
    observation.access.flags = vec!["--endpoints https://10.0.0.1:2379".to_owned()];
    assert_eq!(
        crate::rules::Commands(&observation).health_over_ssh(),
        "kubectl etcd-health --endpoints https://10.0.0.1:2379 --ssh 10.0.0.1 --ssh 10.0.0.2"
    );
}
