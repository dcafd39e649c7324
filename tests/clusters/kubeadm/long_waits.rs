// SPDX-License-Identifier: Apache-2.0
//! What only shows after minutes: a kubelet that stops while its member is replaced, and API servers that
//! make every node pull.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use lab::{Output, Run, User};

use crate::kubeadm::Scenario;
use crate::kubeadm::every_step::{From, command, tool};
use crate::kubeadm::stand::{Stand, wait_until};

/// Without its kubelet nothing ends the pod and nothing starts one: the run ends by itself, says so, and goes
/// on when the kubelet is back.
fn a_kubelet_stops(from: From, step: &str) -> Stand {
    let stand = Stand::broken(1);
    let name = stand.name(1);
    let node = stand.lab.node(1);
    let mark = format!("\"step\":\"{step}\"");
    let words = ["node", &name, "--yes", "--wait=2m"];
    let manifest = stand.manifest(1);
    let inode = || {
        fs::metadata(&manifest)
            .map(|it| (it.ino(), it.ctime()))
            .ok()
    };
    let before = inode();
    let child = stand
        .user
        .start_until(&mut command(&stand, from, &words), &mark);
    // The plugin would otherwise reach its next step before the kubelet has exited.
    let plugin = tool(&child.child, from).to_string();
    Run::new("kill").args(["-STOP", &plugin]).succeed();
    node.stop_service("kubelet").unwrap();
    Run::new("kill").args(["-CONT", &plugin]).succeed();
    // `nsenter` suspends itself when its child is suspended.
    child.signal("CONT");
    let ended = child.end();
    let (code, said) = (ended.code, ended.stderr);
    eprintln!("{from:?} {step}: {code:?}\n{said}");
    assert!(matches!(code, Some(1 | 3)), "{code:?}: {said}");
    assert!(said.contains("kubelet"), "{said}");
    if (from, step) == (From::TheNode, "snapshot") {
        assert!(said.contains("(node-not-ready)"), "{said}");
        assert_eq!(before, inode(), "the manifest was moved");
    }

    node.start_service("kubelet").unwrap();
    wait_until("the node is not ready", || stand.is_ready(1));
    let again: &[&str] = if code == Some(3) { &words } else { &["resume"] };
    Output::of(&mut command(&stand, from, again)).good();
    stand.assert_whole();
    stand
}

/// A finalizer on the mirror pod stands in for a kubelet that does not remove the pod.
fn a_pod_that_stays_is_refused() -> Stand {
    let stand = Stand::broken(1);
    let name = stand.name(1);
    let pod = format!("etcd-{name}");
    let set_finalizers = |list: &str| {
        let patch = format!(r#"{{"metadata":{{"finalizers":{list}}}}}"#);
        stand.kubectl(&["patch", "pod", &pod, "--type=merge", "--patch", &patch]);
    };
    let before = (stand.members(), fs::read(stand.manifest(1)).unwrap());
    set_finalizers(r#"["example.com/stay"]"#);
    let output = stand.replace(&["node", &name, "--yes"]);
    output.assert_exit(3, &["(kubelet-silent)"]);
    let after = (stand.members(), fs::read(stand.manifest(1)).unwrap());
    assert_eq!(before, after);

    set_finalizers("null");
    wait_until("the kubelet creates another mirror pod", || {
        let output = "-o=jsonpath={.metadata.name}{.metadata.deletionTimestamp}";
        stand.kubectl(&["get", "pod", &pod, "--ignore-not-found", output]) == pod
    });
    stand.replace(&["node", &name, "--yes"]).good();
    stand.assert_whole();
    stand
}

/// The next restart could otherwise take down the last API server that works.
fn a_restart_ends_at_an_api_server_that_does_not_return() -> Stand {
    let stand = Stand::new();
    let user = User::new("--ssh n1".to_owned(), &stand.lab.ssh().wrapper_folder);
    let change_firewalls = |action| {
        for node in stand.lab.nodes() {
            let iptables = node.in_network(["iptables", "-w", action, "INPUT"]);
            iptables.call(["-p", "tcp", "--dport", "6443", "-j", "REJECT"]);
        }
    };
    let run = user.run_until(&user.replace("restart --yes"), "wait");
    run.signal("STOP");
    change_firewalls("-I");
    run.signal("CONT");
    run.end().expect(1, &["the API server has not come back"]);
    assert_eq!(user.count(r#""event":"done","step":"restart""#), 1);
    change_firewalls("-D");
    user.expect_replace("resume", 0, &[]);
    stand
}

pub fn all() -> Vec<Scenario> {
    let pull = where_every_node_must_pull_nothing_is_begun;
    let mut all: Vec<Scenario> = vec![("every node must pull".to_owned(), Box::new(pull))];
    all.push((
        "in a pod".to_owned(),
        Box::new(crate::kubeadm::in_cluster::both_plugins_use_the_service_account),
    ));
    all.push((
        "the pod stays".to_owned(),
        Box::new(a_pod_that_stays_is_refused),
    ));
    all.push((
        "the node is gone".to_owned(),
        Box::new(|| {
            crate::kubeadm::node_gone::is_removed_and_rebuilt();
            Stand::new()
        }),
    ));
    all.push((
        "the API server stays down".to_owned(),
        Box::new(a_restart_ends_at_an_api_server_that_does_not_return),
    ));
    for from in [From::Kubeconfig, From::TheNode] {
        // Before its member stops, and before the new one starts.
        for step in ["snapshot", "remove"] {
            let name = format!("{from:?}: the kubelet stops in {step}");
            all.push((name, Box::new(move || a_kubelet_stops(from, step))));
        }
    }
    all
}

fn where_every_node_must_pull_nothing_is_begun() -> Stand {
    let stand = Stand::broken(1);
    admit(&stand, true);
    let before = stand.picture(0, 1);
    let name = stand.name(1);
    let output = stand.replace(&["node", &name, "--yes"]);
    output.assert_exit(3, &["(always-pull-images)"]);
    assert_eq!(before, stand.picture(0, 1));
    stand.assert_no_helpers();

    admit(&stand, false);
    stand.replace(&["node", &name, "--yes"]).good();
    stand.assert_whole();
    stand
}

/// Makes every API server have all images pulled, or none.
fn admit(stand: &Stand, pulls: bool) {
    const USUAL: &str = "--enable-admission-plugins=NodeRestriction";
    let pulling = format!("{USUAL},AlwaysPullImages");
    let (from, to) = if pulls {
        (USUAL, pulling.as_str())
    } else {
        (pulling.as_str(), USUAL)
    };
    for node in stand.lab.nodes() {
        let manifest = node.host_path("/etc/kubernetes/manifests/kube-apiserver.yaml");
        let text = fs::read_to_string(&manifest).unwrap();
        assert!(text.contains(from), "{text}");
        let beside = manifest.with_file_name(".beside");
        fs::write(&beside, text.replace(from, to)).unwrap();
        fs::rename(&beside, &manifest).unwrap();
        if node.index == 1 {
            // Its API server is down with its etcd.
            continue;
        }
        let config = stand.lab.kubeconfig_of(node.index).unwrap();
        wait_until("an API server takes the other setting", || {
            policy(stand, &config) == if pulls { "Always" } else { "Never" }
        });
    }
}

/// What an API server would make of the pull policy of a pod whose image is never to be pulled.
fn policy(stand: &Stand, config: &Path) -> String {
    let ask = stand.lab.kubectl().unwrap().arg("--kubeconfig").arg(config);
    let ask = ask.args(["run", "x", "--image=x", "--image-pull-policy=Never"]);
    let ask = ask.args(["--dry-run=server", "--request-timeout=3s"]);
    let ask = ask.arg("-o=jsonpath={.spec.containers[0].imagePullPolicy}");
    ask.ok().unwrap_or_default()
}
