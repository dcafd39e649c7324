// SPDX-License-Identifier: Apache-2.0

//! Restores onto newly installed clusters, which have other addresses and another CA.

use std::fs;
use std::path::Path;

use lab::{
    Run, ServiceLab, Shape, StatefulSet, Style, User, assert_contains, assert_lacks,
    printed_commands,
};
use serde_json::json;

use crate::backups::site::{IMAGE, KEY, KEY_FILE, OTHER_KEY, Site};

const KUBELET_CLIENT: &str = "kube-apiserver-kubelet-client";
const TAINT: &str = "node-role.kubernetes.io/control-plane:NoSchedule";
/// kubeadm wrote this before 1.34.
const CRI_ANNOTATION: &str = "kubeadm.alpha.kubernetes.io/cri-socket=unix:///lab.sock";

fn install_workload(site: &Site) {
    site.kubectl("create namespace store");
    site.kubectl("create secret generic payment-key -n store --from-literal=key=s3cret");
    site.kubectl(&format!(
        "create deployment web -n store --replicas=2 --image={IMAGE}"
    ));
    site.kubectl("rollout status deployment web -n store");
    let metadata = json!({"name": "token", "namespace": "store", "annotations": {"kubernetes.io/service-account.name": "default"}});
    site.create(&[json!({"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token", "metadata": metadata})]);
    site.wait_for(
        "get secret token -n store -o=jsonpath={.data.token}",
        |token| !token.is_empty(),
    );
}

/// A STAND-IN for Cilium without kube-proxy: its DaemonSet, for no node.
fn install_network_plugin(site: &Site) {
    let env = json!([{"name": "KUBERNETES_SERVICE_HOST", "value": site.lab.network().host().to_string()}]);
    let container = |name| json!([{"name": name, "image": IMAGE, "env": env}]);
    let pod = json!({"nodeSelector": {"no": "node"}, "initContainers": container("config"), "containers": container("agent")});
    let labels = json!({"k8s-app": "cilium"});
    let spec = json!({"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}});
    site.create(&[json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "cilium", "namespace": "kube-system"}, "spec": spec})]);
}

/// Every node is tainted, so the workload has nowhere to run.
fn check_control_plane(site: &Site) {
    site.wait_for(
        "get pods -n store --no-headers -o=custom-columns=NODE:.spec.nodeName",
        |nodes| nodes == "<none>\n<none>\n",
    );
    let nodes = site.kubectl("describe nodes");
    for mark in [
        TAINT,
        "exclude-from-external-load-balancers",
        "cri-socket: unix:///lab.sock",
    ] {
        assert_eq!(nodes.matches(mark).count(), 3, "{mark}: {nodes}");
    }
    let host = site.lab.network().host();
    let hosts = site.kubectl("get daemonset cilium -n kube-system -o=jsonpath={..env[0].value}");
    assert_eq!(hosts, format!("{host} {host}"));
}

fn check_description(site: &Site, backup: &Path) {
    let ca = site.lab.node(0).host_path("/etc/kubernetes/pki/ca.crt");
    let fingerprint = Run::new("openssl")
        .args(["x509", "-noout", "-fingerprint", "-sha256", "-in"])
        .arg(ca)
        .succeed();
    let phrases = [
        fingerprint.trim().split_once('=').unwrap().1,
        "Kubernetes version: v1.",
        "nodes: n1",
        "the aescbc key \"key1\" for secrets",
        "--from-other-cluster",
    ];
    let line = format!("kubectl etcd-health db {}", backup.display());
    assert_lacks(&site.user.expect(&line, 0, &phrases), "meta page");
    site.user
        .expect(&format!("{line} -o wide"), 0, &["meta page"]);
    site.assert_no_secret_in(&site.user.expect(
        &format!("{line} -o json"),
        0,
        &["\"provider\": \"aesgcm\""],
    ));
}

fn check_preflight(site: &Site, backup: &Path) {
    let preflight = |flags: &str| {
        site.user
            .run(&site.user.health(&format!("preflight n1 {flags}")))
    };
    preflight("").assert_stdout("on this machine");
    fs::remove_dir_all(site.user.file(".local/state/kubectl-etcd/snapshots")).unwrap();
    let without = preflight("");
    without.assert_stdout("No backup was found in the usual places");
    preflight("--backups /var/lib/etcd").assert_stdout("No backup was found in");
    let flags = "--backups /var/lib/etcd-backups";
    preflight(flags).expect(3, &["No backup was found in \"/var/lib/etcd-backups\""]);
    let directory = site.lab.node(0).host_path("/var/lib/etcd-backups");
    fs::create_dir(&directory).unwrap();
    fs::copy(backup, directory.join("monday")).unwrap();
    preflight(flags).expect(
        without.code.unwrap(),
        &["old, sound, and fits this cluster. It is on etcd's own disk"],
    );
    site.write_keys(OTHER_KEY);
    preflight(flags).expect(3, &["does not fit this cluster", "does not decrypt them"]);
    site.write_keys(KEY);
    fs::write(directory.join("tuesday.db"), "").unwrap();
    preflight(flags).expect(3, &["tuesday.db", "damaged"]);
    fs::remove_dir_all(directory).unwrap();
}

/// Runs the printed commands, and checks that the cluster works with exactly its own nodes.
fn finish(site: &Site, report: &str) {
    assert_contains(report, "readable through the API server on n1");
    site.assert_no_secret_in(report);
    for command in printed_commands(report) {
        site.user.expect(command, 0, &[]);
    }
    let count = site.lab.nodes().len();
    site.wait_for("get nodes --no-headers", |nodes| {
        nodes.lines().count() == count
            && nodes
                .lines()
                .all(|it| it.contains(" Ready ") && it.contains("control-plane"))
    });
    assert_eq!(
        site.kubectl("get secret payment-key -n store -o=jsonpath={.data.key}"),
        "czNjcmV0"
    );
    assert_contains(
        &site.kubectl("get configmap cluster-info -n kube-public -oyaml"),
        &format!("{}:6443", site.lab.network().host()),
    );
    if count > 1 {
        check_control_plane(site);
        site.kubectl(&format!("taint nodes --all {TAINT}-"));
    }
    site.kubectl(&format!("run new-{count} -n store --image={IMAGE}"));
    site.kubectl(&format!(
        "wait pod new-{count} -n store --for=condition=Ready --timeout=3m"
    ));
}

pub fn onto_its_own_cluster(site: &Site) {
    install_workload(site);
    let backup = site.user.file("own.db");
    site.save_backup(&backup);
    check_description(site, &backup);
    check_preflight(site, &backup);
    site.kubectl("delete secret payment-key -n store");
    bind_the_kubelet_client(site);
    let restore = "recover --snapshot own.db --overwrite --yes";
    site.write_keys(OTHER_KEY);
    site.user.expect_replace(
        restore,
        3,
        &["does not decrypt them", "Nothing was changed"],
    );
    site.write_keys(KEY);
    let report = site.user.expect_replace(
        restore,
        0,
        &["cluster CA: matches", "service-account key: matches"],
    );
    assert_lacks(&report, "delete node");
    let logs = "logs etcd-n1 -n kube-system --tail=1";
    let question = format!("auth can-i get nodes --subresource=proxy --as={KUBELET_CLIENT}");
    assert!(!site.lab.kubectl_with(question.split(' ')).try_it());
    finish(site, &report);
    site.wait_for(logs, |line| !line.is_empty());
}

/// Does what an upgrade to kubeadm 1.34.8 does, which no package has: the certificate loses its group.
fn bind_the_kubelet_client(site: &Site) {
    site.kubectl(&format!(
        "create clusterrolebinding kubeadm:apiserver-kubelet-client --clusterrole=system:kubelet-api-admin --user={KUBELET_CLIENT}"
    ));
    let line = format!(
        "req -x509 -subj /CN={KUBELET_CLIENT} -addext basicConstraints=CA:FALSE -days 365 -CA ca.crt -CAkey ca.key \
         -key apiserver-kubelet-client.key -out apiserver-kubelet-client.crt"
    );
    let directory = site.lab.node(0).host_path("/etc/kubernetes/pki");
    Run::new("openssl").dir(directory).call(line.split(' '));
}

#[test]
fn from_one_node_to_three_and_back() {
    let directory = tempfile::tempdir().unwrap();
    let backup = directory.path().join("backup.db");
    let restore = format!("recover --snapshot {} --yes", backup.display());
    let moved = format!("{restore} --from-other-cluster");

    let first = Site::up("first", 1, None);
    first.encrypt(KEY);
    install_workload(&first);
    install_network_plugin(&first);
    first.save_backup(&backup);
    first.lab.down().unwrap();

    let second = Site::up("second", 3, Some(201));
    second.user.expect_replace(
        &format!("{restore} --overwrite"),
        3,
        &["belongs to another cluster", "--from-other-cluster"],
    );
    second.user.expect_replace(
        &moved,
        3,
        &[
            "on n1, n2, n3",
            "no encryption configuration",
            "kube-apiserver.yaml",
            "Nothing was changed",
        ],
    );
    second.encrypt(KEY);
    second.write_keys(OTHER_KEY);
    second.assert_no_secret_in(&second.user.expect_replace(
        &moved,
        3,
        &["does not decrypt them", KEY_FILE],
    ));
    assert_eq!(second.user.runs().count(), 0);
    second.write_keys(KEY);
    second.kubectl(&format!("taint nodes --all {TAINT}"));
    second.kubectl(&format!(
        "annotate nodes --all --overwrite {CRI_ANNOTATION}"
    ));
    let phrases = [
        "cluster CA: differs",
        "service-account key: differs",
        "Create those Secrets again",
    ];
    let report = second.user.expect_replace(&moved, 0, &phrases);
    assert_lacks(
        &second.kubectl("get pods -n store -o=jsonpath={.items[*].spec.nodeName}"),
        "n2",
    );
    finish(&second, &report);
    second.save_backup(&backup);
    second.lab.down().unwrap();

    let third = Site::up("third", 1, Some(202));
    third.encrypt(KEY);
    third
        .user
        .run_until(&third.user.replace(&moved), "start")
        .kill();
    finish(
        &third,
        &third
            .user
            .expect_replace("resume", 0, &["delete node n2 n3"]),
    );
}

#[test]
fn between_services_and_a_stateful_set() {
    let services = ServiceLab::with_short_elections("moved", &[Style::Etcdadm; 3]).unwrap();
    let site = Site::up("moved-set", 1, None);
    let set = StatefulSet::create(&site.lab, "db", Shape::Plain, 3).unwrap();
    let user = User::new(String::new(), &services.directory().join("bin"))
        .env("KUBECONFIG", site.lab.kubeconfig());
    let read = |etcdctl: Run, key| {
        etcdctl
            .call(["get", key, "--print-value-only"])
            .trim()
            .to_owned()
    };

    services.etcdctl(0).call(["put", "/from", "systemd"]);
    user.expect_replace("snapshot first.db --ssh n1", 0, &[]);
    user.expect_replace(
        "recover --snapshot first.db --from-other-cluster --yes -n db",
        0,
        &["3 members"],
    );
    assert_eq!(
        [
            read(set.etcdctl().unwrap(), "/from"),
            read(set.etcdctl().unwrap(), "/seed/99")
        ],
        ["systemd", ""]
    );

    set.etcdctl().unwrap().call(["put", "/from", "pods"]);
    user.expect_replace("snapshot second.db -n db", 0, &[]);
    let back = user.replace("recover --snapshot second.db --from-other-cluster --yes --ssh n1");
    for (step, command, expected) in [
        ("restore", "rollback --yes", "systemd"),
        ("swap", "resume", "pods"),
    ] {
        user.run_until(&back, step).kill();
        user.expect_replace(&format!("{command} --ssh n1"), 0, &[]);
        services.wait_healthy().unwrap();
        assert_eq!(read(services.etcdctl(2), "/from"), expected);
    }
}
