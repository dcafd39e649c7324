// SPDX-License-Identifier: Apache-2.0

//! Which gaps in the revisions of a well-formed tree are damage.

use etcd_files::{CheckOptions, FaultKind, check_source};

use crate::writer::{Records, database, key_value, revision};

fn puts(revisions: impl IntoIterator<Item = (i64, i64)>) -> Records {
    let put = |(main, sub)| (revision(main, sub, false), key_value(b"a", main, &[0; 900]));
    revisions.into_iter().map(put).collect()
}

/// The first and last missing revision, which must not depend on the number of threads.
fn missing_revisions(records: Records, compacted: i64) -> Option<(i64, i64)> {
    let meta = (
        b"scheduledCompactRev".to_vec(),
        revision(compacted, 0, false),
    );
    let bytes = database(&[("key", records), ("meta", vec![meta])]);
    let [one, four] = [1, 4].map(|threads| {
        let options = CheckOptions {
            threads,
            ..CheckOptions::default()
        };
        check_source(&bytes.as_slice(), options, &|_| ()).faults
    });
    assert_eq!(one, four);
    one.first().map(|fault| match fault.kind {
        FaultKind::RevisionsMissing { first, last, .. } => (first, last),
        _ => panic!("{fault:?}"),
    })
}

#[test]
fn a_record_may_be_missing_only_up_to_the_compact_revision() {
    let all: Vec<_> = (2..70)
        .flat_map(|main| [(main, 0), (main, 1), (main, 2)])
        .collect();
    for lost in &all {
        let records = puts(all.iter().copied().filter(|id| id != lost));
        // Nothing shows how many records a transaction had after its last one.
        let expected = (lost.0 > 10 && lost.1 < 2).then_some((lost.0, lost.0));
        assert_eq!(missing_revisions(records, 10), expected, "{lost:?}");
    }
}

#[test]
fn the_fault_spans_all_gaps() {
    assert_eq!(
        missing_revisions(puts([(4, 0), (5, 0), (9, 0)]), 0),
        Some((2, 8))
    );
    assert_eq!(
        missing_revisions(puts([(i64::MAX, 0)]), 0),
        Some((2, i64::MAX - 1))
    );
}

#[test]
fn a_bump_without_a_compaction_explains_only_its_own_gap() {
    let bumped = |next| {
        let bump = vec![(revision(1000, 0, false), Vec::new())];
        missing_revisions([puts([(2, 0)]), bump, puts([(next, 0)])].concat(), 0)
    };
    assert_eq!(bumped(1001), None);
    assert_eq!(bumped(1002), Some((1001, 1001)));
}
