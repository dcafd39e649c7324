// SPDX-License-Identifier: Apache-2.0

use std::time::Duration;

use diagnosis::model::{HashKv, MemberObservation, Probe, ProbeErrorKind, RefusalId};

use super::made::{dead, header, healthy, id, options, state};
use crate::hashes::{Agreement, agreement, not_compared};
use crate::node_view::RuntimeState;
use crate::refusals;
use crate::run::may_pass;

fn hashed(number: u64, compact_revision: i64, hash: u32) -> MemberObservation {
    let hash = HashKv {
        header: header(number),
        revision: 100,
        hash,
        compact_revision,
    };
    MemberObservation {
        hash_kv: Probe::answered(hash, Duration::ZERO),
        ..healthy(number)
    }
}

#[test]
fn different_compactions_are_no_agreement() {
    let apart = state(vec![hashed(1, 5, 7), dead(2), hashed(3, 6, 8)]);
    assert_eq!(agreement(&apart), Agreement::NotComparable);
    assert!(not_compared(&apart).is_some());
    let together = state(vec![hashed(1, 5, 7), dead(2), hashed(3, 5, 7)]);
    assert_eq!(agreement(&together), Agreement::Equal);
    assert_eq!(not_compared(&together), None);
}

/// Another member's compaction does not hide that two of one compaction differ.
#[test]
fn members_are_compared_within_each_compaction() {
    let two = state(vec![hashed(1, 5, 7), hashed(2, 5, 8), hashed(3, 6, 9)]);
    assert!(matches!(agreement(&two), Agreement::NoMajority { .. }));
    let members = vec![
        hashed(1, 5, 7),
        hashed(2, 5, 8),
        hashed(3, 5, 7),
        hashed(4, 6, 9),
    ];
    let odd = agreement(&state(members));
    assert!(
        matches!(odd, Agreement::Minority { member, .. } if member == id(2)),
        "{odd:?}"
    );
}

#[test]
fn silence_is_no_agreement_but_one_survivor_has_nobody_to_agree_with() {
    let mut silent = healthy(3);
    silent.hash_kv = Probe::failed(ProbeErrorKind::NoAnswer, "no answer within 5 s");
    let why = not_compared(&state(vec![healthy(1), dead(2), silent.clone()])).unwrap();
    assert!(why.contains("etcd-n3") && why.contains("5 s"), "{why}");
    assert_eq!(not_compared(&state(vec![silent])), None);
}

/// A member whose data differs answers like a healthy one. While the survivors have compacted and it has
/// not, nobody can tell, which is over in a moment.
#[test]
fn a_target_that_cannot_be_compared_just_now_is_looked_at_again() {
    let passes = |target| {
        let mut state = state(vec![hashed(1, 6, 7), target, hashed(3, 6, 7)]);
        state.node.runtime = RuntimeState::Running;
        let all = refusals::check(&state, &options());
        let ids: Vec<_> = all.iter().map(|refusal| refusal.id).collect();
        assert_eq!(ids, [RefusalId::TargetHealthy]);
        may_pass(&all[0], &state)
    };
    assert!(passes(hashed(2, 5, 9)));
    assert!(!passes(hashed(2, 6, 7)), "it is healthy, and stays so");
}
