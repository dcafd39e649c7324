// SPDX-License-Identifier: Apache-2.0

//! kill -9 and Ctrl-C in the middle; `resume` and `rollback` after it.

use std::sync::atomic::Ordering;

use crate::replace::etcd_proxy::EtcdProxy;
use crate::replace::stand::Stand;

#[test]
fn ctrl_c_stops_cleanly_and_rollback_is_as_before() {
    let stand = Stand::broken("multiref", 1);
    let before = stand.inspect(1, "etcd");
    let members = stand.lab.member_list(0).unwrap();
    let running = stand.run_until(&["node", &stand.name(1), "--yes"], "\"step\":\"stop\"");
    running.signal("INT");
    let ended = running.end();
    let (code, said) = (ended.code, ended.text());
    assert_eq!(code, Some(5), "{said}");
    assert!(said.contains("resume"), "{said}");
    assert!(!stand.user.journal().contains("\"step\":\"set-aside\""));

    stand.plain(&["rollback", "--yes"]).good();
    let after = stand.inspect(1, "etcd");
    assert_eq!(before["Id"], after["Id"]);
    assert_eq!(before["HostConfig"], after["HostConfig"]);
    assert!(after["State"]["Running"] == true || after["State"]["Restarting"] == true);
    assert_eq!(stand.containers(1), ["etcd"]);
    assert_eq!(
        format!("{members:?}"),
        format!("{:?}", stand.lab.member_list(0).unwrap())
    );
    // And from there it can be done after all.
    stand.replace(&["node", &stand.name(1), "--yes"]).good();
    stand.assert_whole();
}

/// Another person, on another machine, without this journal. The first process is not dead, only
/// frozen: its lock runs out, and when it wakes up it must not touch what the other one works on.
#[test]
fn another_machine_takes_over_and_the_first_process_stops_when_it_wakes_up() {
    let mut stand = Stand::broken("multiref", 1);
    let name = stand.name(1);
    let first = stand.run_until(
        &["node", &name, "--yes"],
        "\"event\":\"done\",\"step\":\"stop\"",
    );
    first.signal("STOP");
    let state = std::mem::replace(&mut stand.user, crate::replace::stand::new_user());
    let output = stand.replace(&["node", &name, "--yes"]);
    output.assert_exit(3, &["(another-replace)"]);

    let second = stand.run_until(&["resume", &name], "\"event\":\"done\",\"step\":\"lock\"");
    first.signal("CONT");
    let ended = first.end();
    let (code, said) = (ended.code, ended.text());
    // By the lock that it lost, or because a call under way had waited too long.
    assert_eq!(code, Some(1), "{said}");
    let ended = second.end();
    let (code, said) = (ended.code, ended.text());
    assert_eq!(code, Some(0), "{said}");
    stand.assert_whole();
    drop(state);
}

/// etcd took the new entry away, and its answer never comes: what counts is the list.
#[test]
fn a_rollback_takes_the_new_entry_away_although_the_answer_is_lost() {
    let stand = Stand::broken("multiref", 1);
    let name = stand.name(1);
    stand
        .run_until(&["node", &name, "--yes"], "\"event\":\"added\"")
        .kill();
    let (proxy, is_lost) = EtcdProxy::losing_answer(&stand.lab, "MemberRemove");
    let output = stand.plain(&["rollback", "--yes"]);
    assert!(is_lost.load(Ordering::SeqCst));
    drop(proxy);
    output.assert_exit(0, &[]);
    output.assert_stdout("withdrawn");
    assert_eq!(stand.lab.member_list(0).unwrap().len(), 2);

    stand.replace(&["node", &name, "--yes"]).good();
    stand.assert_whole();
    let policy = stand.inspect(1, "etcd")["HostConfig"]["RestartPolicy"]["Name"].clone();
    assert_eq!(policy, "always", "it comes back after a reboot");
}

/// Only the member list shows whether etcd has made the change.
#[test]
fn an_answer_that_is_lost_is_no_failure() {
    for name in ["MemberRemove", "MemberAdd"] {
        let stand = Stand::broken("multiref", 1);
        let (proxy, is_lost) = EtcdProxy::losing_answer(&stand.lab, name);
        stand.replace(&["node", &stand.name(1), "--yes"]).good();
        assert!(is_lost.load(Ordering::SeqCst));
        drop(proxy);
        stand.assert_whole();
    }
}
