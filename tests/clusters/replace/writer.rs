// SPDX-License-Identifier: Apache-2.0

//! Replacements while an independent client writes.

use std::time::Duration;

use lab::{Output, Writers};

use crate::replace::stand::Stand;

const LANES: usize = 2;
/// When the leader changes, each lane can lose the write in progress and one during the election.
const MOST_FAILURES: usize = 2 * LANES;

fn replace_under_writes(stand: &Stand, target: usize, flags: &[&str]) -> Output {
    let lab = &stand.lab;
    let survivors = (0..lab.members().len()).filter(|node| *node != target);
    let urls: Vec<_> = survivors.map(|node| lab.node(node).client_url()).collect();
    let tls = [lab.ca(), lab.client_cert(), lab.client_key()];
    let writers = Writers::start(&urls, &tls, LANES, Duration::from_millis(20)).unwrap();
    let output = stand.replace(&[&["node", &stand.name(target), "--yes"], flags].concat());
    let written = writers.stop();
    output.assert_exit(0, &[]);
    stand.assert_whole();
    println!(
        "{} writes acknowledged, {} failed, longest wait {:.2?}",
        written.acknowledged.len(),
        written.failed.len(),
        written.longest_gap,
    );
    for node in 0..lab.members().len() {
        let lost = written.missing(lab.etcdctl_at(node)).unwrap();
        assert!(lost.is_empty(), "member {node} lost {lost:?}");
    }
    assert!(
        written.failed.len() <= MOST_FAILURES,
        "{:?}",
        written.failed
    );
    output
}

#[test]
fn no_acknowledged_write_is_lost() {
    replace_under_writes(&Stand::broken("multiref", 1), 1, &[]);
}

#[test]
fn no_acknowledged_write_is_lost_when_the_leader_is_replaced() {
    let stand = Stand::new();
    let output = replace_under_writes(&stand, stand.lab.leader().unwrap(), &["--even-if-healthy"]);
    lab::assert_lacks(&output.stderr, "the leader could not be moved");
}
