// SPDX-License-Identifier: Apache-2.0

//! Seeded damage of each kind, compared with the acknowledged writes.
//!
//! With `--share all`, the output is the source of the table in `docs/development/design/db.md`.

use fastrand::Rng;

use crate::db::etcd::number;
use crate::salvage::command::{salvage, served, start_restored};
use crate::salvage::damage::Damage::{self, *};
use crate::salvage::recording::Recording;
use crate::salvage::score::{Score, is_undetectable};
use Target::*;

/// The seeds that share one recorded history.
const SEEDS_PER_HISTORY: u64 = 4;
/// The number of runs for which the targets are stated. They hold about 33,000 keys.
const FULL_RUNS: u64 = 20;

/// What a kind of damage must achieve. All figures but `avoidable` are those of the prototype.
#[derive(Clone, Copy)]
enum Target {
    /// Every run equals the acknowledged writes.
    Exact,
    /// Every run has the state at the last entry of its log, even if it cannot claim a complete tree.
    ExactAtLogEnd,
    /// At least this many exact runs and this share of right keys.
    Share {
        exact: u64,
        percent: f64,
        resurrected: u64,
    },
    /// The history decides how many values such damage destroys, so only the wrong keys whose right
    /// value survived are limited. Two copies can differ with no sign of which is right, and a value
    /// can outlive the start of its record.
    Errors { avoidable: u64, resurrected: u64 },
    /// The same, but every resurrected key must be listed for review. An unlinked page can hold a key
    /// whose deletion was compacted before the log begins, and then nothing shows that it was deleted.
    Reviewed { avoidable: u64 },
}

/// A name, the number of members, the damage, whether it hits a compaction, and the target.
type Kind = (&'static str, usize, Damage, bool, Target);

#[rustfmt::skip]
const KINDS: [Kind; 13] = [
    ("Lying disk, 1 transaction", 1, LyingDisk(1), false, Exact),
    ("Lying disk, 20 transactions", 1, LyingDisk(20), false, Exact),
    ("Lying disk, log's end lost", 1, LyingDiskAndLog, false, ExactAtLogEnd),
    ("Compaction hit, 1 to 3 pages", 1, CompactionPages, true, Reviewed { avoidable: 5 }),
    ("Compaction hit, lying disk", 1, LyingDisk(20), true, Errors { avoidable: 20, resurrected: 921 }),
    ("Compaction hit, log's end lost", 1, LyingDiskAndLog, true, Errors { avoidable: 20, resurrected: 817 }),
    ("Four zeroed 64 KiB ranges", 1, ZeroedRanges, false, Errors { avoidable: 5, resurrected: 207 }),
    ("Last 5% to 30% cut off", 1, Truncated, false, Errors { avoidable: 5, resurrected: 141 }),
    ("Both meta pages lost", 1, MetaPages, false, Exact),
    ("Older than the raft snapshot", 1, OldFile, false, Exact),
    ("Three members, lying disk", 3, LyingDisk(20), false, Exact),
    ("Three members, compaction hit", 3, LyingDisk(20), true, Errors { avoidable: 10, resurrected: 106 }),
    ("Three members, zeroed ranges", 3, ZeroedRanges, false, Share { exact: 12, percent: 99.99, resurrected: 24 }),
];

fn run(release: &str, recording: &Recording, kind: Kind, seed: u64, score: &mut Score) {
    let (name, members, damage, hits_compaction, _) = kind;
    let what = format!("etcd {release}, {name}, seed {seed}");
    let cut = match hits_compaction {
        true => &recording.compacting,
        false => &recording.quiet,
    };
    let mut directory = tempfile::tempdir().unwrap();
    let mut random = Rng::with_seed(seed);
    let mut inputs = Vec::new();
    for (position, member) in cut.members[..members].iter().enumerate() {
        let data = directory.path().join(position.to_string());
        damage.apply(member, &recording.old_database, &data, &mut random);
        inputs.push(data);
    }
    let file = directory.path().join("salvaged.db");
    let ran = salvage(
        Some(release),
        &inputs,
        &file,
        &["--accept-data-loss", "-ojson"],
    );
    if ran.code == Some(3) && ran.stderr.contains("authentication data") {
        score.refused += 1;
        return;
    }
    assert_eq!(ran.code, Some(0), "{what}: {}", ran.stderr);
    let (report, acknowledged) = (ran.json(), &cut.acknowledged);
    let served = served(&start_restored(release, &file));

    let resources = report["resources"].as_array().unwrap().iter();
    let counted: i64 = resources.map(|row| number(&row["keys"])).sum();
    assert_eq!(counted, served.len() as i64, "{what}");
    let (revision, missing) = (
        number(&report["revision"]),
        number(&report["missing_revisions"]),
    );
    let lists = ["review_file", "unconfirmed_file"].map(|field| {
        report[field]
            .as_str()
            .map_or_else(String::new, |path| std::fs::read_to_string(path).unwrap())
    });
    let avoidable_before = score.avoidable;
    score.add(&served, acknowledged, revision, &inputs, lists);
    // This run alone exceeds every limit, and its seed does not give the same files again.
    if score.avoidable - avoidable_before > FULL_RUNS {
        directory.disable_cleanup(true);
        println!(
            "{what}: the files are kept in {}",
            directory.path().display()
        );
    }
    let later = (acknowledged.revision() - revision).max(0);
    assert!(missing <= later, "{what}: {report}");
    // A write that was lost with the end of the log may leave no trace, so only the revision shows it.
    let known_revision = if matches!(damage, LyingDiskAndLog) && missing == 0 {
        revision
    } else {
        i64::MAX
    };
    let expected = acknowledged.state_at(known_revision);
    if served != expected && !is_undetectable(&served, &expected, &inputs) {
        let without_consent = salvage(Some(release), &inputs, &file.with_extension("2"), &[]);
        assert_eq!(
            without_consent.code,
            Some(3),
            "{what}: the loss is not reported (same keys: {}, files: {:?}): {report}",
            served.keys().eq(expected.keys()),
            directory.keep()
        );
    }
    if report["case"] == "complete" {
        score.complete += 1;
        let claimed = acknowledged.state_at(revision);
        assert!(served.keys().eq(claimed.keys()), "{what}: {report}");
        let mut changed = served
            .iter()
            .filter(|(key, value)| claimed[*key] != **value);
        let outdated = changed.find(|(key, value)| acknowledged.was_stored(key, value));
        assert_eq!(outdated.map(|(key, _)| key), None, "{what}: {report}");
    }
}

fn measure(release: &'static str) {
    let runs = if lab::is_exhaustive() { FULL_RUNS } else { 1 };
    let kinds = lab::named(KINDS, |it| it.0.to_owned());
    let mut scores: Vec<_> = kinds.iter().map(|_| Score::default()).collect();
    for first in (0..runs).step_by(SEEDS_PER_HISTORY as usize) {
        let recording = Recording::new(release, first, runs >= FULL_RUNS);
        let end = runs.min(first + SEEDS_PER_HISTORY);
        for seed in first..end {
            for (kind, score) in kinds.iter().zip(&mut scores) {
                run(release, &recording, *kind, seed, score);
            }
        }
        let rows = kinds.iter().zip(&scores);
        let rows: String =
            (rows.map(|((name, ..), score)| format!("| {name} {score}\n"))).collect();
        println!(
            "etcd {release}, {end} runs of each kind\n| Damage {}\n{rows}",
            Score::HEADINGS
        );
    }
    for ((name, .., target), score) in kinds.iter().zip(&scores) {
        let is_within = |count: u64, limit: u64| count * FULL_RUNS <= limit * runs;
        let is_met = match *target {
            Exact => score.exact == runs,
            // A few runs say nothing about an average.
            _ if runs < FULL_RUNS => continue,
            ExactAtLogEnd => score.exact_at_revision == runs && score.avoidable == 0,
            Share {
                exact,
                percent,
                resurrected,
            } => {
                score.exact * FULL_RUNS >= exact * runs
                    && score.percent_right() >= percent
                    && is_within(score.resurrected, resurrected)
            }
            Errors {
                avoidable,
                resurrected,
            } => is_within(score.avoidable, avoidable) && is_within(score.resurrected, resurrected),
            Reviewed { avoidable } => {
                is_within(score.avoidable, avoidable) && score.unreviewed == 0
            }
        };
        assert!(
            is_met && score.refused == 0,
            "etcd {release}, {name} {score}"
        );
    }
}

#[test]
fn etcd_3_4() {
    measure("3.4.23");
}

#[test]
fn etcd_3_5() {
    measure("3.5.16");
}
