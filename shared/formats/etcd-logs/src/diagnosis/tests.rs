// SPDX-License-Identifier: Apache-2.0

//! Checks that a failed member is not reported as sound when the catalogue lacks one signature.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::{MemberState, Verdict, catalogue};

fn logs_under(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    entries
        .flat_map(|path| {
            if path.is_dir() {
                logs_under(&path)
            } else {
                vec![path]
            }
        })
        .collect()
}

/// A signature that a log does not contain cannot change its verdict, so those pairs are left out.
#[test]
fn no_failed_member_becomes_sound_without_one_signature() {
    let full_catalogue = catalogue().unwrap();
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let recorded = logs_under(&root.join("../../../tests/fixtures/logs"));
    let mut by_signature: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
    let mut failed = 0;
    for path in recorded
        .into_iter()
        .chain(logs_under(&root.join("tests/data/failures")))
    {
        let scan = full_catalogue
            .scan_reader(fs::File::open(&path).unwrap())
            .unwrap();
        let diagnosis = full_catalogue.diagnose(&scan);
        // A warning in the log of a running member is about a peer, a client or slowness.
        let is_running = matches!(diagnosis.state, MemberState::Serving | MemberState::Running);
        if diagnosis.verdict == Verdict::Damaged || !is_running {
            failed += 1;
            for hit in scan.hits {
                by_signature.entry(hit.id).or_default().push(path.clone());
            }
        }
    }
    assert!(failed > 200 && by_signature.len() > 40, "{failed} logs");
    let mut wrongly_sound = Vec::new();
    for (id, paths) in &by_signature {
        let reduced = full_catalogue.without(id).unwrap();
        for path in paths {
            let scan = reduced.scan_reader(fs::File::open(path).unwrap()).unwrap();
            if reduced.diagnose(&scan).verdict == Verdict::Sound {
                wrongly_sound.push(format!("{} without {id}", path.display()));
            }
        }
    }
    assert!(wrongly_sound.is_empty(), "{}", wrongly_sound.join("\n"));
}

#[test]
fn only_an_empty_start_under_the_same_id_counts_as_a_wipe() {
    let verdict = |second_start: &str| {
        let run = |minute: u8, start: &str| {
            let lines = [
                "etcdmain: etcd Version: 3.4.23",
                &format!("etcdserver: {start} in cluster c1"),
                "embed: ready to serve client requests",
            ];
            lines
                .map(|line| format!("2026-11-22 07:{minute}:00.000000 I | {line}\n"))
                .concat()
        };
        let log = run(10, "starting member a1") + &run(40, second_start);
        let catalogue = catalogue().unwrap();
        catalogue
            .diagnose(&catalogue.scan_reader(log.as_bytes()).unwrap())
            .verdict
    };
    assert_eq!(verdict("starting member a1"), Verdict::Unknown);
    assert_eq!(verdict("restarting member a1"), Verdict::Sound);
    assert_eq!(verdict("starting member a2"), Verdict::Sound);
}
