// SPDX-License-Identifier: Apache-2.0

//! Well-formed trees that have lost records, compared with what etcd serves from them.

use std::collections::{BTreeMap, HashSet};

use db_report::{CheckOptions, FaultKind, Verdict, check_source, render};
use serde_json::json;

use crate::db::agreement::check;
use crate::db::etcd::{Etcd, db_of};
use crate::db::http::b64;
use crate::db::lying_disk::{Client, Recording, inspected};
use crate::db::pages::Db;

const RELEASES: [&str; 2] = ["3.4.23", "3.5.16"];

fn record(release: &'static str, batch: usize, seed: u64) -> Recording {
    let prepare = |etcd: &Etcd, client: &mut Client| {
        (0..100).for_each(|_| client.write(etcd));
        etcd.put("compacted here", b"1");
        let revision = etcd.revision();
        (0..20).for_each(|_| client.write(etcd));
        etcd.compact(revision);
        (0..20).for_each(|_| client.write(etcd));
    };
    Recording::new(
        release,
        batch,
        prepare,
        |etcd, client| client.write(etcd),
        seed,
    )
}

/// Returns the only fault, after checking that etcd starts on the database and serves wrong data.
fn silent_loss(recording: &Recording, database: &[u8]) -> FaultKind {
    let report = inspected(&recording.with(database));
    let text = render(&report);
    assert_eq!(report.verdict, Verdict::Damaged, "{text}");
    for phrase in ["has lost", "do not start etcd", "etcd-replace recover"] {
        assert!(text.contains(phrase), "{phrase:?} is not in {text}");
    }
    let found = report.database.unwrap();
    let [fault] = &found.faults[..] else {
        panic!("{text}")
    };
    assert_eq!(found.verdict, Verdict::Damaged);
    assert_eq!(found.fault_counts[fault.kind.name()], 1);
    assert!(fault.etcd_says.is_empty() && !found.can_be_restored_from);
    assert_eq!(found.state.unwrap().identity.members[0].name, "m1");
    assert!(!recording.is_served_correctly(database), "{text}");
    fault.kind.clone()
}

/// The database with the root as it was before its last leaf was split off.
fn without_last_leaf(recording: &Recording) -> Db {
    let mut db = Db::open(recording.last());
    let (start, last) = (db.at(db.key_root()), db.count(db.key_root()) - 1);
    crate::db::branch::remove_child(&mut db.bytes[start..][..db.page_bytes], last);
    db
}

/// The log does not show whether a put with a lease had an effect.
#[test]
fn an_unlinked_record_shows_that_an_applied_request_is_lost() {
    for release in RELEASES {
        let prepare = |etcd: &Etcd, _: &mut Client| {
            etcd.call("/v3/lease/grant", &json!({ "ID": 7, "TTL": 1000 }));
        };
        let mut steps = 0..;
        let step = |etcd: &Etcd, _: &mut Client| {
            let key = b64(format!("event-{}", steps.next().unwrap()));
            let put = json!({ "key": key, "value": b64([0; 5000]), "lease": 7 });
            etcd.call("/v3/kv/put", &put);
        };
        let recording = Recording::new(release, 1, prepare, step, 0);
        let database = without_last_leaf(&recording).bytes;
        assert_eq!(
            silent_loss(&recording, &database).name(),
            "applied_write_missing"
        );
        let report = inspected(&recording.with(&database)).database.unwrap();
        assert!(report.faults[0].page.is_some());
    }
}

#[test]
fn a_pointer_to_a_page_of_an_older_tree_is_damage() {
    for release in RELEASES {
        let recording = record(release, 1, 0);
        let whole = Db::open(recording.last());
        let content = check(&db_of(&recording.with(&whole.bytes))).state;
        let content = content.unwrap().content.unwrap();
        let alone = |bytes: &[u8]| check(&db_of(&recording.with(bytes))).verdict;
        let with_root = |page: &u64| {
            let mut db = Db::open(recording.last());
            db.put(db.bucket("key").0, &page.to_le_bytes());
            db.bytes
        };
        let leaves = whole.key_leaves();

        let only_newest = with_root(leaves.last().unwrap());
        let kind = silent_loss(&recording, &only_newest);
        let gap_start = content.compact_revision + 1;
        assert!(
            matches!(kind, FaultKind::RevisionsMissing { first, .. } if first == gap_start),
            "{kind:?}"
        );
        assert_eq!(alone(&only_newest), Verdict::Damaged);

        let only_oldest = with_root(&leaves[0]);
        let kind = silent_loss(&recording, &only_oldest);
        assert_eq!(kind.name(), "ends_before_compaction");
        assert_eq!(alone(&only_oldest), Verdict::Damaged);

        let mut without_end = without_last_leaf(&recording);
        without_end.zero_page(*leaves.last().unwrap());
        let kind = silent_loss(&recording, &without_end.bytes);
        assert!(
            matches!(kind, FaultKind::AppliedWriteMissing { current_revision, .. }
                if current_revision < content.current_revision),
            "{kind:?}"
        );
        // Without the log, this looks like an older database.
        assert_eq!(alone(&without_end.bytes), Verdict::Sound);
    }
}

/// The consistent index and the revision of a database.
fn position(database: &[u8]) -> (Option<u64>, i64) {
    let report = check_source(&database, CheckOptions::default(), &|_| ());
    let state = report.state.unwrap();
    (
        state.identity.consistent_index,
        state.content.unwrap().current_revision,
    )
}

#[test]
fn an_old_consistent_index_beside_new_records_is_damage() {
    for release in RELEASES {
        let mut steps = 0..;
        let step = |etcd: &Etcd, _: &mut Client| etcd.put("a", &[steps.next().unwrap(); 500]);
        let recording = Recording::new(release, 1, |_, _| (), step, 0);
        let mut database = recording.last();
        let name = b"consistent_index";
        let index = position(&database).0.unwrap();
        let stored = [name.as_slice(), &index.to_be_bytes()].concat();
        let at = database
            .windows(stored.len())
            .position(|bytes| bytes == stored);
        database[at.unwrap() + name.len()..][..8].copy_from_slice(&(index - 2).to_be_bytes());
        let expected = FaultKind::IndexBehindRecords {
            entry: index,
            consistent_index: index - 2,
        };
        assert_eq!(silent_loss(&recording, &database), expected);
    }
}

#[test]
fn after_a_power_cut_only_correct_data_is_called_sound() {
    let histories = if lab::is_exhaustive() { 18 } else { 1 };
    let mut outcomes: BTreeMap<&str, u32> = BTreeMap::new();
    let mut wrong = Vec::new();
    for release in RELEASES {
        for history in 0..histories {
            let recording = record(release, [1, 4, 8][history % 3], history as u64);
            let mut seen = HashSet::from([recording.last()]);
            for seed in (0..30).map(|seed| history as u64 * 30 + seed) {
                let database = recording.cut_power(seed);
                if !seen.insert(database.clone()) {
                    continue;
                }
                let report = inspected(&recording.with(&database)).database.unwrap();
                let outcome = match report.faults.first().map(|fault| &fault.kind) {
                    Some(kind) if !kind.is_silent_loss() => "broken tree",
                    // Applying conditional writes twice is often harmless, so etcd proves nothing.
                    Some(kind @ FaultKind::IndexBehindRecords { .. }) => {
                        let (index, revision) = position(&database);
                        let mut true_positions =
                            recording.images.iter().map(|image| position(image));
                        assert!(true_positions.any(|at| at.0 >= index && at.1 < revision));
                        kind.name()
                    }
                    kind => {
                        let is_sound = report.verdict != Verdict::Damaged;
                        if is_sound != recording.is_served_correctly(&database) {
                            wrong.push(format!("{release}, seed {seed}: {kind:?}"));
                        }
                        kind.map_or("sound", FaultKind::name)
                    }
                };
                *outcomes.entry(outcome).or_default() += 1;
            }
        }
    }
    println!("{outcomes:?}");
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(outcomes.contains_key("sound"), "{outcomes:?}");
    assert!(outcomes.contains_key("revisions_missing"), "{outcomes:?}");
}
