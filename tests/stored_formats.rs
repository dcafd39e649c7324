// SPDX-License-Identifier: Apache-2.0

//! Files written by commit c3229a4 must stay readable without loss. The fixtures come from a
//! replacement that was killed at the step `add`; only the home directory and host name were changed.
#![allow(clippy::unwrap_used)]

use std::fs;
use std::path::{Path, PathBuf};

use cluster::access::Topology;
use engine::journal::{Entry, JOURNAL_FILE, Outcome, Run, load_runs};
use engine::{Kind, StepId};
use member_manager::view::{LockHolder, MemberDefinition, RunRecord};
use model::MetricSample;
use serde_json::{Value, json};

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../tests/fixtures/format-1")
        .join(name)
}

/// Parses `text` and checks that no stored field was dropped or changed. New fields are allowed.
fn parse_whole<T: serde::Serialize + serde::de::DeserializeOwned>(text: &str) -> T {
    fn assert_kept(old: &Value, new: &Value) {
        match old {
            Value::Object(fields) => fields
                .iter()
                .for_each(|(name, old)| assert_kept(old, &new[name])),
            Value::Array(items) => items
                .iter()
                .enumerate()
                .for_each(|(index, old)| assert_kept(old, &new[index])),
            _ => assert_eq!(old, new),
        }
    }
    let parsed = serde_json::from_str(text).unwrap();
    assert_kept(
        &serde_json::from_str(text).unwrap(),
        &serde_json::to_value(&parsed).unwrap(),
    );
    parsed
}

fn read(path: PathBuf) -> String {
    fs::read_to_string(path).unwrap()
}

#[test]
fn an_unfinished_run_matches_its_record_and_lock_on_the_node() {
    let run = load_runs(&fixture("replace")).unwrap().remove(0);
    assert!(run.is_unfinished());
    let record: RunRecord = parse_whole(&read(fixture("node-run.json")));
    let lock: LockHolder = parse_whole(&read(fixture("node-lock.json")));
    assert_eq!((&record.run, record.old_id), (&run.run, run.old_id));
    assert!(run.tokens.contains(&lock.token));
    assert_eq!(
        engine::definition::load(&run.folder).unwrap(),
        Some(record.saved)
    );
}

#[test]
fn the_caches_are_read() {
    let first = |name| read(lab::paths_in(fixture(name)).next().unwrap());
    assert_eq!(
        parse_whole::<Topology>(&first("cache/topology"))
            .members
            .len(),
        3
    );
    parse_whole::<MetricSample>(&first("cache/metrics"));
}

/// The term and the UID were added by hand to the topology above.
#[test]
fn the_evidence_of_a_lost_history_is_read() {
    let cached: Topology = parse_whole(&read(fixture("../format-lost-history/topology.json")));
    assert_eq!(cached.term, Some(4));
    assert!(cached.cluster_uid.is_some());
}

/// First written by commit d8acf73.
#[test]
fn the_definition_of_a_systemd_member_is_read() {
    let saved: MemberDefinition = parse_whole(&read(fixture("../format-service/definition.json")));
    assert_eq!(saved.name, "etcd.service");
    assert_eq!(saved.definition["guarded"], false);
}

/// The outcome was first written by commit ef8ddb41, and the fingerprint by 415fcc1f. The definition was
/// shortened, and `had_displaced_data` (18c43aa4) was added to it by hand.
#[test]
fn an_abandoned_run_and_the_fingerprint_of_its_data_are_read() {
    let run = load_runs(&fixture("../format-abandoned"))
        .unwrap()
        .remove(0);
    assert_eq!(run.outcome, Some(Outcome::Abandoned));
    let saved: MemberDefinition = parse_whole(&read(run.folder.join("definition.json")));
    assert!(saved.had_displaced_data && saved.data_fingerprint.is_some());
}

/// The directory of each sample, with the commit that first wrote it. The journal is cut before the text that follows,
/// and must then have that operation, stop in that step, and have those steps behind it.
#[rustfmt::skip]
const JOURNALS: [(&str, &str, Kind, &str, &str); 8] = [
    ("format-1/replace c3229a4", "finished", Kind::Replace, "add", "observe lock snapshot save stop remove set-aside"),
    ("format-abandoned ef8ddb41", "resumed", Kind::Replace, "remove", "observe lock snapshot save stop"),
    ("format-operations 65de3b7", r#""verify""#, Kind::Remove, "remove", "observe lock snapshot remove"),
    ("format-promotion a1786ac", r#""done","step":"promote""#, Kind::Promote, "promote", "observe lock"),
    ("format-quota 0f8f6239", "finished", Kind::Defrag, "raise-quota", "observe lock snapshot analyze"),
    ("format-move-leader 809b9b1b", r#""done","step":"move"#, Kind::MoveLeader, "move-leader", "observe lock"),
    ("format-restart 38284183", "finished", Kind::Restart, "wait", "start"),
    ("format-stop bf313e8", "resumed", Kind::Stop, "stop", ""),
];

/// Reads every line of the newest journal in `directory`, and loads the run as it was before the first line with `cut`.
fn unfinished(directory: &str, cut: &str) -> Run {
    let whole = load_runs(&fixture("..").join(directory)).unwrap().remove(0);
    let text = read(whole.folder.join(JOURNAL_FILE));
    for line in text.lines() {
        parse_whole::<Entry>(line);
    }
    let runs = tempfile::tempdir().unwrap();
    let folder = runs.path().join(&whole.run);
    fs::create_dir(&folder).unwrap();
    let before = text
        .split_inclusive('\n')
        .take_while(|it| !it.contains(cut));
    fs::write(folder.join(JOURNAL_FILE), String::from_iter(before)).unwrap();
    let run = load_runs(runs.path()).unwrap().remove(0);
    assert!(run.is_unfinished(), "{directory}");
    run
}

#[test]
fn an_unfinished_journal_of_each_operation_shows_what_remains() {
    for (sample, cut, operation, step, done) in JOURNALS {
        let run = unfinished(sample.split(' ').next().unwrap(), cut);
        let steps = Vec::from_iter(run.done.iter().map(|it| it.0));
        assert_eq!(
            (run.operation, json!(run.step), json!(steps)),
            (
                operation,
                json!(step),
                json!(Vec::from_iter(done.split_whitespace()))
            ),
            "{sample}"
        );
    }
}

/// First written by commit d111a45, whose recoveries had events of their own.
#[test]
fn an_unfinished_recovery_shows_what_remains() {
    let run = unfinished("format-recovery", r#""step":"join""#);
    assert_eq!(
        (run.operation, run.step),
        (Kind::Recover, Some(StepId::Start))
    );
    let whole = load_runs(&fixture("../format-recovery")).unwrap().remove(0);
    assert_eq!(whole.outcome, Some(Outcome::Recovered));
}

/// First written by commit 0f8f6239. The container's inspect data and script were shortened.
#[test]
fn the_records_of_a_raised_quota_are_read() {
    let runs = load_runs(&fixture("../format-quota")).unwrap();
    assert_eq!(runs[1].outcome, Some(Outcome::Raised));
    for run in runs {
        parse_whole::<operations::defrag::QuotaRecord>(&read(run.folder.join("quota.json")));
    }
}

/// The journal was first written by commit 809b9b1b, and its host name and address were changed.
/// The record is from another run.
#[test]
fn the_journal_of_a_leadership_transfer_is_read() {
    let runs = load_runs(&fixture("../format-move-leader")).unwrap();
    assert_eq!(runs[0].operation, Kind::MoveLeader);
    assert_eq!(runs[0].outcome, Some(Outcome::Moved));
    let record = read(runs[0].folder.join("transfer.json"));
    parse_whole::<operations::move_leader::TransferRecord>(&record);
}

/// First written by commit 38284183, for a restart that `repair` began.
#[test]
fn the_journal_of_a_restart_is_read() {
    let run = load_runs(&fixture("../format-restart")).unwrap().remove(0);
    assert_eq!(run.operation, Kind::Restart);
    assert!(run.is_unfinished());
    parse_whole::<operations::restart::Record>(&read(run.folder.join("restart.json")));
    assert_eq!(run.choices.repair.unwrap().tried.len(), 1);
}

/// The optional fields `site` and `snapshot_on_node` were added to a recorded line by hand.
#[test]
fn the_site_and_the_snapshot_place_of_a_run_are_read() {
    parse_whole::<Entry>(&read(fixture("../format-site/journal.jsonl")));
}

#[test]
fn the_survivors_of_a_plan_are_read() {
    parse_whole::<Entry>(&read(fixture("../format-site/survivors.jsonl")));
}

#[test]
fn the_journal_of_a_resumed_stop_is_read() {
    let run = load_runs(&fixture("../format-stop")).unwrap().remove(0);
    assert_eq!((run.operation, &*run.named), (Kind::Stop, "n3"));
    assert_eq!(run.outcome, Some(Outcome::Stopped));
    parse_whole::<planner::Task>(r#"{"operation":"stop","member":"n3"}"#);
}

/// First written by commit 6bf69943. A job prunes only the names that it can read.
#[test]
fn the_names_and_the_directories_of_scheduled_backups_are_read() {
    use cluster::backups::{History, Job, RotatedName, parse_directories};
    let backup = RotatedName::parse("backup-dd600910bd92531e-20270110T110000Z-r129-h2.db").unwrap();
    assert_eq!(
        (
            backup.job,
            backup.cluster.0,
            backup.time.as_second(),
            backup.revision,
            backup.history
        ),
        (
            Job::Backup,
            0xdd60_0910_bd92_531e,
            1_799_578_800,
            129,
            Some(History(2))
        )
    );
    let defrag = RotatedName::parse("defrag-a1-20270110T110000Z-r129-unconfirmed.db").unwrap();
    assert_eq!((defrag.job, defrag.history), (Job::Defrag, None));
    let list = read(fixture("../format-backups/backup-directories-v1.txt"));
    assert_eq!(
        parse_directories(&list),
        ["/mnt/nas/etcd backups", "/srv/prod"]
    );
}
