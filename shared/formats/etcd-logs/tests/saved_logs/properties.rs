// SPDX-License-Identifier: Apache-2.0

//! Property tests of wrapped, reordered, rotated and fuzzed logs.
//!
//! They are seeded, so every run tries the same cases. Set `PROPTEST_CASES` for a longer run.

use std::sync::LazyLock;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;

use super::shapes::{LABELLED, shapes, wrapped};
use super::*;

/// A member's log: any sequence of starts, problems, recoveries and crashes.
fn any_log() -> impl Strategy<Value = String> {
    let peer = r#","remote-peer-id":"ab12""#;
    vec(0..10, 2..12).prop_map(move |steps| {
        let lines = (0..)
            .step_by(10)
            .zip(steps)
            .map(|(second, step)| match step {
                0 => start(second, "default", "3.5.30"),
                1 => ready(second),
                2 => zap(second, "info", "opened backend db", "") + &crash(second),
                3 => zap(second, "warn", "prober detected unhealthy status", peer),
                4 => zap(second, "info", "peer became active", peer),
                5 => zap(second, "warn", "alarm raised", r#","alarm":"NOSPACE""#),
                6 => zap(second, "warn", "alarm disarmed", r#","alarm":"NOSPACE""#),
                7 => zap(second, "info", "opened backend db", "") + "panic: page 7 already freed\n",
                _ => zap(second, "warn", "slow fdatasync", ""),
            });
        lines.collect()
    })
}

static SEEDS: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let samples = include_str!("../data/signature-lines.tsv")
        .lines()
        .filter_map(|row| row.rsplit('\t').next());
    let logs = Vec::from_iter(samples)
        .chunks(12)
        .map(|lines| start(0, "a", "3.5.9") + &lines.join("\n"))
        .collect::<Vec<_>>();
    logs.iter()
        .flat_map(|log| shapes(log))
        .map(|(_, bytes)| bytes)
        .collect()
});

const TOKENS: &[&str] = &[
    "\"", "\\", "{", "}", "[", "]", ":", ",", " ", "\t", "\n", "µ", "│", "\u{9b}", "\\u001b",
    "\x1b[", "9999", "panic: ", ".log",
];

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(2379), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn wrapping_reversing_and_interleaving_change_no_diagnosis(
        logs in vec(any_log(), 1..4),
        template in select(LABELLED),
        turns in vec(any::<Index>(), 40),
        newest_first: bool,
    ) {
        let mut rest: Vec<_> = logs.iter().map(|log| log.lines()).collect();
        let remaining = (0..logs.len()).flat_map(|member| [member; 24]);
        let mut mixed: Vec<String> = turns.iter().map(|turn| turn.index(logs.len())).chain(remaining)
            .filter_map(|n| Some(wrapped(template, &format!("etcd-{n}"), rest[n].next()?)))
            .collect();
        if newest_first {
            mixed.reverse();
        }
        let mut members = read(mixed.concat()).unwrap();
        members.sort_by_key(|log| log.member.clone());
        prop_assert_eq!(
            Vec::from_iter(members.iter().map(|log| outcome(&log.diagnosis))),
            Vec::from_iter(logs.iter().map(|log| outcome(&diagnose(log))))
        );
    }

    #[test]
    fn rotating_at_any_line_changes_no_verdict(log in any_log(), position: Index) {
        let lines: Vec<&str> = log.split_inclusive('\n').collect();
        let (old, new) = lines.split_at(1 + position.index(lines.len() - 1));
        let files = [("etcd.log.1", old.concat()), ("etcd.log", new.concat())];
        let (members, whole) = (read_files(&files).unwrap(), diagnose(&log));
        prop_assert_eq!(members.len(), 1);
        prop_assert_eq!(outcome(&members[0].diagnosis), outcome(&whole));
    }

    #[test]
    fn fuzzed_input_gives_an_error_or_a_printable_report(
        seed: Index,
        edits in vec((0..4, any::<[Index; 3]>(), any::<u8>()), 1..24),
    ) {
        let mut bytes = seed.get(&SEEDS).clone();
        for (kind, [position, which, from], byte) in edits {
            let position = position.index(bytes.len() + 1);
            let other = which.get(&SEEDS);
            let (removed, inserted) = match kind {
                0 => (1, vec![byte]),
                1 => (usize::from(byte), Vec::new()),
                2 => (0, which.get(TOKENS).as_bytes().to_vec()),
                _ => (0, other[from.index(other.len())..].iter().take(600).copied().collect()),
            };
            bytes.splice(position..bytes.len().min(position + removed), inserted);
        }
        if let Ok(members) = read(bytes) {
            limits::assert_printable(&members);
        }
    }
}
