// SPDX-License-Identifier: Apache-2.0

//! What a finished or abandoned recovery leaves for later commands.

use std::fs;

use crate::operator::step;
use crate::outage::Outage;

const ALL: &[usize] = &[0, 1, 2];

/// Returns once the run has stopped every container and disabled its restarts.
fn abandon_a_recovery(outage: &Outage, flags: &[&str]) {
    let user = &outage.user;
    user.kill_at(
        &[&["recover", "--yes"], flags].concat(),
        &step("stop", true),
    );
    let run = user.run_directory().unwrap();
    let run = run.file_name().unwrap().to_str().unwrap();
    user.expect(&["rollback", run, "--abandon", "--yes"], 0, "abandoned");
}

#[test]
fn the_next_recovery_restores_the_restart_policies_and_updates_the_cache() {
    let outage = Outage::new();
    let keys = outage.crash(ALL);
    outage.corrupt(&[0, 1]);
    abandon_a_recovery(&outage, &[]);
    outage.user.recover(&[]);
    outage.assert_recovered(ALL, &keys);

    let cache = outage.user.account.file(".cache/kubectl-etcd/topology");
    let cached = String::from_iter(lab::paths_in(cache).map(|it| fs::read_to_string(it).unwrap()));
    let report = outage.user.health();
    lab::assert_contains(
        &cached,
        report["observation"]["cluster_id"].as_str().unwrap(),
    );
}

#[test]
fn a_restart_restores_the_restart_policies() {
    let outage = Outage::new();
    let keys = outage.crash(ALL);
    abandon_a_recovery(&outage, &["--source", &outage.name(0), "--overwrite"]);
    let mut restart = vec!["restart", "--yes"];
    restart.extend(outage.user.access.iter().map(String::as_str));
    outage.user.expect(&restart, 0, "restarted");
    outage.assert_recovered(ALL, &keys);
}

#[test]
fn a_container_that_was_started_by_hand_gets_its_restart_policy_back() {
    let outage = Outage::new();
    let keys = outage.crash(ALL);
    outage.corrupt(&[0, 1]);
    abandon_a_recovery(&outage, &[]);
    outage.lab.node(2).docker(["start", "etcd"]).succeed();
    outage.user.recover(&[]);
    outage.assert_recovered(ALL, &keys);
}
