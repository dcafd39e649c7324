// SPDX-License-Identifier: Apache-2.0

//! Members that systemd or a kubelet manages, over ssh.

use std::fs;
use std::path::Path;

use lab::fault::Fault;
use lab::{Lab, LabSpec, Leash, PATIENCE, ServiceLab, Style, eventually};

use crate::recover::operator::{NO_LOSS, Operator, etcdutl, step};
use crate::recover::outage::{missing, start_writers};

pub fn operator(lab: &ServiceLab) -> Operator {
    let ssh = lab.search_path().split(':').next().unwrap().into();
    Operator::new(vec![format!("--ssh=ubuntu@{}", lab.node(0).address)], ssh)
}

/// Takes the first member's key away, which gets a recovery refused. `fail` then has to make one fail.
fn fail_to_start_and_roll_back(user: &Operator, key: &Path, fail: impl FnOnce(&[&str])) {
    fs::rename(key, key.with_extension("away")).unwrap();
    let recover = ["recover", "--yes", &etcdutl()];
    user.expect(&recover, 3, "would-fail");
    fail(&[&recover[..], &["--even-if-would-fail", "--wait=30s"]].concat());
    user.expect(&["rollback", "--yes"], 0, "rolled back");
    fs::rename(key.with_extension("away"), key).unwrap();
}

/// The first member runs as the user `etcd`, the second beside an events cluster, and the third
/// has a separate WAL directory.
pub fn systemd() {
    let lab = ServiceLab::up(
        "recover-units",
        &[Style::Debian, Style::Kubespray, Style::ConfigFile],
    )
    .unwrap();
    let user = operator(&lab);
    let writers = start_writers(&[lab.node(0).client_url()], &lab.client_files());
    for node in [1, 2] {
        lab.corrupt(node).unwrap();
    }
    let keys = writers.stop().acknowledged;
    let recover = ["recover", "--yes", &etcdutl()];
    user.kill_at(&recover, &step("choose", false));
    user.expect(&["rollback", "--yes"], 0, "rolled back");
    let key = lab.node(0).host_path("/etc/etcd/pki/member-key.pem");
    fail_to_start_and_roll_back(&user, &key, |insisting| {
        user.expect(insisting, 1, "To roll it back");
    });
    lab.shell(0, "systemctl restart --no-block etcd").unwrap();
    let recover = [&recover[..], &["--even-if-would-fail"]].concat();
    user.kill_at(&recover, &step("replay", false));
    lab.power_cycle(0).unwrap();
    lab::assert_contains(
        &lab.shell(0, "systemctl show -p MainPID etcd").unwrap(),
        "=0",
    );
    user.kill_at(&["resume"], &step("join", false));
    user.expect(&["resume"], 0, NO_LOSS);

    lab.power_cycle(0).unwrap();
    lab.wait_healthy().unwrap();
    assert_eq!(lab.member_list(0).unwrap().len(), 3);
    for node in 0..3 {
        assert_eq!(missing(&keys, lab.etcdctl(node)), 0);
        assert_eq!(
            lab.shell(
                node,
                "find /etc /var/lib -ignore_readdir_race -name '*kubectl-etcd*'"
            )
            .unwrap(),
            ""
        );
    }
}

/// The operator has stopped two members by moving their manifests, and later moves their data too.
pub fn kubeadm_with_moved_manifests() {
    let lab = Lab::temporary(LabSpec::kubeadm("stopped")).unwrap();
    let access = lab
        .members()
        .iter()
        .map(|node| format!("--ssh=ubuntu@{}", node.address));
    let user = Operator::new(access.collect(), lab.ssh().wrapper_folder);
    let stopped = [lab.node(1), lab.node(2)];
    let stop = || {
        for node in stopped {
            Fault::named("one-down").unwrap().apply(&lab, node).unwrap();
        }
    };
    stop();
    let refusal = user.expect(&["recover", "--dry-run"], 3, "members-intact");
    let text = refusal.stdout + &refusal.stderr;
    let starts = Vec::from_iter(text.lines().filter(|it| it.contains(" restart n")));
    assert_eq!(starts.len(), 1);
    for command in starts {
        let output = user.paste(command.trim().trim_start_matches("$ "), &["--yes"]);
        output.assert_exit(0, &[]);
    }
    lab.wait_healthy(PATIENCE).unwrap();
    lab.assert_consistent();

    lab.wait_control_plane().unwrap();
    stop();
    for node in stopped {
        let data = node.host_path("/var/lib/etcd");
        fs::rename(&data, data.with_extension("away")).unwrap();
    }
    // Without data, nothing shows that the manifests are those of the members.
    user.expect(&["recover", "--dry-run"], 3, "lab-stopped/etcd.yaml");
    // Health finds the moved data, and the operator declares it outdated.
    let step = user.health()["plan"]["steps"][0].to_string();
    assert!(step.contains("rename `member`"), "{step}");
    for node in stopped {
        let data = node.host_path("/var/lib/etcd").with_extension("away");
        fs::rename(data.join("member"), data.join("outdated")).unwrap();
    }
    for step in &user.health()["plan"]["steps"].as_array().unwrap()[..2] {
        assert_eq!(
            user.paste(step["commands"][0].as_str().unwrap(), &[]).code,
            Some(0)
        );
    }
    user.expect(&["recover", "--yes", &etcdutl()], 0, "recovered");
    lab.assert_consistent();
}

pub fn kubeadm() {
    let lab = Lab::shared(LabSpec::kubeadm("recover")).unwrap();
    let mut user = Operator::new(
        vec![format!("--ssh=ubuntu@{}", lab.node(0).address)],
        lab.ssh().wrapper_folder,
    );
    let kubectl = |node: usize, words: &str| {
        lab::within(words, 3 * PATIENCE, || {
            let kubectl = lab
                .kubectl()
                .unwrap()
                .arg("--kubeconfig")
                .arg(lab.kubeconfig_of(node).unwrap());
            kubectl.args(words.split(' ')).attempt()
        })
    };
    kubectl(0, "create configmap before");
    let events = user.account.file("events");
    let mut watch = user.account.command(lab::setup::kubectl().unwrap());
    watch
        .args(["get", "configmaps", "--watch", "--kubeconfig"])
        .arg(lab.kubeconfig_of(0).unwrap());
    let mut watch = Leash::spawn(watch.stdout(fs::File::create(&events).unwrap()));
    let has_seen = |name| fs::read_to_string(&events).unwrap().contains(name);
    eventually("the watch", || {
        has_seen("before").then_some(()).ok_or_else(String::new)
    });

    let writers = start_writers(
        &[lab.node(0).client_url()],
        &[lab.ca(), lab.client_cert(), lab.client_key()],
    );
    for node in [1, 2] {
        Fault::named("multiref")
            .unwrap()
            .apply(&lab, lab.node(node))
            .unwrap();
    }
    let keys = writers.stop().acknowledged;
    let manifest = lab.node(0).host_path("/etc/kubernetes/manifests/etcd.yaml");
    let original = fs::read(&manifest).unwrap();
    let key = lab.node(0).host_path("/etc/kubernetes/pki/etcd/peer.key");
    fail_to_start_and_roll_back(&user, &key, |insisting| {
        // No flag stops a member that responds and could not return, so the key has to vanish later.
        user.expect(insisting, 3, "cannot-start");
        fs::rename(key.with_extension("away"), &key).unwrap();
        user.kill_at(insisting, &step("swap", false));
        fs::rename(&key, key.with_extension("away")).unwrap();
        let resume = ["resume", "--even-if-would-fail", "--wait=30s"];
        user.expect(&resume, 1, "To roll it back");
    });
    assert!(fs::read(&manifest).unwrap() == original);

    // The restarted first member answers nothing, and its configuration names no other node.
    let others = [1, 2].map(|node| format!("--ssh=ubuntu@{}", lab.node(node).address));
    user.access.extend(others);
    let recover = ["recover", "--yes", "--even-if-would-fail", &etcdutl()];
    user.kill_at(&recover, &step("restore", false));
    user.expect(&["resume"], 0, NO_LOSS);
    lab.assert_consistent();
    for node in lab.members() {
        assert_eq!(missing(&keys, lab.etcdctl_on([node])), 0);
        kubectl(node.index, "get configmap before");
    }
    kubectl(1, "create configmap after");
    eventually("the end of the watch, or its next event", || {
        (has_seen("after") || watch.try_wait().unwrap().is_some())
            .then_some(())
            .ok_or_else(String::new)
    });
}
