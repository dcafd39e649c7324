// SPDX-License-Identifier: Apache-2.0

//! A value that was damaged in place, in a database whose pages are all valid.

use std::fs;

use crate::outage::Outage;

const ALL: &[usize] = &[0, 1, 2];
const VALUE: &str = "the acknowledged value";

/// Stops every member, and alters the value in the second one's database.
fn outage_with_an_altered_value() -> Outage {
    let outage = Outage::new();
    outage.lab.etcdctl_at(0).call(["put", "/old", VALUE]);
    for number in 0..20 {
        let etcdctl = outage.lab.etcdctl_at(0);
        etcdctl.call(["put", &format!("/later/{number}"), "value"]);
    }
    let database = |node| outage.lab.node(node).data_dir().join("member/snap/db");
    let has = |bytes: &[u8], text: &str| bytes.windows(text.len()).any(|it| it == text.as_bytes());
    lab::eventually("the writes in each database", || {
        let mut databases = ALL.iter().map(|node| fs::read(database(*node)).unwrap());
        let is_stored = databases.all(|bytes| has(&bytes, "/later/19"));
        is_stored.then_some(()).ok_or("one lacks them".to_owned())
    });
    outage.kill(ALL);
    let mut bytes = fs::read(database(1)).unwrap();
    for at in 0..bytes.len() {
        if bytes[at..].starts_with(VALUE.as_bytes()) {
            bytes[at] = b'T';
        }
    }
    fs::write(database(1), bytes).unwrap();
    outage
}

fn remove_log(outage: &Outage, node: usize) {
    fs::remove_dir_all(outage.lab.node(node).data_dir().join("member/wal")).unwrap();
}

#[test]
fn the_only_member_with_a_log_does_not_overrule_other_databases() {
    let outage = outage_with_an_altered_value();
    remove_log(&outage, 0);
    remove_log(&outage, 2);
    let refusal = outage.user.expect(&["recover", "--yes"], 3, "/old").text();
    let source = format!("--source {}", outage.name(0));
    let mut commands = lab::printed_commands(&refusal);
    let command = commands.find(|it| it.contains(&source)).unwrap();
    outage.user.paste(command, &["--yes"]).good();
    lab::assert_contains(&outage.lab.etcdctl_at(1).call(["get", "/old"]), VALUE);
}

#[test]
fn a_plan_compares_the_database_on_which_another_log_is_replayed() {
    let outage = outage_with_an_altered_value();
    outage.corrupt(&[2]);
    remove_log(&outage, 0);
    let source = outage.name(2);
    let plan = ["recover", "--source", &source, "--dry-run"];
    let refusal = outage.user.expect(&plan, 3, "newer-data-exists").text();
    lab::assert_lacks(&refusal, "No acknowledged write is missing");
}
