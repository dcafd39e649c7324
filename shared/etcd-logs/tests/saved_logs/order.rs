// SPDX-License-Identifier: Apache-2.0

//! Lines are judged in the order in which they were written.

use super::*;

fn raft(second: i64, change: &str, term: u64) -> String {
    zap(
        second,
        "info",
        &format!("raft.node: 5e1f5e1f5e1f5e1f {change} leader 7a2c at term {term}"),
        "",
    )
}

fn routine(seconds: [i64; 3]) -> String {
    seconds
        .map(|second| zap(second, "info", "purged", ""))
        .concat()
}

#[test]
fn one_member_stays_one_when_its_times_step_back() {
    let slow = [50, 60, 10, 70, 20, 80].map(|second| zap(second, "warn", "slow fdatasync", ""));
    assert_eq!(diagnose(slow.concat()).cause.unwrap().count, 6);
}

#[test]
fn an_older_election_does_not_resolve_a_newer_loss() {
    let log = |first: String, second: String| {
        diagnose(routine([1, 2, 3]) + &first + &second + &routine([101, 102, 103]))
    };
    for earlier in [50, 99] {
        assert_eq!(
            cause(&log(raft(100, "lost", 6), raft(earlier, "elected", 6))),
            "no-quorum"
        );
        assert_eq!(
            cause(&log(raft(100, "elected", 7), raft(earlier, "lost", 6))),
            ""
        );
    }
    // The term shows that the clock was set back.
    assert_eq!(
        cause(&log(raft(100, "lost", 6), raft(50, "elected", 7))),
        ""
    );
}

#[test]
fn raft_ids_separate_the_tails_of_two_members() {
    let other = raft(20, "elected", 7).replace("5e1f", "9b3d");
    assert_eq!(
        causes(&read(raft(10, "lost", 6) + &other).unwrap()),
        [("5e1f5e1f5e1f5e1f", "no-quorum"), ("9b3d9b3d9b3d9b3d", "")]
    );
}

#[test]
fn elections_show_the_direction_within_one_second() {
    let won = "5e1f is starting a new election at term 6\n5e1f became candidate at term 7\n5e1f became leader at term 7\n";
    let lost = "raft.node: 5e1f elected leader 7a2c at term 6\nraft.node: 5e1f lost leader 7a2c at term 6\n";
    for (messages, expected) in [(won, ""), (lost, "no-quorum")] {
        let log = each_line(messages, |line| {
            format!("Jan 15 08:00:00 n1 etcd[7]: {line}")
        });
        assert_eq!(cause(&diagnose(reversed(&log))), expected);
        assert_eq!(cause(&diagnose(log)), expected);
    }
}

#[test]
fn two_copies_of_a_log_count_once() {
    let log = [0, 60]
        .map(|second| start(second, "a", "3.5.19") + &ready(second + 1))
        .concat();
    let members = read_files(&[("journal", &log), ("syslog", &log)]).unwrap();
    assert_eq!(outcome(&members[0].diagnosis), outcome(&diagnose(&log)));
}
