// SPDX-License-Identifier: Apache-2.0
//! Somebody else works on the kubelet's folder at the same time.

use std::fs;
use std::path::Path;

use crate::kubeadm::stand::{Stand, wait_until};

/// As people and kubeadm do it: whole, and by a rename.
fn put(text: &str, manifest: &Path) {
    let beside = manifest.with_file_name(".beside");
    fs::write(&beside, text).unwrap();
    fs::rename(&beside, manifest).unwrap();
}

pub fn an_edit_after_planning_is_refused(stand: &Stand) {
    let manifest = stand.manifest(1);
    let name = stand.name(1);
    let members = stand.lab.member_list(0).unwrap();
    let child = stand.run_until(&["node", &name, "--yes"], "\"step\":\"lock\"");
    let edited = fs::read_to_string(&manifest)
        .unwrap()
        .replace("    - --name=", "    - --max-wals=7\n    - --name=");
    put(&edited, &manifest);
    let ended = child.end();
    let (code, said) = (ended.code, ended.stderr);
    assert_eq!(code, Some(3), "{said}");
    assert!(said.contains("(manifest-edited)"), "{said}");
    assert!(said.contains("lock: done, and undone"), "{said}");
    assert_eq!(fs::read_to_string(&manifest).unwrap(), edited);
    let after = stand.lab.member_list(0).unwrap();
    assert_eq!(format!("{members:?}"), format!("{after:?}"));
    stand.assert_no_helpers();
}

pub fn the_edit_is_in_the_new_manifest(stand: &Stand) {
    let new = fs::read_to_string(stand.manifest(1)).unwrap();
    assert!(new.contains("- --max-wals=7\n"), "{new}");
}

pub fn a_manifest_that_reappears_stops_the_run(stand: &Stand) {
    let (manifest, name) = (stand.manifest(1), stand.name(1));
    let kept = stand
        .lab
        .node(1)
        .host_path("/etc/kubernetes/kubectl-etcd/etcd.yaml.stopped");
    let old = fs::read_to_string(&kept).unwrap();
    let child = stand.run_until(&["resume"], r#""step":"remove""#);
    // A configuration manager puts its file back; another word tells it from the one set aside.
    let theirs = old.replace("metadata:\n", "metadata:\n  generateName: theirs\n");
    put(&theirs, &manifest);
    let ended = child.end();
    let (code, said) = (ended.code, ended.stderr);
    assert_ne!(code, Some(0), "{said}");
    assert!(said.contains("someone has put a manifest into"), "{said}");
    assert!(said.contains("resume"), "{said}");
    let are_both_there = || {
        assert_eq!(fs::read_to_string(&manifest).unwrap(), theirs);
        assert_eq!(fs::read_to_string(&kept).unwrap(), old);
    };
    are_both_there();

    // Which of the two is right is not for the tool to say.
    let output = stand.replace(&["resume"]);
    output.assert_exit(3, &["(manifest-edited)"]);
    are_both_there();

    fs::remove_file(&manifest).unwrap();
    wait_until("their pod stays", || {
        let pods = stand.lab.kubectl().unwrap();
        let pod = format!("etcd-{name}");
        let asked = pods.args(["-n", "kube-system", "get", "pod", &pod]);
        !asked.try_it()
    });
}

pub fn duplicate_names_are_refused(stand: &Stand) {
    let (name, other) = (stand.name(2), stand.name(1));
    let manifest = stand.manifest(1);
    let text = fs::read_to_string(&manifest).unwrap();
    let same = text.replace(&format!("- --name={other}"), &format!("- --name={name}"));
    assert_ne!(text, same);
    put(&same, &manifest);
    let listed = || {
        let list = stand.lab.etcdctl_on([stand.lab.node(0)]);
        list.args(["member", "list"])
            .done()
            .unwrap()
            .stdout
            .lines()
            .filter(|line| line.contains(&format!(", {name}, ")))
            .count()
    };
    wait_until("one name for two", || listed() == 2);
    stand.lab.wait_control_plane().unwrap();
    let before = stand.picture(0, 1);
    let addresses = [1, 2].map(|node| stand.lab.node(node).address.to_string());

    let output = stand.replace(&["node", &name, "--yes"]);
    output.assert_exit(2, &["names more than one member"]);
    for address in &addresses {
        output.assert_stderr(address);
    }
    // However it is named, and whoever is meant.
    let output = stand.replace(&["node", &addresses[0], "--yes"]);
    output.assert_exit(3, &["(duplicate-names)"]);
    assert_eq!(before, stand.picture(0, 1));
    stand.assert_no_helpers();
    put(&text, &manifest);
    wait_until("the original name", || listed() == 1);
}
