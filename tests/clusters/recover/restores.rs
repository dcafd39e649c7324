// SPDX-License-Identifier: Apache-2.0

//! Manual restores that went wrong, repaired with the choices that health prints.

use std::fs;

use lab::{Lab, LabSpec, Output, PATIENCE, Run, ServiceLab, Style, eventually};
use serde_json::Value;

use crate::recover::operator::{Operator, etcdutl, step};
use crate::recover::platforms::operator;

/// The remedy of the first finding, once that has the id `finding`.
fn remedy(user: &Operator, finding: &str) -> Value {
    let remedy = eventually(finding, || {
        let findings = user.health()["findings"].take();
        let is_first = findings[0]["id"] == finding && findings[0]["remedy"]["choices"].is_array();
        is_first
            .then(|| findings[0]["remedy"].clone())
            .ok_or_else(|| format!("{findings:#}"))
    });
    println!("{remedy:#}");
    remedy
}

fn command(advice: &Value) -> &str {
    advice["commands"][0].as_str().unwrap()
}

/// Checks that a command refuses with `id` before it begins a run. Returns the refusal.
#[track_caller]
fn refusal(user: &Operator, command: &str, id: &str) -> Value {
    let before = user.run_directory();
    let refusal = user.paste(command, &["--dry-run", "-ojson"]).json()["refusals"][0].take();
    assert_eq!(refusal["id"], id);
    assert_eq!(user.paste(command, &["--yes"]).code, Some(3));
    assert_eq!(user.run_directory(), before);
    refusal
}

#[track_caller]
fn follow(user: &Operator, advice: &Value) {
    let Output { code, .. } = user.paste(command(advice), &["--yes"]);
    assert_eq!(code, Some(0));
}

fn put(etcdctl: impl Fn() -> Run, key: &str) {
    let read = || etcdctl().args(["get", "x"]).attempt();
    lab::within("a quorum", 2 * PATIENCE, read);
    etcdctl().call(["put", &format!("/test/{key}"), "value"]);
}

#[track_caller]
fn assert_healthy(user: &Operator, etcdctl: impl Fn(usize) -> Run, keys: &[&str]) {
    lab::within("a healthy cluster", 2 * PATIENCE, || {
        let report = user.health();
        lab::require(
            lab::is_healthy(&report, 3),
            format!("{:#}", report["findings"]),
        )
    });
    for node in 0..3 {
        let found = etcdctl(node).call(["get", "/test/", "--prefix", "--keys-only"]);
        assert_eq!(
            Vec::from_iter(found.lines().filter_map(|key| key.strip_prefix("/test/"))),
            keys
        );
    }
}

struct Units {
    lab: ServiceLab,
    user: Operator,
}

impl Units {
    fn up(name: &str) -> Self {
        let lab = ServiceLab::up(name, &[Style::Debian; 3]).unwrap();
        Self {
            user: operator(&lab),
            lab,
        }
    }

    fn put(&self, node: usize, key: &str) {
        put(|| self.lab.etcdctl(node), key);
    }

    fn back_up(&self, node: usize) {
        let path = self.lab.node(node).host_path("/var/lib/backup.db");
        self.lab.etcdctl(node).call(["get", "x"]);
        self.lab
            .etcdctl(node)
            .args(["snapshot", "save"])
            .arg(path)
            .succeed();
    }

    /// Restores each node's own backup.
    fn restore(&self, nodes: &[usize], flags: impl Fn(usize) -> String) {
        for &node in nodes {
            let (directory, flags) = (self.lab.style(node).data_dir(), flags(node));
            // An orderly stop can wait a long time for peers that are already down.
            let script = format!(
                "systemctl stop --no-block etcd; systemctl kill -s KILL etcd || true; systemctl stop etcd; \
                 rm -r {directory}; etcdctl snapshot restore /var/lib/backup.db --data-dir {directory} {flags}; \
                 chown -R etcd: {directory}"
            );
            self.lab.shell(node, &script).unwrap();
        }
        for &node in nodes {
            self.lab
                .shell(node, "systemctl start --no-block etcd")
                .unwrap();
        }
    }

    fn cluster_flags(&self, node: usize, token: &str) -> String {
        let peers = self
            .lab
            .nodes()
            .iter()
            .map(|it| format!("{}={}", it.name, it.peer_url()));
        let node = self.lab.node(node);
        format!(
            "--name {} --initial-advertise-peer-urls {} --initial-cluster {} --initial-cluster-token {token}",
            node.name,
            node.peer_url(),
            Vec::from_iter(peers).join(",")
        )
    }

    #[track_caller]
    fn assert_healthy(&self, keys: &[&str]) {
        assert_healthy(&self.user, |node| self.lab.etcdctl(node), keys);
    }
}

#[test]
fn one_node_then_different_backups() {
    let units = Units::up("restored-one");
    let user = &units.user;
    units.back_up(0);
    units.put(0, "a");
    units.restore(&[0], |_| String::new());
    units.put(1, "b");
    let choices = remedy(user, "foreign-cluster")["choices"].take();
    assert_eq!(choices[0]["loses"], "no write to a key");
    assert_eq!(choices[1]["loses"], "2 later revisions on n2, n3");
    refusal(user, command(&choices[1]), "newer-data-exists");
    follow(user, &choices[0]);
    units.assert_healthy(&["a", "b"]);

    for (node, key) in ["c", "d", "e"].into_iter().enumerate() {
        units.put(node, key);
        units.back_up(node);
    }
    units.restore(&[0, 1, 2], |node| units.cluster_flags(node, "again"));
    units.lab.wait_healthy().unwrap();
    let advice = remedy(user, "revision-mismatch");
    assert!(
        advice["text"]
            .as_str()
            .unwrap()
            .contains("The data of n3 includes every write")
    );
    user.expect(&["node", "n1", "--yes"], 3, "hash-unequal");
    refusal(user, command(&advice["choices"][1]), "newer-data-exists");
    assert_eq!(
        remedy(user, "revision-mismatch"),
        advice,
        "a refusal changed a revision"
    );
    // The resumed run can no longer compare the members.
    let words: Vec<_> = command(&advice)
        .split(' ')
        .skip(2)
        .take(3)
        .chain(["--yes"])
        .collect();
    user.kill_at(&words, &step("choose", false));
    user.expect(&["resume"], 0, "the log of n3");
    units.assert_healthy(&["a", "b", "c", "d", "e"]);
}

/// The restored member applies the leader's log a second time, and stops while the others pass its revision.
pub fn rejoined_and_stopped_early() {
    let units = Units::up("restored-rejoined");
    let (lab, user) = (&units.lab, &units.user);
    let keys = ["a", "b", "c", "d", "e", "f", "g"];
    keys[..2].iter().for_each(|key| units.put(0, key));
    units.back_up(2);
    // A leader that remembers the member's old position would make it crash.
    lab.shell(2, "systemctl stop etcd").unwrap();
    for node in 0..2 {
        lab.shell(node, "systemctl restart etcd").unwrap();
    }
    units.restore(&[2], |node| units.cluster_flags(node, "etcd-cluster"));
    units.put(2, keys[2]);
    lab.shell(2, "systemctl stop etcd").unwrap();
    keys[3..].iter().for_each(|key| units.put(0, key));
    for node in 0..2 {
        lab.shell(node, "systemctl stop etcd").unwrap();
    }

    let plan = user
        .expect(&["recover", "--dry-run", "-ojson"], 3, "databases differ")
        .json();
    assert_eq!(plan["candidates"][2]["is_intact"], false);
    let choices = &plan["refusals"][0]["choices"];
    assert!(command(&choices[1]).contains("--source n3"), "{choices:#}");
    let majority = command(&choices[0]).replace(" --accept-data-loss", "");
    follow(user, &refusal(user, &majority, "newer-data-exists"));
    units.assert_healthy(&keys);
}

pub fn with_other_flags() {
    let units = Units::up("restored-flags");
    let user = &units.user;
    let accept =
        |advice: &Value| follow(user, &refusal(user, command(advice), "newer-data-exists"));
    let prepare = || {
        (0..3).for_each(|node| units.back_up(node));
        units.put(0, "unwanted");
    };

    // The operator wants the restored data, to which a client has written.
    prepare();
    units.restore(&[0], |_| String::new());
    units.put(0, "a");
    units.put(1, "unwanted");
    let choices = remedy(user, "foreign-cluster")["choices"].take();
    refusal(user, command(&choices[0]), "more-data-than-here");
    accept(&choices[1]);
    units.assert_healthy(&["a"]);

    // With a new token, the restored member waits for peers and never answers.
    prepare();
    units.restore(&[0], |node| units.cluster_flags(node, "one"));
    accept(&remedy(user, "cluster-id-mismatch")["choices"][1]);
    units.assert_healthy(&["a"]);
    units.back_up(0);
    units.restore(&[0], |node| units.cluster_flags(node, "two"));
    units.put(1, "b");
    let advice = remedy(user, "cluster-id-mismatch");
    // Nobody could write to the restored data, so the cluster contains it and no consent is needed.
    follow(user, &advice);
    units.assert_healthy(&["a", "b"]);

    // Each of two nodes becomes a cluster of its own, and the third loses its quorum.
    prepare();
    units.restore(&[0, 1], |_| String::new());
    units.put(0, "unwanted");
    units.put(1, "c");
    let choices = user.health()["findings"][0]["remedy"]["choices"].take();
    let mut choices = lab::items(&choices);
    accept(
        choices
            .find(|it| command(it).contains("--source n2"))
            .unwrap(),
    );
    units.assert_healthy(&["a", "b", "c"]);
}

pub fn data_that_is_not_discarded() {
    let units = Units::up("restored-kept");
    let user = &units.user;
    // The member with the latest backup is stopped, so only its files show that it is ahead.
    (0..2).for_each(|node| units.back_up(node));
    units.put(2, "a");
    units.back_up(2);
    units.restore(&[0, 1, 2], |node| units.cluster_flags(node, "again"));
    units.lab.wait_healthy().unwrap();
    units.lab.shell(2, "systemctl stop etcd").unwrap();
    user.expect(&["node", "n3", "--yes"], 3, "more-data-than-here");
    user.expect(
        &["node", "n3", "--yes", "--even-if-more-data"],
        0,
        "replaced",
    );

    // This data was made for another machine.
    let url = "https://elsewhere.invalid:2380";
    units.restore(&[1], |_| {
        format!("--name x --initial-cluster x={url} --initial-advertise-peer-urls {url}")
    });
    units.put(1, "foreign");
    units.put(0, "d");
    let report = user.health();
    assert_eq!(
        lab::advised(&report, "recover"),
        [""; 0],
        "{:#}",
        report["findings"]
    );
    assert_eq!(
        report["plan"]["steps"][0]["kind"], "decision",
        "{:#}",
        report["plan"]
    );
    user.expect(
        &["node", "n2", "--yes", "--even-if-more-data"],
        3,
        "not-the-member",
    );
    units.lab.shell(1, "systemctl stop etcd").unwrap();
    user.expect(
        &["node", "n2", "--yes", "--even-if-more-data"],
        3,
        "not-the-member",
    );
    user.expect(
        &["recover", "--yes", "--source=n2", "--accept-data-loss"],
        3,
        "clusters-differ",
    );
}

/// The operator restores into a new directory and changes the manifest's `hostPath`.
pub fn kubeadm() {
    let lab = Lab::shared(LabSpec::kubeadm("restored")).unwrap();
    let node = lab.node(1);
    let user = Operator::new(
        vec![format!("--ssh=ubuntu@{}", node.address)],
        lab.ssh().wrapper_folder,
    );
    let etcdctl = |node| lab.etcdctl_at(node);
    let restore = |from: &str, to: &str, later_key: &str| {
        let backup = user.account.file("backup.db");
        etcdctl(0).args(["snapshot", "save"]).arg(&backup).succeed();
        put(|| etcdctl(0), later_key);
        let tool = Run::new(lab.binaries().etcdutl.clone().unwrap()).args(["snapshot", "restore"]);
        tool.arg(backup)
            .arg("--data-dir")
            .arg(node.host_path(to))
            .succeed();
        let manifest = node.host_path("/etc/kubernetes/manifests/etcd.yaml");
        let [from, to] = [from, to].map(|directory| format!(" path: {directory}\n"));
        let text = fs::read_to_string(&manifest).unwrap();
        assert!(text.contains(&from), "{text}");
        fs::write(manifest, text.replace(&from, &to)).unwrap();
        remedy(&user, "foreign-cluster");
        put(|| etcdctl(1), "restored");
        remedy(&user, "foreign-cluster")["choices"].take()
    };
    let choices = restore("/var/lib/etcd", "/var/lib/etcd-first", "a");
    follow(
        &user,
        &refusal(&user, command(&choices[0]), "more-data-than-here"),
    );
    assert_healthy(&user, etcdctl, &["a"]);

    let choices = restore("/var/lib/etcd-first", "/var/lib/etcd-second", "b");
    let recovery = format!("{} {}", command(&choices[1]), etcdutl());
    follow(&user, &refusal(&user, &recovery, "newer-data-exists"));
    assert_healthy(&user, etcdctl, &["a", "restored"]);
}
