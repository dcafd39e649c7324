// SPDX-License-Identifier: Apache-2.0
//! What is refused on this path, and that nothing is changed then.

use std::fs;

use lab::Output;

use crate::kubeadm::stand::{REPLACE, Stand};

/// One look finds all that stands against it, and names each: the known trap of the folder of which
/// the kubelet runs every file, a certificate of another node's, somebody else's unfinished run, a kubelet
/// that speaks to the API server beside the target's etcd.
pub fn every_obstacle_is_reported_at_once(stand: &Stand) {
    let node = stand.lab.node(1);
    let manifest = stand.manifest(1);
    let certificate = "/etc/kubernetes/pki/etcd/server.crt";
    let (own, other) = (
        node.host_path(certificate),
        stand.lab.node(0).host_path(certificate),
    );
    let own_text = fs::read(&own).unwrap();
    let lock = node.data_dir().join(".kubectl-etcd-replace.lock");
    let theirs = r#"{"run":"r1","who":"jane@desk","since":"2026-11-22T10:15:30Z"}"#;

    // As kubeadm writes it from 1.33 on; a kubelet reads it at its start only.
    let kubelet = node.host_path("/etc/kubernetes/kubelet.conf");
    let kubelet_text = fs::read_to_string(&kubelet).unwrap();
    let lines = kubelet_text.lines().map(|line| {
        if line.starts_with("    server: ") {
            format!("    server: https://{}:6443\n", node.address)
        } else {
            format!("{line}\n")
        }
    });
    fs::write(&kubelet, lines.collect::<String>()).unwrap();
    fs::copy(&manifest, manifest.with_file_name("etcd.yaml.backup")).unwrap();
    let link = manifest.with_file_name("etcd-link.yaml");
    std::os::unix::fs::symlink("/nowhere/etcd.yaml", link).unwrap();
    fs::write(&own, fs::read(&other).unwrap()).unwrap();
    let (key, moved_key) = (own.with_extension("key"), own.with_extension("moved"));
    fs::rename(&key, &moved_key).unwrap();
    fs::write(&lock, theirs).unwrap();
    let before = stand.picture(0, 1);
    let output = stand.replace(&["node", &stand.name(1), "--yes"]);
    output.assert_exit(3, &[]);
    for (id, words) in [
        ("extra-manifest", "etcd.yaml.backup"),
        ("manifest-folder", "etcd-link.yaml"),
        ("certificate-address", "server.crt does not name"),
        (
            "certificate-address",
            "kubeadm init phase certs etcd-server",
        ),
        ("would-fail", "server.key\" does not exist"),
        ("another-replace", "jane@desk"),
        ("own-api-server", "the kubelet of node"),
    ] {
        lab::assert_contains(&output.stderr, &format!("({id})"));
        assert!(output.stderr.contains(words), "{id}: {output:?}");
    }
    assert_eq!(before, stand.picture(0, 1));
    fs::write(&kubelet, kubelet_text).unwrap();
    fs::write(&own, own_text).unwrap();
    fs::rename(&moved_key, &key).unwrap();
    fs::remove_file(&lock).unwrap();

    // A helper pod is a write, and the alarm of any member forbids all of them.
    stand.lab.raise_alarm(2, "NOSPACE").unwrap();
    let output = stand.replace(&["node", &stand.name(1), "--yes"]);
    let disarm = stand.lab.etcdctl_at(0);
    disarm.call(["alarm", "disarm"]);
    output.assert_exit(3, &["(nospace)", "--via local"]);

    // Nothing is pulled but what was named, and what was named may not be there.
    let image = ["--helper-image", "localhost/none:1"];
    let output = stand.replace(&["node", &stand.name(1), "--yes", image[0], image[1]]);
    output.assert_exit(3, &["(no-helper-image)"]);
    output.assert_stderr(image[1]);
    stand.assert_no_helpers();
}

/// Through its own API server, too, which would go down with it.
pub fn a_healthy_member_is_left_alone(stand: &Stand) {
    let etcdctl = |words: &[&str]| {
        let etcdctl = stand.lab.etcdctl_at(0);
        etcdctl.call(words)
    };
    // Somebody has begun to add another one.
    let url = "--peer-urls=https://127.0.0.1:1";
    let added = etcdctl(&["member", "add", "ghost", "--learner", url]);
    let ghost = added.split_whitespace().nth(1).unwrap().to_owned();
    let before = stand.picture(1, 0);
    let own = stand.lab.kubeconfig_of(0).unwrap();
    let words = ["node", &stand.name(0), "--yes"];
    let output = Output::of(&mut stand.command(REPLACE, &own, &words));
    output.assert_exit(3, &["(target-healthy)", "(own-api-server)"]);
    let another = format!("https://{}:6443", stand.lab.node(1).address);
    output.assert_stderr(&another);
    output.assert_stderr("(unstarted-member)");
    assert_eq!(before, stand.picture(1, 0));
    etcdctl(&["member", "remove", &ghost]);
    stand.assert_no_helpers();
}

/// What lies in the kubelet's folder is seen with nothing but a kubeconfig, too.
pub fn health_reads_manifests(stand: &Stand) {
    let files = [0, 1, 2].map(|node| stand.manifest(node).with_file_name("etcd-old.yaml"));
    for file in &files {
        fs::write(file, "apiVersion: [\n").unwrap();
    }
    let (_, report) = stand.health(&["--via", "api-helper"]);
    for file in &files {
        fs::remove_file(file).unwrap();
    }
    let findings = report["findings"].as_array().unwrap();
    let found = findings.iter().find(|f| f["id"] == "manifest-unreadable");
    let found = found.unwrap_or_else(|| panic!("{report}")).to_string();
    assert!(found.contains("etcd-old.yaml"), "{found}");
    stand.assert_no_helpers();
}

pub fn an_invalid_manifest_is_named(stand: &Stand) {
    let (manifest, name) = (stand.manifest(1), stand.name(1));
    let text = fs::read(&manifest).unwrap();
    fs::write(&manifest, "apiVersion: [\n").unwrap();
    let output = stand.replace(&["node", &name, "--yes"]);
    fs::write(&manifest, text).unwrap();
    output.assert_exit(3, &["(manifest-invalid)"]);
    assert!(!output.stderr.contains("--destroyed"), "{output:?}");
}
