// SPDX-License-Identifier: Apache-2.0

//! Runs that are killed while the operator also moves or wipes data.

use lab::{ServiceLab, Style};

use crate::user::{User, printed, signal};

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
    let user = User::new(access, &lab.directory().join("bin"));
    let kill_replacement_at = |step| {
        let mut child = user.run_until(&user.replace("node n1 --yes"), step);
        signal(&child, "KILL");
        child.wait().unwrap();
    };
    let shell = |node, script| lab.shell(node, script).unwrap();

    shell(
        0,
        "cd /var/lib && cp -a etcd copy && mv etcd old && mv copy etcd",
    );
    kill_replacement_at("stop");
    shell(0, "systemctl stop etcd");
    user.expect(&user.replace("rollback --yes"), 0, &["not started again"]);
    shell(0, "! pgrep -x etcd");

    kill_replacement_at("recreate");
    shell(1, "systemctl stop etcd && rm -r /var/lib/etcd/member");
    let recover = format!("recover --dry-run --ssh ubuntu@{}", lab.node(0).address);
    let refusal = user.expect(&user.replace(&recover), 3, &["(another-replace)"]);
    let commands = refusal
        .lines()
        .filter_map(|it| it.trim().strip_prefix("$ "));
    let [abandon, dry_run] = Vec::from_iter(commands).try_into().unwrap();
    user.expect(abandon, 0, &[]);
    user.expect(dry_run, 4, &["the log of n3"]);

    let recover = dry_run.replace("--dry-run", "--yes");
    let mut child = user.run_until(&recover, "join");
    signal(&child, "KILL");
    child.wait().unwrap();
    let all_nodes = format!(
        "--ssh ubuntu@{} --ssh ubuntu@{}",
        lab.node(0).address,
        lab.node(1).address
    );
    let report = user.run(&user.health(&all_nodes)).stdout;
    assert!(!report.contains("etcd-replace node"));
    let resume_recovery = printed(&report, "resume").unwrap();

    // An abandoned run can still be resumed, and the first replacement is now of another cluster.
    let abandon = resume_recovery.replace("resume", "rollback --abandon");
    user.expect(&abandon, 0, &["nothing was undone"]);
    user.expect(&resume_recovery, 0, &[]);
    let status = user.expect(&user.replace("status"), 0, &["the replacement of"]);
    let error = user.expect(command(&status, "resume"), 2, &["abandon it"]);
    let abandon = command(&error, "rollback");
    user.expect(abandon, 4, &["still unfinished"]);
    user.expect(&format!("{abandon} --yes"), 0, &["abandoned"]);
    user.expect(&user.replace("status"), 0, &["no run"]);
}
