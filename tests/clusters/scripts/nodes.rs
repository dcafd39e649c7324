// SPDX-License-Identifier: Apache-2.0
//! What the simulation lacks: a terminal, a plugin that runs on a node, a failing disk, and a node without sshd.

use incidents::script::Node;
use lab::{Output, assert_contains, assert_lacks, printed_commands};

use crate::scripts::incident;

/// n1 lacks the last writes, n2 is wiped, and all are stopped.
pub const ONLY_ON_N3: &str = "cluster 3\nput 10\nbackup\nkill n1\nput 10\nkill n2 n3\nwipe n2";
/// The kernel answers a read of this regular file with EIO. It stands in for a file on a failing disk.
pub const UNREADABLE: &str = "/sys/devices/system/cpu/power/autosuspend_delay_ms";

#[test]
fn the_operator_picks_in_a_terminal() {
    let mut incident = incident(
        "pick",
        "cluster 3\nput 10\nbackup\nlist-alarms\nput 10\ncrash\ngo-back n1 n2\nstart n1 n2\nput 40",
    );
    let user = &incident.site.platform.user;
    let terminal = user.shell(&format!(
        "script -qec '{}' /dev/null",
        user.replace("repair")
    ));
    Output::with_input(terminal, "a\nn3\n").expect(0, &["differences.json"]);
    let cleanup = user.expect_replace("cleanup n3", 4, &[]);
    let compare = printed_commands(&cleanup).next().unwrap();
    let difference = user.run(&format!("{compare} -o json")).json();
    assert_eq!(difference["a_in_b"]["result"], "own-writes");
    let listed = incident.listed_keys();
    assert!(lab::items(&difference["only_in_a"]).all(|key| listed.contains(key.as_str().unwrap())));
    incident.play("$ kubectl etcd-health").unwrap();
}

#[test]
fn the_snapshot_is_compared_if_no_other_node_is_reached() {
    // The restore of all members is their common history.
    let past = "cluster 3\nput 10\nbackup\ncrash\nrestore n1 n2 n3\nstart n1 n2 n3\nput 10";
    let mut incident = incident(
        "on-node",
        &format!("{past}\nkill n3\ncorrupt n3\nput 20\ncompact"),
    );
    let binary = lab::health_binary().with_file_name("kubectl-etcd_replace");
    let plugin = incident.site.platform.lab.install(2, &binary).unwrap();
    let replace = format!("HOME=/var/lib/lab {plugin} node n3 --yes 2>&1; echo exit $?");
    let replace = format!("set +e; {replace}");
    assert_contains(&incident.site.platform.shell(Node(2), &replace), "exit 0");
    incident
        .play("backup\nput 10\ncrash\ngo-back n1 n2\nwipe n3 log\nstart n1 n2\nput 50")
        .unwrap();
    let text = incident.site.platform.shell(Node(2), &replace);
    assert_contains(&text, "(more-data-than-here)");
    assert_contains(&text, "exit 3");
}

#[test]
fn an_unreadable_database_needs_consent() {
    let script = format!("{ONLY_ON_N3}\nwipe n3 log\non n3 $ ln -sf {UNREADABLE} member/snap/db");
    incident("eio", &script).site.platform.user.expect_replace(
        "recover --yes",
        3,
        &["(newer-data-exists)"],
    );
}

#[test]
fn a_learner_that_differs_is_withdrawn() {
    let mut incident = incident(
        "forced-unread",
        "cluster 3 etcd=3.5.16\nput 20\ncrash\nforce n1\nwipe n2 n3",
    );
    incident.site.platform.shell(Node(0), "systemctl stop ssh");
    incident.site.platform.user.expect_replace(
        "node n2 --even-if-unsafe-learner --yes",
        3,
        &["(log-differs)"],
    );
    assert_eq!(incident.site.platform.lab.member_list(0).unwrap().len(), 1);
    incident.site.platform.shell(Node(0), "systemctl start ssh");
    incident.play("follow").unwrap();
}

#[test]
fn writes_to_the_restored_member_before_its_start_are_kept() {
    let until_start = "wipe n1 log\nuntil start $ kubectl etcd-replace recover --yes\ninterrupt";
    let mut incident = incident("by-hand", &format!("{ONLY_ON_N3}\n{until_start}"));
    // No signal arrives exactly between two steps, so the record is put back to the moment after the renames.
    let record = incident
        .site
        .platform
        .user
        .runs()
        .next()
        .unwrap()
        .join("recovery.json");
    let text = std::fs::read_to_string(&record).unwrap();
    assert_contains(&text, r#""step": "start""#);
    std::fs::write(
        record,
        text.replace(r#""step": "start""#, r#""step": "swap""#),
    )
    .unwrap();
    incident.site.platform.shell(
        Node(2),
        "pkill -f [k]ubectl-etcd-node-helper || true; systemctl stop etcd",
    );
    incident.play("run-alone n3").unwrap();
    incident.site.platform.user.expect_replace("resume", 0, &[]);
    incident.play("follow").unwrap();
}

#[test]
fn writes_to_a_waiting_member_are_listed_before_the_run_is_closed() {
    let mut incident = incident(
        "closed",
        "cluster 3\nput 10\ncrash\ncorrupt n2\nwipe n2 log",
    );
    let user = &incident.site.platform.user;
    let recover = user.replace("recover --yes --source n1 --accept-data-loss");
    let mut command = user.shell(&format!("exec {recover}"));
    user.start_until(&mut command, r#""event":"done","step":"verify""#)
        .kill();
    incident
        .site
        .platform
        .shell(Node(2), "pkill -f [k]ubectl-etcd-node-helper || true");
    incident.play("disconnect n2\nrun-alone n3").unwrap();
    let user = &incident.site.platform.user;
    let text = user.expect_replace("resume --destroyed n2", 3, &[]);
    assert_lacks(&incident.site.platform.shell(Node(2), "ls"), "before");
    user.expect(
        &format!("{} --yes", printed_commands(&text).next().unwrap()),
        1,
        &[],
    );
    assert!(incident.listed_keys().len() >= 4);
}
