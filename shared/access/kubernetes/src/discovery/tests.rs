// SPDX-License-Identifier: Apache-2.0

//! Runs the discovery on the recorded and constructed API objects in `tests/fixtures/api`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use diagnosis::testing;
use model::{
    Distribution, EtcdDeploymentSummary, KubernetesObservation, ProcessKind, ProcessState,
};

use super::sources::{Discovery, discover};
use crate::model::{ApiObjects, Placement};

fn fixture_directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/fixtures/api")
}

fn discover_fixture(name: &str) -> Discovery {
    let path = fixture_directory().join(format!("{name}.json"));
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{name}: {error}"));
    let objects: ApiObjects = serde_json::from_str(&text).unwrap_or_else(|e| panic!("{name}: {e}"));
    discover(&objects).unwrap_or_else(|| panic!("{name}: nothing"))
}

/// (fixture, source, placement, number of pods, number of etcd nodes, first endpoint)
const CASES: &[(&str, &str, Placement, usize, usize, &str)] = &[
    (
        "kubeadm-1.20",
        "kubeadm",
        Placement::StaticPods,
        3,
        3,
        "https://10.78.2.11:2379",
    ),
    (
        "kubeadm-1.20-crash-loop",
        "kubeadm",
        Placement::StaticPods,
        3,
        3,
        "https://10.78.2.11:2379",
    ),
    (
        "kubeadm-1.29-rejected",
        "kubeadm",
        Placement::StaticPods,
        3,
        3,
        "https://10.0.0.11:2379",
    ),
    (
        "kubeadm-1.29",
        "kubeadm",
        Placement::StaticPods,
        3,
        3,
        "https://10.134.0.11:2379",
    ),
    (
        "kubeadm-1.31",
        "kubeadm",
        Placement::StaticPods,
        3,
        3,
        "https://10.134.0.11:2379",
    ),
    (
        "kubeadm-1.34",
        "kubeadm",
        Placement::StaticPods,
        3,
        3,
        "https://10.134.0.11:2379",
    ),
    (
        "kind-1.36",
        "kubeadm",
        Placement::StaticPods,
        1,
        1,
        "https://172.18.0.2:2379",
    ),
    (
        "rke2-1.28",
        "rke2",
        Placement::StaticPods,
        3,
        3,
        "https://10.1.0.11:2379",
    ),
    (
        "kops-1.29",
        "kops",
        Placement::StaticPods,
        3,
        3,
        "https://172.20.32.10:4001",
    ),
    (
        "openshift-4.16",
        "openshift",
        Placement::StaticPods,
        3,
        3,
        "https://192.168.126.11:2379",
    ),
    (
        "talos-1.34",
        "talos",
        Placement::Nodes,
        0,
        3,
        "https://10.5.0.2:2379",
    ),
    (
        "k3s-1.30-etcd",
        "node-role",
        Placement::Nodes,
        0,
        3,
        "https://10.6.0.1:2379",
    ),
    (
        "rke1-1.20",
        "node-role",
        Placement::Nodes,
        0,
        3,
        "https://10.78.0.11:2379",
    ),
    (
        "kubespray-1.30",
        "external",
        Placement::Nodes,
        0,
        3,
        "https://10.10.0.1:2379",
    ),
    (
        "kubeadm-1.27-external-etcd",
        "external",
        Placement::External,
        0,
        2,
        "https://10.9.1.1:2379",
    ),
    (
        "hypershift-4.17",
        "pods",
        Placement::Pods,
        3,
        3,
        "https://etcd-0.etcd-discovery.clusters-demo.svc:2379",
    ),
    (
        "stateful-set-1.30",
        "pods",
        Placement::Pods,
        3,
        3,
        "http://my-etcd-0.my-etcd-headless.databases.svc.cluster.local:2379",
    ),
    ("hosted-several-1.30", "pods", Placement::Nowhere, 0, 0, ""),
    ("k3s-1.30-sqlite", "none", Placement::Nowhere, 0, 1, ""),
    ("eks-1.33", "none", Placement::Nowhere, 0, 0, ""),
    ("gke-1.32", "none", Placement::Nowhere, 0, 0, ""),
    ("aks-1.31", "none", Placement::Nowhere, 0, 0, ""),
    ("microk8s-1.29", "none", Placement::Nowhere, 0, 0, ""),
    ("k0s-1.31", "none", Placement::Nowhere, 0, 0, ""),
];

#[test]
fn every_fixture_has_a_case_and_is_found() {
    let files: BTreeSet<String> = fs::read_dir(fixture_directory())
        .unwrap()
        .flatten()
        .filter_map(|entry| {
            let name = entry.file_name().into_string().ok()?;
            name.strip_suffix(".json").map(str::to_owned)
        })
        .collect();
    let named: BTreeSet<String> = CASES.iter().map(|case| case.0.to_owned()).collect();
    assert_eq!(files, named);
    for (name, source, placement, pods, nodes, endpoint) in CASES {
        let Discovery {
            source: matched_source,
            deployment: found,
            nodes: etcd_nodes,
        } = discover_fixture(name);
        let first = found
            .endpoints
            .first()
            .map(ToString::to_string)
            .unwrap_or_default();
        assert_eq!(
            (
                matched_source,
                found.placement,
                found.pods.len(),
                etcd_nodes.len(),
                first.as_str()
            ),
            (*source, *placement, *pods, *nodes, *endpoint),
            "{name}: {}",
            found.description
        );
        // RKE2 and k3s add conditions that are True on a healthy node.
        assert!(etcd_nodes.iter().all(|n| n.pressures.is_empty()), "{name}");
        if *placement == Placement::Nowhere {
            assert!(!found.notes.is_empty(), "{name} says why there is none");
        }
    }
}

#[test]
fn the_other_etcd_clusters_of_kops_are_reported_with_their_ports() {
    let text = fs::read_to_string(fixture_directory().join("kops-1.29.json")).unwrap();
    for (name, port) in [("events", 4002), ("leases", 4004)] {
        let text = text.replace("etcd-manager-events", &format!("etcd-manager-{name}"));
        let found = discover(&serde_json::from_str(&text).unwrap())
            .unwrap()
            .deployment;
        let notes = found.notes.join("; ");
        assert!(notes.contains(&format!("{name} on port {port}")), "{notes}");
        assert_eq!(notes.matches("separate etcd").count(), 1, "{notes}");
    }
}

#[test]
fn a_note_explains_why_no_etcd_is_visible() {
    for (name, words) in [
        ("eks-1.33", "managed by Amazon EKS"),
        ("gke-1.32", "managed by Google GKE"),
        ("aks-1.31", "managed by Azure AKS"),
        ("microk8s-1.29", "dqlite"),
        ("k3s-1.30-sqlite", "sqlite"),
        ("k0s-1.31", "on a controller"),
        ("hosted-several-1.30", "choose one with `--namespace"),
    ] {
        let notes = discover_fixture(name).deployment.notes.join("; ");
        assert!(notes.contains(words), "{name}: {notes}");
    }
}

#[test]
fn a_crash_loop_is_read_with_its_last_termination() {
    let found = discover_fixture("kubeadm-1.20-crash-loop").deployment;
    let pod = &found.pods[0];
    assert_eq!(pod.process.state, ProcessState::Restarting);
    assert_eq!(pod.process.state_text, "CrashLoopBackOff");
    assert_eq!(pod.process.exit_code, Some(2));
    let facts = pod.process.pod.as_ref().unwrap();
    assert!(facts.mirror);
    assert_eq!(facts.ready, Some(false));
    assert_eq!(facts.last_termination.as_ref().unwrap().exit_code, 2);
    assert!(!pod.is_running() && found.pods[1].is_running());
}

#[test]
fn a_rejected_pod_counts_as_exited_despite_its_container_status() {
    let found = discover_fixture("kubeadm-1.29-rejected").deployment;
    let process = &found.pods[1].process;
    assert_eq!(process.state, ProcessState::Exited);
    assert_eq!(process.state_text, "OutOfephemeral-storage");
}

#[test]
fn settings_are_read_from_scripts_variables_and_environment() {
    let openshift = discover_fixture("openshift-4.16").deployment;
    let config = &openshift.pods[1].process.config;
    assert_eq!(openshift.pods[1].container, "etcd");
    assert_eq!(config.get("name"), Some("master-1"));
    assert_eq!(
        config.get("initial-advertise-peer-urls"),
        Some("https://192.168.126.12:2380")
    );
    assert_eq!(config.get("cacert"), None, "a flag of another program");
    let hosted = discover_fixture("hypershift-4.17").deployment;
    assert_eq!(hosted.pods[0].process.config.get("name"), Some("etcd-0"));
    let chart = discover_fixture("stateful-set-1.30").deployment;
    assert_eq!(chart.pods[2].process.config.get("name"), Some("my-etcd-2"));
    assert!(
        chart.description.contains("a Helm chart"),
        "{}",
        chart.description
    );
    let rke2 = discover_fixture("rke2-1.28").deployment;
    assert_eq!(
        rke2.pods[0].process.config.config_file.as_deref(),
        Some("/var/lib/rancher/rke2/server/db/etcd/config")
    );
}

/// The target is a tenant's etcd, not that of the hosting cluster.
#[test]
fn a_namespace_excludes_the_etcd_on_the_nodes() {
    let mut checked_cases = 0;
    for (name, source, ..) in CASES {
        if !matches!(*source, "talos" | "node-role" | "none") {
            continue;
        }
        let text = fs::read_to_string(fixture_directory().join(format!("{name}.json"))).unwrap();
        let mut objects: ApiObjects = serde_json::from_str(&text).unwrap();
        objects.pods.clear();
        objects.of_one_namespace = true;
        let found = discover(&objects).unwrap().deployment;
        assert_eq!(found.endpoints, [], "{name}");
        checked_cases += 1;
    }
    assert!(checked_cases > 1);
}

/// The advice for a corrupt second member, on the distribution that is recognized from `found`.
fn advice(found: Discovery, expected: Distribution) -> String {
    assert_eq!(found.deployment.distribution, Some(expected));
    let mut observation = testing::cluster(3);
    let panic = "panic: freepages: failed to get all reachable pages (page 7: multiple references)";
    testing::crash_loop(testing::member_mut(&mut observation, 2), &[panic]);
    for (index, member) in observation.members.iter_mut().enumerate() {
        member.node = found.nodes.get(index).cloned();
        member.process.as_mut().unwrap().kind = ProcessKind::LocalProcess;
    }
    observation.kubernetes = Some(KubernetesObservation {
        etcd: Some(EtcdDeploymentSummary {
            distribution: found.deployment.distribution,
            ..EtcdDeploymentSummary::default()
        }),
        ..KubernetesObservation::default()
    });
    let remedy = testing::findings(observation).remove(0).remedy;
    format!("{}\n{}", remedy.text, remedy.commands.join("\n"))
}

#[track_caller]
fn assert_steps(advice: &str, steps: &[&str]) {
    assert!(!advice.contains("etcd-replace"), "{advice}");
    let mut rest = advice;
    for step in steps {
        let found = rest.split_once(step);
        (_, rest) = found.unwrap_or_else(|| panic!("{step:?} is missing or too early:\n{advice}"));
    }
}

#[test]
fn k0s_gets_a_token_before_the_member_leaves() {
    let steps = [
        "k0scontroller.service on etcd-n2",
        "ssh ssh://root@10.0.0.3 sudo k0s token create --role=controller",
        "ssh ssh://root@10.0.0.2 sudo systemctl stop k0scontroller",
        "ssh ssh://root@10.0.0.3 sudo k0s etcd leave --peer-address 10.0.0.2",
        "ssh ssh://root@10.0.0.2 sudo mv -T /var/lib/k0s/etcd /var/lib/k0s/etcd.before-20261122T080000Z",
        "ssh ssh://root@10.0.0.2 sudo k0s start",
    ];
    assert_steps(
        &advice(discover_fixture("k0s-1.31"), Distribution::K0s),
        &steps,
    );
}

#[test]
fn canonical_kubernetes_rejoins_through_its_arguments_file() {
    // These nodes are not recorded from a cluster. Neither etcd nor the API server runs as a pod.
    let nodes = [
        (1, "control-plane"),
        (2, "control-plane"),
        (3, "control-plane"),
        (4, "worker"),
    ];
    let nodes = nodes.map(|(number, role)| {
        serde_json::json!({
            "metadata": {
                "name": format!("node-{number}"),
                "labels": {"k8sd.io/role": role, format!("node-role.kubernetes.io/{role}"): ""},
            },
            "status": {
                "addresses": [{"type": "InternalIP", "address": format!("10.0.0.{number}")}],
                "conditions": [{"type": "Ready", "status": "True"}],
            },
        })
    });
    let objects = serde_json::json!({"version": "v1.34.1", "nodes": nodes});
    let found = discover(&serde_json::from_value(objects).unwrap()).unwrap();
    assert_eq!(
        (found.nodes.len(), found.deployment.endpoints.len()),
        (3, 3)
    );
    let steps = [
        "Do not use `k8s remove-node`",
        "ssh ssh://root@10.0.0.2 sudo snap stop --disable k8s.etcd",
        "member remove a100000000000002",
        "ssh ssh://root@10.0.0.2 sudo mv -T /var/snap/k8s/common/var/lib/etcd/data/member ",
        "--initial-cluster=etcd-n1=https://10.0.0.1:2380,etcd-n2=https://10.0.0.2:2380,etcd-n3=",
        "--initial-cluster-state=existing",
        "/var/snap/k8s/common/args/etcd",
        "member add etcd-n2 --peer-urls https://10.0.0.2:2380",
        "ssh ssh://root@10.0.0.2 sudo snap start --enable k8s.etcd",
    ];
    assert_steps(&advice(found, Distribution::Canonical), &steps);
}

#[test]
fn kops_empties_the_volume_of_the_member() {
    let steps = [
        "On i-0bbb0123456789abc, stop",
        "`state`, `data` and `data-trashcan` off the volume of etcd-n2",
        "member remove a100000000000002",
    ];
    assert_steps(
        &advice(discover_fixture("kops-1.29"), Distribution::Kops),
        &steps,
    );
}

#[test]
fn talos_leaves_the_reset_to_a_repair_that_reads_the_nodes() {
    let advice = advice(discover_fixture("talos-1.34"), Distribution::Talos);
    assert!(
        advice.contains("etcd-replace repair") && advice.contains("--via talos"),
        "{advice}"
    );
    assert!(!advice.contains("talosctl"), "{advice}");
}

#[test]
fn openshift_removes_the_member_from_a_healthy_pod() {
    let steps = [
        "oc debug node/master-1 -- chroot /host mv -T /etc/kubernetes/manifests/etcd-pod.yaml",
        "oc rsh -n openshift-etcd etcd-master-2 etcdctl member remove a100000000000002",
        "oc debug node/master-1 -- chroot /host mv -T /var/lib/etcd/member",
        r#""forceRedeploymentReason":"replace-a100000000000002""#,
    ];
    let found = discover_fixture("openshift-4.16");
    assert_steps(&advice(found, Distribution::OpenShift), &steps);
}
