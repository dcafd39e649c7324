// SPDX-License-Identifier: Apache-2.0

use std::fs;

use lab::{Run, Running};

use crate::ssh::workstation::{Workstation, expect};

const TARGET: usize = 1;

/// The connections end once the member is no longer listed, when its node is hardest to find again.
#[test]
fn the_advised_replacement_survives_dropped_connections() {
    let user = Workstation::new();
    user.lab.inject("multiref", TARGET);
    user.lab.put("written", "before").unwrap();
    user.allow_only_ssh();
    let ssh = format!("--ssh ubuntu@{}", user.lab.node(0).address);
    let evidence = [
        "db-multiref",
        "multiple references",
        "/var/lib/etcd on ssh://",
    ];
    let report = expect(
        &mut user.health(&format!("-owide --read-db {ssh}")),
        4,
        &evidence,
    );
    let advice = report
        .lines()
        .find_map(|line| line.split_once("replace node "));
    let (_, advice) = advice.unwrap_or_else(|| panic!("{report}"));

    drop_connections(&user, &format!("node {advice} --yes"), "snapshot");
    expect(&mut user.replace("rollback --yes"), 0, &[]);
    fs::remove_dir_all(user.account.file(".local/state")).unwrap();

    let output = drop_connections(&user, &format!("node {advice} --yes"), "set-aside");
    assert!(output.contains("replace resume"), "{output}");
    expect(&mut user.replace(&format!("resume {ssh}")), 0, &[]);
    expect(&mut user.health(&ssh), 0, &[]);
    expect(
        &mut user.replace(&format!("history --kubeconfig unused {ssh}")),
        0,
        &["etcd-n2"],
    );
    let cleanup = format!("cleanup n2 {ssh}");
    let leftovers = expect(&mut user.replace(&cleanup), 4, &["member.before-"]);
    let names = leftovers
        .lines()
        .filter_map(|line| line.strip_prefix("kept "));
    expect(
        user.replace(&cleanup)
            .args(names.flat_map(|name| ["--confirm", name.trim()])),
        0,
        &["removed"],
    );
    assert_eq!(user.on_node(TARGET, "ls -A /var/lib/etcd").trim(), "member");
    user.assert_nothing_left();

    user.open_firewall();
    assert_eq!(user.lab.value(TARGET, "written"), "before");
}

/// Kills the plugin's ssh clients when `step` starts. Returns its output.
fn drop_connections(user: &Workstation, arguments: &str, step: &str) -> String {
    user.take_ssh_calls();
    let mark = format!(r#""step":"{step}""#);
    let running = Running::start(&mut user.replace(arguments));
    let running = running.until(&mark, || user.account.count(&mark) > 0);
    let clients = user.take_ssh_calls();
    assert_eq!(clients.len(), 3, "one connection per node");
    Run::new("kill").arg("-KILL").args(clients).try_it();
    running.end().text()
}
