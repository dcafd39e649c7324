// SPDX-License-Identifier: Apache-2.0

//! `remove` takes one cluster from five members down to one, while a client writes to the first.

use std::time::Duration;

use lab::{LabSpec, Output, Writers, eventually};
use serde_json::Value;

use crate::replace::stand::Stand;

const REFUSED: i32 = 3;
const PLANNED: i32 = 4;

#[test]
fn members_are_removed_without_losing_a_write() {
    let stand = Stand::of(LabSpec::named("replace-five").without_api().members(5));
    let lab = &stand.lab;
    let tls = [lab.ca(), lab.client_cert(), lab.client_key()];
    let pause = Duration::from_millis(100);
    let writers = Writers::start(&[lab.node(0).client_url()], &tls, 2, pause).unwrap();
    for case in [
        a_member_that_its_peers_reach_is_not_gone,
        two_of_five_are_gone,
        removed_machines_come_back,
        a_stuck_learner,
        an_unstarted_entry,
        the_cluster_shrinks_to_one,
        a_failed_join,
    ] {
        case(&stand);
        let before = writers.acknowledged();
        eventually("another acknowledged write", || {
            let has_written = writers.acknowledged() > before;
            has_written.then_some(()).ok_or_else(String::new)
        });
    }
    let written = writers.stop();
    println!("{} writes acknowledged", written.acknowledged.len());
    for node in [0, 1] {
        let lost = written.missing(lab.etcdctl_at(node)).unwrap();
        assert!(lost.is_empty(), "member {node} lost {lost:?}");
    }
}

/// Access to the first member's client port, and to no node.
fn endpoint(stand: &Stand) -> String {
    let mut flags = stand.lab.endpoint_flags();
    flags[1] = stand.lab.node(0).client_url();
    flags.join(" ")
}

/// Access to the engines of the first `count` nodes.
fn engines(stand: &Stand, count: usize) -> String {
    stand.sockets()[..2 * count].join(" ")
}

/// Runs etcd-replace, and checks its exit code and that it prints each phrase.
#[track_caller]
fn run(stand: &Stand, arguments: &str, code: i32, phrases: &[&str]) {
    let output = Output::of(stand.command(&[]).args(shlex::split(arguments).unwrap()));
    let text = output.text();
    println!("$ etcd-replace {arguments}\n{text}");
    output.assert_exit(code, &[]);
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for phrase in phrases {
        assert!(text.contains(phrase), "{phrase:?} is missing");
    }
}

#[track_caller]
fn assert_refused(stand: &Stand, arguments: &str, id: &str) {
    let before = stand.lab.member_list(0).unwrap();
    run(stand, arguments, REFUSED, &[id]);
    assert_eq!(stand.lab.member_list(0).unwrap(), before);
}

fn health(stand: &Stand, access: &str) -> Value {
    Output::of(stand.health(&["-ojson"]).args(access.split(' '))).json()
}

/// Waits until health advises a command that starts with `start`, and returns it.
fn advice(stand: &Stand, access: &str, start: &str) -> String {
    let verb = start.split(' ').next().unwrap();
    eventually(&format!("the advice `{start}`"), || {
        let report = health(stand, access);
        let mut commands = lab::advised(&report, verb).into_iter();
        let command = commands.find(|command| command.starts_with(start));
        command.ok_or_else(|| format!("{:#}", report["findings"]))
    })
}

#[track_caller]
fn assert_members(stand: &Stand, nodes: &[usize]) {
    let members = stand.lab.member_list(0).unwrap().into_iter();
    let mut names: Vec<_> = members.map(|member| member.name).collect();
    names.sort();
    let expected = nodes.iter().map(|node| stand.lab.node(*node).member_name());
    assert_eq!(names, expected.collect::<Vec<_>>());
}

#[track_caller]
fn assert_retired(stand: &Stand, node: usize) {
    let container = stand.inspect(node, "etcd");
    assert_eq!(container["State"]["Status"], "exited");
    assert_eq!(container["HostConfig"]["RestartPolicy"]["Name"], "no");
    let entries = stand.lab.node(node).data_dir().read_dir().unwrap();
    let names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
    let is_aside = |name: &std::ffi::OsString| name.to_string_lossy().starts_with("member.before-");
    assert!(names.iter().any(is_aside), "{names:?}");
    assert!(!names.contains(&"member".into()), "{names:?}");
}

fn a_member_that_its_peers_reach_is_not_gone(stand: &Stand) {
    let (lab, access) = (&stand.lab, endpoint(stand));
    lab.make_follower(4).unwrap();
    let workstation = lab.network().host().to_string();
    let rule = ["-A", "INPUT", "-s", &workstation, "-j", "DROP"];
    let iptables = lab.node(4).in_network(["iptables", "-w"]);
    iptables.call(rule);
    let report = health(stand, &access);
    assert_eq!(report["findings"][0]["id"], "member-unreachable");
    assert_eq!(lab::advised(&report, "remove"), [""; 0]);
    let command = format!("remove etcd-n5 --destroyed etcd-n5 --yes {access}");
    assert_refused(stand, &command, "member-running");
    stand.mend(4);
}

fn two_of_five_are_gone(stand: &Stand) {
    let (lab, access) = (&stand.lab, endpoint(stand));
    for node in [3, 4] {
        lab.inject("node-drop", node);
    }
    let [first, second] = ["remove etcd-n4", "remove etcd-n5"].map(|it| advice(stand, &access, it));
    let unconfirmed = format!("remove etcd-n4 --yes {access}");
    assert_refused(stand, &unconfirmed, "node-unreachable");
    let healthy = format!("remove n3 --yes {}", engines(stand, 3));
    assert_refused(stand, &healthy, "quorum-would-be-lost");

    let phrases = ["4 voting members", "Still not healthy: etcd-n5"];
    run(stand, &format!("{first} --yes"), 0, &phrases);
    lab.raise_alarm(4, "NOSPACE").unwrap();
    let phrases = ["disarmed the NOSPACE alarm", "tolerates 1 failure"];
    run(stand, &format!("{second} --yes"), 0, &phrases);
    assert_members(stand, &[0, 1, 2]);
}

fn removed_machines_come_back(stand: &Stand) {
    let access = engines(stand, 5);
    stand.mend(3);
    stand.mend(4);
    let retire = advice(stand, &access, "remove etcd-n5");
    let join = advice(stand, &access, "node etcd-n4");
    assert_members(stand, &[0, 1, 2]);
    run(stand, &format!("{retire} --yes"), 0, &[]);
    assert_retired(stand, 4);
    // Directly after the reconnection, `node` can still find the address unreachable and refuse.
    eventually("a plan that is not refused", || {
        let words = shlex::split(&format!("{join} --dry-run")).unwrap();
        let plan = Output::of(stand.command(&[]).args(words));
        lab::require(plan.code == Some(PLANNED), plan.stdout + &plan.stderr)
    });
    run(stand, &format!("{join} --yes"), 0, &[]);
    assert_members(stand, &[0, 1, 2, 3]);
}

fn a_stuck_learner(stand: &Stand) {
    let lab = &stand.lab;
    lab.make_follower(3).unwrap();
    lab.remove_member(3).unwrap();
    lab.node(3).stop_etcd().unwrap();
    std::fs::remove_dir_all(lab.node(3).data_dir().join("member")).unwrap();
    lab.add_member(3, true).unwrap();
    lab.node(3).start_etcd().unwrap();
    stand.wait_listed_as(3, "etcd-n4");
    let command = format!("remove etcd-n4 --yes {}", endpoint(stand));
    assert_refused(stand, &command, "join-in-progress");

    stand.cut(3);
    let command = advice(stand, &engines(stand, 4), "remove etcd-n4");
    run(stand, &format!("{command} --yes"), 0, &[]);
    assert_retired(stand, 3);
    assert_members(stand, &[0, 1, 2]);
}

fn an_unstarted_entry(stand: &Stand) {
    stand.lab.add_member(4, false).unwrap();
    let command = advice(stand, &endpoint(stand), "remove ");
    assert!(!command.contains("--destroyed"), "{command}");
    run(
        stand,
        &format!("{command} --yes"),
        0,
        &["tolerates 1 failure"],
    );
    assert_members(stand, &[0, 1, 2]);
}

fn the_cluster_shrinks_to_one(stand: &Stand) {
    let access = engines(stand, 3);
    // The second member's vote is needed for its own removal.
    for node in [2, 1] {
        let command = format!("remove {} --yes {access}", stand.name(node));
        let phrases = ["tolerates no failure", "To retire the node"];
        run(stand, &command, 0, &phrases);
        assert_retired(stand, node);
    }
    assert_refused(stand, &format!("remove n1 --yes {access}"), "single-member");
    assert_members(stand, &[0]);
}

fn a_failed_join(stand: &Stand) {
    let (lab, access) = (&stand.lab, engines(stand, 1));
    let url = lab.node(1).peer_url();
    let add = lab.etcdctl_at(0).args(["member", "add", "n2"]);
    add.call(["--peer-urls", &url]);
    let dry_run = advice(stand, &access, "recover ");
    let report = health(stand, &access);
    let remedy = report["findings"][0]["remedy"]["text"].as_str().unwrap();
    assert!(remedy.contains(&format!("Start etcd at {url}")), "{remedy}");
    assert_eq!(lab::advised(&report, "remove"), [""; 0]);
    let recovery = dry_run.replace("--dry-run", "--yes");
    run(stand, &recovery, 0, &["No acknowledged write is missing"]);
    assert_members(stand, &[0]);

    // The recovery left this machine out, and it has its container but no data.
    run(
        stand,
        &format!("node n2 --yes {}", engines(stand, 2)),
        0,
        &[],
    );
    assert_members(stand, &[0, 1]);
}
