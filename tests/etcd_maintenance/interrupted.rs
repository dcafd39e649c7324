// SPDX-License-Identifier: Apache-2.0

//! Replacements that are killed while the operator also moves or wipes data.

use lab::{ServiceLab, Style};

use crate::user::{User, signal};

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
}
