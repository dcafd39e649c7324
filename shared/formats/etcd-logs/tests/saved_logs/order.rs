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

#[test]
fn an_overlapping_part_does_not_replace_the_first_evidence() {
    let seconds = [10, 20, 30, 60, 100, 40, 50];
    let slow = seconds.map(|second| zap(second, "warn", "slow fdatasync", ""));
    let found = diagnose(slow.concat()).cause.unwrap();
    assert_eq!((found.first.line, found.last.line), (1, 5));
}

#[test]
fn a_long_newest_first_log_of_two_members_keeps_the_order_within_a_second() {
    let id = |id| format!(r#","local-member-id":"{id}""#);
    let other = |second| zap(second, "warn", "slow fdatasync", &id("bb"));
    let failure = id("aa") + r#","error":"wal: snapshot not found""#;
    let log = [
        other(9),
        zap(10, "info", "ready to serve client requests", &id("aa")),
        other(10).repeat(1500),
        zap(10, "fatal", "discovery failed", &failure),
        other(11),
        other(12),
    ]
    .concat();
    for log in [log.clone(), reversed(&log)] {
        let members = read(log).unwrap();
        assert_eq!(causes(&members), [("aa", "wal-snap"), ("bb", "slow-fsync")]);
    }
}

#[test]
fn a_start_that_follows_another_members_lines_is_counted_once() {
    let run = |second, name| start(second, name, "3.5.19") + &ready(second + 1);
    let begun = run(0, "b") + &zap(10, "info", "Running: ", "");
    let rest = run(11, "b").replace("Running: ", "configuring peer listeners");
    let members = read_files(&[("1", begun), ("2", run(5, "a") + &rest)]).unwrap();
    let starts = members.iter().map(|it| it.diagnosis.window.stats.starts);
    assert_eq!(Vec::from_iter(starts), [1, 2]);
}
