// SPDX-License-Identifier: Apache-2.0

//! kill -9 and Ctrl-C in the middle; `resume` and `rollback` after it.

use crate::etcd_proxy::{EtcdProxy, Which};
use crate::proxy::When;
use crate::stand::Stand;

/// Kills the tool as soon as the journal shows the mark; `resume` must end healthy.
fn killed_at(mark: &str, node: usize) {
    let stand = Stand::broken("multiref", node);
    stand.lab.put("before", mark).unwrap();
    stand
        .run_until(&["node", &stand.name(node), "--yes"], mark)
        .kill();
    // The flags of the beginning are remembered.
    let output = stand.plain(&["resume"]);
    assert_eq!(output.code, Some(0), "after {mark}: {output:?}");
    stand.assert_whole();
    assert_eq!(stand.lab.value(node, "before"), mark);
    let again = stand.plain(&["resume"]);
    assert_eq!(again.code, Some(2), "nothing is left to resume: {again:?}");
}

#[test]
fn a_bare_resume_remembers_the_override_and_the_choice_of_a_voter() {
    let stand = Stand::new();
    let words = [
        "node",
        &stand.name(1),
        "--yes",
        "--even-if-healthy",
        "--no-learner",
    ];
    stand.run_until(&words, "\"step\":\"snapshot\"").kill();
    stand.plain(&["resume"]).good();
    assert!(stand.user.journal().contains("\"learner\":false"));
    stand.assert_whole();
}

#[test]
fn killed_while_it_makes_the_container() {
    killed_at("\"step\":\"recreate\"", 1);
}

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

#[test]
fn rollback_after_the_removal_says_that_the_way_is_forward() {
    let stand = Stand::broken("multiref", 1);
    stand
        .run_until(
            &["node", &stand.name(1), "--yes"],
            "\"event\":\"done\",\"step\":\"remove\"",
        )
        .kill();
    let output = stand.plain(&["rollback", "--yes"]);
    output.assert_exit(3, &["resume"]);
    stand.plain(&["resume"]).good();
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
    let state = std::mem::replace(&mut stand.user, crate::stand::new_user());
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

/// The new member had started, and what it had acknowledged is gone: it is replaced in turn, and not
/// started with nothing under the same id.
#[test]
fn a_new_member_that_lost_its_log_is_replaced_in_turn() {
    let stand = Stand::broken("multiref", 1);
    stand
        .run_until(&["node", &stand.name(1), "--yes"], "\"step\":\"wait\"")
        .kill();
    let entry = || {
        let list = stand.lab.member_list(0).unwrap();
        let name = stand.lab.node(1).member_name();
        list.into_iter().find(|member| member.name == name)
    };
    stand.wait_listed_as(1, &stand.lab.node(1).member_name());
    let lost = entry().unwrap().hex();
    stand.lab.node(1).docker(["stop", "etcd"]).succeed();
    std::fs::remove_dir_all(stand.lab.node(1).data_dir().join("member/wal")).unwrap();

    stand.plain(&["resume"]).good();
    stand.assert_whole();
    assert_ne!(entry().unwrap().hex(), lost, "it has a new id");
}

/// etcd took the new entry away, and its answer never comes: what counts is the list.
#[test]
fn a_rollback_takes_the_new_entry_away_although_the_answer_is_lost() {
    let stand = Stand::broken("multiref", 1);
    let name = stand.name(1);
    stand
        .run_until(&["node", &name, "--yes"], "\"event\":\"added\"")
        .kill();
    let proxy = EtcdProxy::start(
        &stand.lab,
        Which::Named("MemberRemove"),
        When::After,
        || false,
    );
    let output = stand.plain(&["rollback", "--yes"]);
    assert!(proxy.has_hit());
    drop(proxy);
    output.assert_exit(0, &[]);
    output.assert_stdout("withdrawn");
    assert_eq!(stand.lab.member_list(0).unwrap().len(), 2);

    stand.replace(&["node", &name, "--yes"]).good();
    stand.assert_whole();
    let policy = stand.inspect(1, "etcd")["HostConfig"]["RestartPolicy"]["Name"].clone();
    assert_eq!(policy, "always", "it comes back after a reboot");
}
