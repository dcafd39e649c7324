// SPDX-License-Identifier: Apache-2.0

//! Tests the rules for etcd pods and their manifests.

use model::{
    Distribution, EtcdDeploymentSummary, KubernetesObservation, ManifestFile, ManifestFolder,
    MemberObservation, NodeObservation, Observation, PodEvent, PodFacts, ProbeErrorKind,
    ProcessKind, ProcessState, Termination,
};

use crate::report::Severity;
use crate::testing::{
    assert_contains, cluster, crash_loop, fail_all_probes, findings, flags_mut, member_mut, nodes,
    top_finding_id,
};

/// A healthy cluster in static pods, etcd-nI on node nI.
fn in_pods() -> Observation {
    let mut observation = cluster(3);
    for index in 1..=3 {
        let member = member_mut(&mut observation, index);
        member.node = Some(node(index));
        let process = member.process.as_mut().unwrap();
        process.kind = ProcessKind::Pod;
        process.name = format!("kube-system/etcd-n{index}");
        process.node = Some(format!("n{index}"));
        process.state_text = "Running".to_owned();
        process.pod = Some(PodFacts {
            phase: "Running".to_owned(),
            ready: Some(true),
            mirror: true,
            ..PodFacts::default()
        });
    }
    observation.kubernetes = Some(KubernetesObservation {
        server: "https://10.0.0.1:6443".to_owned(),
        reachable: Some(Ok(())),
        etcd: Some(EtcdDeploymentSummary {
            stateful_set: None,
            source: "kubeadm".to_owned(),
            distribution: Some(Distribution::Kubeadm),
            what: "kubeadm static pods".to_owned(),
            static_pods: true,
        }),
        nodes: (1..=3).map(node).collect(),
        ..KubernetesObservation::default()
    });
    observation
}

fn node(index: usize) -> NodeObservation {
    NodeObservation {
        name: format!("n{index}"),
        addresses: vec![format!("10.0.0.{index}")],
        roles: vec!["control-plane".to_owned()],
        ready: Some(true),
        ..NodeObservation::default()
    }
}

fn facts(member: &mut MemberObservation) -> &mut PodFacts {
    member.process.as_mut().unwrap().pod.as_mut().unwrap()
}

fn event(reason: &str, count: i64, last_at: &str) -> PodEvent {
    PodEvent {
        reason: reason.to_owned(),
        message: "Startup probe failed: HTTP probe failed with statuscode: 503".to_owned(),
        count,
        last_at: Some(last_at.parse().unwrap()),
    }
}

#[test]
fn healthy_pods_show_nothing() {
    assert_eq!(findings(in_pods()), []);
}

#[test]
fn a_rejected_pod_is_the_cause() {
    let mut observation = in_pods();
    let member = member_mut(&mut observation, 2);
    fail_all_probes(member, ProbeErrorKind::Refused);
    member.process.as_mut().unwrap().state = ProcessState::Exited;
    let pod = facts(member);
    pod.phase = "Failed".to_owned();
    pod.reason = Some("OutOfephemeral-storage".to_owned());
    pod.message = Some("requested: 104857600, capacity: 0".to_owned());
    let found = findings(observation);
    assert_eq!(found[0].id, "pod-rejected");
    assert!(found[0].evidence[0].text.contains("capacity: 0"));
    let command = &found[0].remedy.commands[0];
    assert!(command.contains("restart kubelet"), "{command}");

    // A reason on a running pod is not a rejection.
    let mut observation = in_pods();
    facts(member_mut(&mut observation, 2)).reason = Some("NodeAffinity".to_owned());
    assert_eq!(findings(observation), []);
}

#[test]
fn a_failed_image_pull_is_reported() {
    let mut observation = in_pods();
    let member = member_mut(&mut observation, 3);
    fail_all_probes(member, ProbeErrorKind::Refused);
    let process = member.process.as_mut().unwrap();
    process.state = ProcessState::Created;
    process.state_text = "ImagePullBackOff".to_owned();
    process.error = Some("Back-off pulling image".to_owned());
    assert_eq!(top_finding_id(observation.clone()), "pod-image");
    nodes::process(&mut observation, 3).state_text = "ContainerCreating".to_owned();
    assert_eq!(top_finding_id(observation), "process-created");
}

#[test]
fn a_recent_failed_mount_is_reported() {
    let mut observation = in_pods();
    let member = member_mut(&mut observation, 2);
    fail_all_probes(member, ProbeErrorKind::Refused);
    let process = member.process.as_mut().unwrap();
    process.state = ProcessState::Created;
    process.state_text = "ContainerCreating".to_owned();
    process.started_at = None;
    let mut mount = event("FailedMount", 7, "2026-11-22T07:58:00Z");
    mount.message =
        "hostPath type check failed: /etc/kubernetes/pki/etcd is not a directory".to_owned();
    facts(member).events = vec![mount];
    let found = findings(observation.clone());
    assert_eq!(found[0].id, "pod-cannot-start");
    assert_contains(&found[0].evidence[0].text, "/etc/kubernetes/pki/etcd");
    // An old event is ignored.
    let events = &mut facts(member_mut(&mut observation, 2)).events;
    events[0].last_at = Some("2026-11-22T07:30:00Z".parse().unwrap());
    assert_eq!(top_finding_id(observation), "process-created");
}

/// kubeadm labels no node for etcd.
#[test]
fn a_control_plane_node_needs_a_member_only_with_static_pods() {
    let mut observation = in_pods();
    let kubernetes = observation.kubernetes.as_mut().unwrap();
    kubernetes.nodes.push(node(4));
    assert_eq!(top_finding_id(observation.clone()), "node-without-member");
    // Without static pods, a control-plane node need not run etcd.
    let kubernetes = observation.kubernetes.as_mut().unwrap();
    kubernetes.etcd.as_mut().unwrap().static_pods = false;
    assert_eq!(findings(observation), []);
}

#[test]
fn failing_probes_count_when_they_are_many_and_fresh() {
    // The observation is taken at 08:00.
    for (count, last_at, fires) in [
        (3, "2026-11-22T07:58:00Z", true),
        (2, "2026-11-22T07:58:00Z", false),
        (9, "2026-11-22T07:30:00Z", false),
    ] {
        let mut observation = in_pods();
        facts(member_mut(&mut observation, 1)).events = vec![event("Unhealthy", count, last_at)];
        let found = findings(observation);
        let fired = found.iter().any(|f| f.id == "pod-probes-fail");
        assert_eq!(fired, fires, "{count} at {last_at}");
        assert!(found.iter().all(|f| f.severity == Severity::Warning));
    }
    // Failed probes of the previous run are ignored.
    let mut observation = in_pods();
    let member = member_mut(&mut observation, 1);
    facts(member).events = vec![event("Unhealthy", 9, "2026-11-22T07:50:00Z")];
    member.process.as_mut().unwrap().started_at = Some("2026-11-22T07:55:00Z".parse().unwrap());
    assert_eq!(findings(observation), []);
}

#[test]
fn the_termination_message_explains_a_crashed_container() {
    let mut observation = in_pods();
    let member = member_mut(&mut observation, 2);
    fail_all_probes(member, ProbeErrorKind::Refused);
    member.process.as_mut().unwrap().state = ProcessState::Restarting;
    facts(member).last_termination = Some(Termination {
        exit_code: 127,
        reason: Some("ContainerCannotRun".to_owned()),
        message: Some("exec: \"etcdd\": executable file not found".to_owned()),
        ..Termination::default()
    });
    assert_eq!(
        top_finding_id(observation.clone()),
        "pod-termination-message"
    );
    facts(member_mut(&mut observation, 2)).last_termination = None;
    assert_eq!(top_finding_id(observation), "process-restarting");
}

/// A kubelet reports some seconds late.
#[test]
fn a_stale_crash_loop_status_is_only_informational() {
    let mut observation = in_pods();
    let process = nodes::process(&mut observation, 2);
    process.state = ProcessState::Restarting;
    process.state_text = "CrashLoopBackOff".to_owned();
    let found = findings(observation);
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!(found[0].severity, Severity::Info);
}

/// A static pod's restart count is never reset.
#[test]
fn a_reboot_is_not_reported_as_repeated_restarts() {
    for (since, fires) in [
        ("2026-11-20T07:00:00Z", false),
        ("2026-11-22T06:30:00Z", true),
    ] {
        let mut observation = in_pods();
        let member = member_mut(&mut observation, 1);
        let process = member.process.as_mut().unwrap();
        process.restart_count = Some(9);
        process.started_at = Some("2026-11-22T07:55:00Z".parse().unwrap());
        facts(member).last_termination = Some(Termination {
            exit_code: 255,
            started_at: Some(since.parse().unwrap()),
            finished_at: Some("2026-11-22T07:54:00Z".parse().unwrap()),
            ..Termination::default()
        });
        let found = findings(observation);
        let fired = found.iter().any(|f| f.id == "process-restarts");
        assert_eq!(fired, fires, "{since}: {found:?}");
    }
}

#[test]
fn a_missing_mirror_pod_is_reported() {
    let mut observation = in_pods();
    let member = member_mut(&mut observation, 3);
    fail_all_probes(member, ProbeErrorKind::Refused);
    member.process = None;
    assert_eq!(top_finding_id(observation.clone()), "static-pod-missing");
    // Only access through the Kubernetes API reads the pods.
    let mut unseen = observation.clone();
    for member in &mut unseen.members {
        if let Some(process) = &mut member.process {
            process.pod = None;
        }
    }
    assert_eq!(top_finding_id(unseen), "member-refused");
    // Where etcd is no static pod, its absence from the pods says nothing.
    let kubernetes = observation.kubernetes.as_mut().unwrap();
    kubernetes.etcd.as_mut().unwrap().static_pods = false;
    assert_eq!(top_finding_id(observation), "member-refused");
}

fn with_folder(files: Vec<ManifestFile>) -> Observation {
    let mut observation = in_pods();
    observation.manifest_folders = vec![ManifestFolder {
        node: Some("n2".to_owned()),
        path: "/etc/kubernetes/manifests".to_owned(),
        files,
    }];
    observation
}

fn manifest(name: &str) -> ManifestFile {
    let config = nodes::process(&mut in_pods(), 2).config.clone();
    ManifestFile {
        name: name.to_owned(),
        config: Some(config),
        ..ManifestFile::default()
    }
}

#[test]
fn a_copy_with_another_data_directory_is_not_moved_unseen() {
    let files = [
        ("etcd.yaml", "/var/lib/etcd"),
        ("etcd.yaml.new", "/var/lib/restored"),
    ];
    let files = files.map(|(name, path)| ManifestFile {
        data_dir: Some(path.to_owned()),
        ..manifest(name)
    });
    let found = findings(with_folder(files.into())).remove(0);
    assert_contains(&found.cause, "different data directories");
    assert_contains(&found.evidence[1].text, "/var/lib/restored");
    assert!(found.remedy.commands.is_empty());
}

#[test]
fn a_copy_in_the_manifest_folder_is_found_and_named() {
    assert_eq!(findings(with_folder(vec![manifest("etcd.yaml")])), []);
    let found = findings(with_folder(vec![
        manifest("etcd.yaml"),
        manifest("etcd.yaml.backup"),
    ]));
    assert_eq!(found[0].id, "manifest-extra");
    assert_contains(&found[0].cause, "etcd.yaml.backup");
    assert_eq!(
        found[0].remedy.commands,
        [
            "ssh n2 sudo mv --no-clobber /etc/kubernetes/manifests/etcd.yaml.backup \
             /etc/kubernetes/"
        ]
    );
    // The API server's events may have an etcd of their own.
    let mut events = manifest("etcd-events.yaml");
    let config = events.config.as_mut().unwrap();
    for (flag, value) in [
        ("data-dir", "/var/lib/etcd-events"),
        ("listen-client-urls", "https://0.0.0.0:12379"),
        ("listen-peer-urls", "https://0.0.0.0:12380"),
    ] {
        config.flags.insert(flag.to_owned(), value.to_owned());
    }
    assert_eq!(
        findings(with_folder(vec![manifest("etcd.yaml"), events])),
        []
    );
    // The names do not show which manifest is the right one.
    let found = findings(with_folder(vec![manifest("a.yaml"), manifest("b.yaml")]));
    assert_eq!(found[0].id, "manifest-extra");
    assert!(found[0].remedy.commands.is_empty());
}

#[test]
fn an_invalid_or_unapplied_manifest_is_reported() {
    let broken = ManifestFile {
        data_dir: None,
        name: "etcd.yaml".to_owned(),
        config: None,
        problem: Some("did not find expected key".to_owned()),
    };
    assert_eq!(
        top_finding_id(with_folder(vec![broken])),
        "manifest-unreadable"
    );
    // The variables that the kubelet adds for a Service called etcd are not settings.
    let mut with_service = with_folder(vec![manifest("etcd.yaml")]);
    let runs = flags_mut(&mut with_service, 2);
    runs.insert("service-host".to_owned(), "10.96.0.9".to_owned());
    assert_eq!(findings(with_service), []);
    let mut changed = manifest("etcd.yaml");
    let flags = &mut changed.config.as_mut().unwrap().flags;
    flags.insert("quota-backend-bytes".to_owned(), "8589934592".to_owned());
    flags.insert("root-password".to_owned(), "hunter2".to_owned());
    let found = findings(with_folder(vec![changed]));
    assert_eq!(found[0].id, "manifest-not-applied");
    assert_contains(
        &found[0].evidence[0].text,
        "--quota-backend-bytes: 8589934592 in the file, nothing in the pod",
    );
    assert!(!found[0].evidence[0].text.contains("hunter2"));
}

#[test]
fn a_pod_without_an_exit_code_is_called_killed_only_if_its_log_just_ends() {
    let is_called_killed = |log: &[&str]| {
        let mut observation = in_pods();
        let member = member_mut(&mut observation, 2);
        crash_loop(member, log);
        member.process.as_mut().unwrap().exit_code = None;
        let findings = findings(observation);
        let json = serde_json::to_string(&findings).unwrap();
        json.contains("probably killed")
    };
    let log = include_str!("../../../../../../tests/fixtures/logs/3.5.16/one-down.log");
    let lines = Vec::from_iter(log.lines());
    let before = |text: &str| &lines[..lines.iter().rposition(|it| it.contains(text)).unwrap()];
    let serving = before("received signal");
    assert!(is_called_killed(serving));
    assert!(!is_called_killed(&lines), "a regular shutdown");
    assert!(!is_called_killed(before("serving client")));
    assert!(!is_called_killed(&[serving, &["panic: unknown"]].concat()));
    assert!(!is_called_killed(&[]));
}
