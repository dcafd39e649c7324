// SPDX-License-Identifier: Apache-2.0

//! `move-leader` on real members.

use engine::journal::{JOURNAL_FILE, Run, load_runs};
use lab::loopback::EtcdProcesses;
use lab::setup::EtcdRelease;
use lab::{ServiceLab, Style, User, eventually};
use serde_json::Value;

use crate::maintenance::advice::printed;
use crate::maintenance::data::Data;

#[test]
fn the_leadership_moves_only_to_a_healthy_voter() {
    let mut cluster = EtcdProcesses::start(&EtcdRelease::default(), 3).unwrap();
    let user = User::of(&cluster);
    let id = |cluster: &EtcdProcesses, index: usize, field: &str| {
        let text = Data(&|| cluster.etcdctl(index)).etcdctl(&["endpoint", "status", "-wjson"]);
        let status = serde_json::from_str::<Value>(&text).unwrap()[0]["Status"].take();
        format!("{:x}", status.pointer(field).unwrap().as_u64().unwrap())
    };
    let ids = [0, 1, 2].map(|index| id(&cluster, index, "/header/member_id"));
    let move_to = |name: &str| user.replace(&format!("move-leader {name} --yes"));

    user.expect(&move_to("nobody"), 2, &["nobody"]);
    user.expect(&move_to(""), 0, &["MEAN FSYNC", " ms"]);
    user.expect(&move_to(&ids[0]), 0, &[]);
    user.expect(&move_to(&ids[0]), 0, &["already leads"]);
    reopen_last_run(&user);
    user.expect(&move_to(&ids[1]), 0, &[]);
    user.expect(&move_to(&ids[0]), 0, &[]);
    user.expect_replace("status", 0, &["no run"]);
    assert_eq!(user.count("overtaken"), 1);
    reopen_last_run(&user);
    user.expect(&move_to(""), 0, &["moved nothing"]);
    cluster.kill(1);
    let refusal = user.expect(&move_to(&ids[1]), 3, &["(no-successor)"]);
    assert_eq!(id(&cluster, 0, "/leader"), ids[0]);
    user.expect(
        &printed(&refusal, "move-leader").unwrap(),
        0,
        &["moved the leadership"],
    );
    assert_eq!(id(&cluster, 0, "/leader"), ids[2]);

    reopen_last_run(&user);
    for id in [&ids[1], &ids[0]] {
        eventually("the removal", || {
            let remove = cluster.etcdctl(2).args(["member", "remove", id]);
            remove.attempt()
        });
    }
    user.expect(&move_to(&ids[2]), 3, &["voters have left the cluster"]);
    user.expect_replace("status", 0, &["no run"]);
}

/// The link fails after the transfer here, because the checks can notice an earlier failure.
#[test]
fn an_interrupted_transfer_that_isolated_a_voter_is_moved_back() {
    let lab = ServiceLab::up("move-back", &[Style::Etcdadm; 3]).unwrap();
    // Each observation waits this long for the isolated member.
    let access = format!("--command-timeout 8s --ssh ubuntu@{}", lab.node(0).address);
    let user = User::new(access, &lab.directory().join("bin"));
    for (command, code) in [("resume", 3), ("rollback --yes", 0)] {
        for name in ["n1", "n2"] {
            eventually("the followers' connection", || {
                let output = user.run(&user.replace(&format!("move-leader {name} --yes")));
                lab::require(output.code == Some(0), output.stderr)
            });
        }
        let run = reopen_last_run(&user).run;
        for (node, peer) in [(1, 2), (2, 1)] {
            let rule = format!("iptables -A INPUT -s {} -j DROP", lab.node(peer).address);
            lab.shell(node, &rule).unwrap();
        }
        eventually("the isolation of n3", || {
            let status = Data(&|| lab.etcdctl(2)).etcdctl(&["endpoint", "status"]);
            lab::require(status.contains("no leader"), status)
        });
        let result = "n3 did not follow n2 as the leader, so the leadership was moved back";
        user.expect_replace(&format!("{command} {run}"), code, &[result]);
        lab.wait_healthy().unwrap();
        for node in [1, 2] {
            // A restart reconnects at once, whereas TCP would wait for its next retransmission.
            lab.shell(node, "iptables -F INPUT; systemctl restart etcd")
                .unwrap();
            lab.wait_healthy().unwrap();
        }
    }
}

/// Shortens the newest journal to what a kill after the transfer leaves, and returns its run.
fn reopen_last_run(user: &User) -> Run {
    let runs = load_runs(&user.file(".local/state/kubectl-etcd/replace")).unwrap();
    let path = runs[0].folder.join(JOURNAL_FILE);
    let journal = std::fs::read_to_string(&path).unwrap();
    let lines = journal.split_inclusive('\n');
    let before = lines.take_while(|line| !line.contains(r#""done","step":"move-leader""#));
    std::fs::write(path, String::from_iter(before)).unwrap();
    runs[0].clone()
}
