// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::os::unix::fs::symlink;
use std::time::Duration;

use lab::setup::{KubernetesBinary, kubernetes};
use lab::{Lab, LabSpec, PATIENCE, SharedLab};

use crate::procedures::operator::{Operator, commands, data};

const SHORT_LIVED: &str = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n\
                           kubernetesVersion: v1.34.3\ncertificateValidityPeriod: 1s\n";
const KUBECONFIG: &str = "--kubeconfig admin-renewed.conf";
const EVERY_NODE: &str = "--ssh ubuntu@n1 --ssh ubuntu@n2 --ssh ubuntu@n3";
const MANIFEST: &str = "/etc/kubernetes/manifests/etcd.yaml";

/// Healing does not restore a node's address, so a scenario that changes one needs its own `lab_name`.
fn cluster(lab_name: &str, access: &str) -> (SharedLab, Operator) {
    let lab = Lab::shared(LabSpec::kubeadm(lab_name)).unwrap();
    let kubeadm = kubernetes(KubernetesBinary::Kubeadm).unwrap();
    for node in lab.nodes() {
        let link = node.host_path("/etc/lab/sbin/kubeadm");
        if !link.is_symlink() {
            symlink(&kubeadm, link).unwrap();
        }
    }
    let operator = Operator::new(access, &lab.ssh().wrapper_folder);
    (lab, operator)
}

pub fn inspected_then_moved() {
    let (lab, mut operator) = cluster("one-moved", KUBECONFIG);
    fs::copy(lab.kubeconfig(), operator.user.file("admin-renewed.conf")).unwrap();
    let keys = data(lab.etcdctl_at(0), "/registry/lab.");
    let mut scenarios = lab::Scenarios::default();
    let inspect = |operator: &Operator| {
        for command in operator
            .about_process()
            .iter()
            .filter(|it| !it.contains("crictl"))
        {
            operator.succeed(command);
        }
    };
    scenarios.run("inspection through the API", || {
        wait_for_kubectl(&operator, "-n kube-system get pod etcd-n1", "Running");
        for arguments in [
            "describe node n1",
            "get pods --all-namespaces -o wide --field-selector spec.nodeName=n1",
        ] {
            operator.succeed(&format!("kubectl {KUBECONFIG} {arguments}"));
        }
        inspect(&operator);
    });
    EVERY_NODE.clone_into(&mut operator.user.access);
    scenarios.run("inspection over ssh", || inspect(&operator));
    let change_address = |node: usize| {
        let moved = lab.node(node).change_address().unwrap();
        let report = operator.follow("member-moved");
        // If the leader has moved, there is no leader's log until the election, so the member stays stopped.
        if report.contains("could not be compared with the leader's") {
            let process = || moved.run(["pgrep", "-x", "etcd"]).unwrap().try_it();
            lab::within("the end of etcd", Duration::from_secs(10), || {
                lab::require(!process(), "it still runs")
            });
            operator.follow("process-exited");
        }
        operator.assert_healthy(3);
        assert!(data(lab.etcdctl_on([&moved]), "/registry/lab.") == keys);
        let name = &moved.name;
        let address = format!("get node {name} -o jsonpath='{{.status.addresses[0].address}}'");
        wait_for_kubectl(&operator, &address, &moved.address.to_string());
    };
    scenarios.run("a follower moved", || {
        lab.make_follower(1).unwrap();
        change_address(1);
    });
    scenarios.run("the leader moved", || {
        let id = lab.etcdctl_at(2).args(["endpoint", "status"]);
        let id = id.succeed();
        let id = id.split(", ").nth(1).unwrap();
        let move_leader = ["move-leader", id];
        let nodes = [lab.node(0), lab.node(2)];
        lab.etcdctl_on(nodes).args(move_leader).succeed();
        change_address(2);
    });
    scenarios.end();
    operator.assert_evidence("inspected_then_moved");
}

pub fn stopped_then_all_moved() {
    let (lab, operator) = cluster("all-moved", EVERY_NODE);
    let keys = data(lab.etcdctl_at(0), "/registry/lab.");
    let stopped = lab.node(2).host_path(model::STOPPED_MANIFEST);
    fs::create_dir_all(stopped.parent().unwrap()).unwrap();
    fs::rename(lab.node(2).host_path(MANIFEST), &stopped).unwrap();
    // The files that count are those which the manifest mounts, and not those at `--data-dir`.
    let original = fs::read_to_string(&stopped).unwrap();
    fs::write(
        &stopped,
        original.replace(" path: /var/lib/etcd", " path: /var/lib/other"),
    )
    .unwrap();
    let report = operator.report("data-elsewhere");
    assert!(report.contains("/var/lib/other") && !report.contains("etcd-replace restart"));
    fs::write(&stopped, original).unwrap();
    operator.follow("process-exited");
    operator.assert_healthy(3);

    let moved = [0, 1, 2].map(|node| lab.node(node).change_address().unwrap());
    assert_eq!(operator.follow("member-moved").matches("mv -T").count(), 3);
    operator.assert_healthy(3);
    assert!(data(lab.etcdctl_on(&moved), "/registry/lab.") == keys);
}

fn wait_for_kubectl(operator: &Operator, arguments: &str, expected: &str) {
    lab::within(arguments, 2 * PATIENCE, || {
        let output = operator.run(&format!("sleep 2; kubectl {KUBECONFIG} {arguments}"));
        lab::require(output.stdout.contains(expected), output.stderr)
    });
}

fn issue_for(lab: &Lab, lifetime: &str) {
    for node in lab.nodes() {
        fs::write(
            node.host_path("/run/lab/short.yaml"),
            SHORT_LIVED.replace("1s", lifetime),
        )
        .unwrap();
        let renew = [
            "/etc/lab/sbin/kubeadm",
            "certs",
            "renew",
            "all",
            "--config=/run/lab/short.yaml",
        ];
        node.run(renew).unwrap().succeed();
    }
}

/// A renewal that fails on the last node restarts nothing. One that succeeds restarts every API server.
pub fn expiring() {
    let (lab, operator) = &cluster("procedures", EVERY_NODE);
    issue_for(lab, "72h");
    let servers = || {
        [0, 1, 2].map(|node| {
            lab.node(node)
                .run(["pgrep", "-x", "kube-apiserver"])
                .unwrap()
                .succeed()
        })
    };
    let (report, before) = (operator.report("cert-expiring"), servers());
    let procedure = commands(&report).next().unwrap();
    let kubeadm = lab.node(2).host_path("/etc/lab/sbin/kubeadm");
    fs::rename(&kubeadm, kubeadm.with_extension("away")).unwrap();
    assert_ne!(operator.paste(procedure).code, Some(0));
    assert_eq!(servers(), before);
    fs::rename(kubeadm.with_extension("away"), &kubeadm).unwrap();
    operator.succeed(procedure);
    assert!(servers().iter().zip(&before).all(|(new, old)| new != old));
    operator.assert_healthy(3);
    operator.assert_evidence("expiring");
}

pub fn expired() {
    let (lab, operator) = &cluster("procedures", "--ssh ubuntu@n1");
    issue_for(lab, "1s");
    // A member that restarts now cannot rejoin.
    lab.node(2).stop_etcd().unwrap();
    lab.node(2).start_etcd().unwrap();
    let old = lab.node(0).host_path("/etc/kubernetes/admin.conf");
    let first = operator.run(&format!(
        "kubectl etcd-health --kubeconfig {}",
        old.display()
    ));
    first.assert_stderr("--ssh");

    let report = operator.follow("cert-expired");
    assert!(report.contains("\nn1, n2") && !report.contains("rke"));
    // The restarted member is found only if the check sees one of the failing connections to it.
    if !report.contains("\nn1, n2, n3: ") {
        assert!(report.contains("may be incomplete") && !report.contains("even-voters"));
        operator.follow("cert-expired");
    }
    operator.assert_healthy(3);
    wait_for_kubectl(operator, "create configmap renewed", "created");
    lab.wait_control_plane().unwrap();
}

/// The probe is made impatient, so that the kubelet stops etcd three times within a few minutes.
pub fn failing_probe() {
    let (lab, operator) = &cluster("procedures", EVERY_NODE);
    let path = lab.node(2).host_path(MANIFEST);
    let original = fs::read_to_string(&path).unwrap();
    let broken = original
        .replace(
            "listen-metrics-urls=http://127.0.0.1:2381",
            "listen-metrics-urls=http://127.0.0.1:2399",
        )
        .replace("failureThreshold: 24", "failureThreshold: 3")
        .replace("periodSeconds: 10", "periodSeconds: 1")
        .replace("initialDelaySeconds: 10", "initialDelaySeconds: 1");
    fs::write(&path, broken).unwrap();
    lab::within("three restarts", 2 * PATIENCE, || {
        let state = lab.container_state(2).map_err(|error| error.to_string())?;
        lab::require(state.restart_count >= 3, state.status)
    });
    let report = operator.report("kubelet-probe");
    let json = operator
        .run(&format!(
            "kubectl etcd-health -o json {}",
            operator.user.access
        ))
        .json();
    fs::write(&path, original).unwrap();
    assert!(report.contains("leave the data intact") && report.contains("http://127.0.0.1:2381"));
    let kubelet = &json["observation"]["members"][2]["process"]["host"]["kubelet"];
    assert_eq!(kubelet["runtime_driver"], "cgroupfs", "{kubelet}");
    assert_eq!(kubelet["has_kept_sandbox"], true, "{kubelet}");
    operator.assert_healthy(3);
}
