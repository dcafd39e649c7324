// SPDX-License-Identifier: Apache-2.0

//! Runs that are killed while the operator also moves or wipes data.

use lab::{ServiceLab, Style, User};

use crate::maintenance::advice::printed;

/// The line of a message that is the command `kubectl etcd-replace VERB`.
fn command<'a>(text: &'a str, verb: &str) -> &'a str {
    let start = format!("kubectl etcd-replace {verb}");
    let mut lines = text.lines().map(str::trim);
    lines.find(|line| line.starts_with(&start)).unwrap()
}

#[test]
fn displaced_data_is_not_started_and_a_run_without_a_quorum_is_abandoned() {
    let lab = ServiceLab::up("interrupted", &[Style::Etcdadm; 3]).unwrap();
    let access = format!("--ssh ubuntu@{}", lab.node(2).address);
    let user = User::new(access.clone(), &lab.directory().join("bin"));
    let kill_replacement_at = |step| kill_at(&user, "node n1 --yes", step);
    let shell = |node, script| lab.shell(node, script).unwrap();

    shell(
        0,
        "cd /var/lib && cp -a etcd copy && mv etcd old && mv copy etcd",
    );
    kill_replacement_at("stop");
    shell(0, "systemctl stop etcd");
    user.expect_replace("rollback --yes", 0, &["not started again"]);
    shell(0, "! pgrep -x etcd");

    kill_replacement_at("recreate");
    shell(1, "systemctl stop etcd && rm -r /var/lib/etcd/member");
    let recover = format!("recover --dry-run --ssh ubuntu@{}", lab.node(0).address);
    // A recovery takes over a replacement only if it has that run's journal, which another user lacks.
    user.expect_replace(&recover, 4, &["the log of n3"]);
    let user = User::new(access, &lab.directory().join("bin"));
    let refusal = user.expect_replace(&recover, 3, &["(another-replace)"]);
    let commands = lab::printed_commands(&refusal);
    let [abandon, dry_run] = Vec::from_iter(commands).try_into().unwrap();
    user.expect(&format!("{abandon} --yes"), 0, &["Removed the run's lock"]);
    user.expect(dry_run, 4, &["the log of n3"]);

    let recover = dry_run.replace("--dry-run", "--yes");
    user.run_until(&recover, "join").kill();
    let all_nodes = format!(
        "--ssh ubuntu@{} --ssh ubuntu@{}",
        lab.node(0).address,
        lab.node(1).address
    );
    let report = user
        .run(&user.health(&format!("{all_nodes} -o wide")))
        .stdout;
    assert!(!report.contains("etcd-replace node"));
    let resume_recovery = printed(&report, "resume").unwrap();

    user.expect(&resume_recovery, 0, &[]);
    user.expect_replace("status", 0, &["no run"]);
}

fn kill_at(user: &User, arguments: &str, step: &str) {
    user.run_until(&user.replace(arguments), step).kill();
}

/// A user who names every node of the lab.
fn user_of(lab: &ServiceLab) -> User {
    let flags = [0, 1, 2].map(|node| format!("--ssh ubuntu@{}", lab.node(node).address));
    User::new(flags.join(" "), &lab.directory().join("bin"))
}

#[test]
fn a_recovery_does_not_start_members_that_were_wiped_meanwhile() {
    let lab = ServiceLab::up("wiped-meanwhile", &[Style::Etcdadm; 3]).unwrap();
    let (user, colleague) = (user_of(&lab), user_of(&lab));
    let shell = |node, script: &str| lab.shell(node, script).unwrap();
    for node in [1, 2] {
        shell(
            node,
            "systemctl stop etcd && rm /var/lib/etcd/member/snap/db",
        );
    }

    kill_at(&user, "recover --yes", "replay");
    shell(0, "mv /var/lib/etcd/member /var/lib/kept");
    let phrases = ["not started again", "except for the data of n1,"];
    user.expect_replace("rollback --yes", 0, &phrases);
    shell(0, "test ! -e /var/lib/etcd/member");
    lab::assert_lacks(&user.run(&user.health("")).stdout, "etcd-replace plan");
    shell(0, "mv /var/lib/kept /var/lib/etcd/member");

    kill_at(&user, "recover --yes", "join");
    for node in 0..3 {
        shell(node, "systemctl stop etcd && rm -rf /var/lib/etcd/member");
    }
    let error = user.expect_replace("resume", 3, &["its restored data"]);
    let abandon = command(&error, "rollback");
    user.expect(abandon, 4, &["still unfinished"]);
    let abandon = format!("{abandon} --yes");
    colleague.expect(&abandon, 0, &["no journal", "Removed the run's lock"]);
    lab::assert_lacks(
        &user.run(&user.health("-o wide")).stdout,
        "etcd-replace resume",
    );
    user.expect(&abandon, 0, &["nothing was undone"]);
    user.expect(&abandon, 2, &["no node that could be checked has its lock"]);
}

#[test]
fn a_colleague_gets_past_a_killed_removal_which_is_then_not_resumed() {
    let lab = ServiceLab::up("killed-removal", &[Style::Etcdadm; 3]).unwrap();
    let (user, colleague) = (user_of(&lab), user_of(&lab));
    lab.shell(2, "systemctl stop etcd").unwrap();
    kill_at(&user, "remove n3 --yes", "set-aside");
    // Deleting the key saves the wait for its lease.
    lab.etcdctl(0).call(["del", engine::lock::KEY]);

    let join = colleague.replace("node n3 --yes");
    let refusal = colleague.expect(&join, 3, &["(another-replace)"]);
    colleague.expect(&printed(&refusal, "rollback").unwrap(), 0, &["abandoned"]);
    colleague.expect(&join, 0, &[]);
    user.expect_replace("resume", 3, &["a member again", "--abandon"]);
    lab.wait_healthy().unwrap();
}
