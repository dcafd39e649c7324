// SPDX-License-Identifier: Apache-2.0
//! Tests the refusals that follow from comparing the members' hashes and files.

use std::time::Duration;

use member_manager::view::{RuntimeState, WalIdentity};
use model::{HashKv, MemberObservation, Probe, ProbeErrorKind, REVISION_BUMP};
use planner::RefusalId;

use super::fixtures::{
    CLUSTER, crash_loop_state, dead, header, healthy, id, listed, options, state,
};
use crate::member::refusals;
use crate::member_files::divergence::DivergedFileSummary;
use crate::steps::is_temporary;

fn member_with_hash(number: u64, compact_revision: i64, hash: u32) -> MemberObservation {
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
fn hashes_are_compared_within_each_compaction() {
    use RefusalId::{HashUnequal, HashUnknown};
    let mut silent = healthy(3);
    silent.hash_kv = Probe::failed(ProbeErrorKind::NoAnswer, "no answer within 5 s");
    for (members, expected) in [
        (
            vec![
                member_with_hash(1, 5, 7),
                dead(2),
                member_with_hash(3, 5, 7),
            ],
            vec![],
        ),
        (
            vec![
                member_with_hash(1, 5, 7),
                dead(2),
                member_with_hash(3, 6, 8),
            ],
            vec![HashUnknown],
        ),
        (
            vec![
                member_with_hash(1, 5, 7),
                member_with_hash(3, 5, 8),
                member_with_hash(4, 6, 9),
            ],
            vec![HashUnequal, HashUnknown],
        ),
        (vec![healthy(1), dead(2), silent.clone()], vec![HashUnknown]),
        (vec![silent], vec![]),
    ] {
        let found = refusals::check(&state(members), &options());
        assert_eq!(found.iter().map(|r| r.id).collect::<Vec<_>>(), expected);
    }
}

/// A diverged member responds like a healthy one. Its hash cannot be compared for the moment in
/// which the others have compacted and it has not.
#[test]
fn the_healthy_refusal_is_temporary_while_hashes_cannot_be_compared() {
    let is_retried = |target| {
        let mut state = state(vec![
            member_with_hash(1, 6, 7),
            target,
            member_with_hash(3, 6, 7),
        ]);
        state.node.runtime = RuntimeState::Running;
        let all = refusals::check(&state, &options());
        let ids: Vec<_> = all.iter().map(|refusal| refusal.id).collect();
        assert_eq!(ids, [RefusalId::TargetHealthy]);
        is_temporary(&all[0], &state.base_candidate())
    };
    assert!(is_retried(member_with_hash(2, 5, 9)));
    assert!(
        !is_retried(member_with_hash(2, 6, 7)),
        "it is healthy, and stays so"
    );
}

#[test]
fn a_stopped_member_whose_sound_database_is_ahead_needs_consent() {
    for (revisions_ahead, is_database_sound, needs_consent) in
        [(1, true, true), (0, true, false), (1, false, false)]
    {
        let mut state = state(vec![healthy(1), dead(2), healthy(3)]);
        state.file_summary = Some(DivergedFileSummary {
            revision: state
                .view()
                .revision()
                .map(|revision| revision + revisions_ahead),
            is_database_sound,
            ..Default::default()
        });
        let found = refusals::check(&state, &options());
        let ids: Vec<_> = found.iter().map(|refusal| refusal.id).collect();
        assert_eq!(
            ids,
            Vec::from_iter(needs_consent.then_some(RefusalId::MoreDataThanHere))
        );
    }
}

#[test]
fn the_writes_of_a_wiped_member_that_ran_alone_need_consent() {
    let mut state = crash_loop_state();
    // The first member of a cluster gets the cluster's id again.
    for cluster in [CLUSTER, state.node.bootstrap_cluster_id().unwrap()] {
        for (writes, has_answered_empty, needs_consent) in [
            (Some(0), false, false),
            (Some(1), false, true),
            (None, false, true),
            (None, true, false),
        ] {
            state.node.data.identity = Some(WalIdentity {
                member: id(2),
                cluster,
            });
            state.file_summary = Some(DivergedFileSummary {
                members: vec![listed(2)],
                is_database_sound: true,
                has_answered_empty,
                writes,
                ..DivergedFileSummary::default()
            });
            let found = refusals::check(&state, &options());
            let ids: Vec<_> = found.iter().map(|refusal| refusal.id).collect();
            assert_eq!(
                ids,
                Vec::from_iter(needs_consent.then_some(RefusalId::MoreDataThanHere))
            );
        }
    }
}

#[test]
fn a_forced_member_that_still_lists_a_peer_needs_consent() {
    for (removed, needs_consent) in [(3, true), (9, false)] {
        let mut state = crash_loop_state();
        state.node.data.identity = Some(WalIdentity {
            member: id(2),
            cluster: CLUSTER,
        });
        state.file_summary = Some(DivergedFileSummary {
            members: vec![listed(1), listed(2)],
            removed: vec![id(removed)],
            is_database_sound: true,
            is_restored: true,
            writes: Some(0),
            ..DivergedFileSummary::default()
        });
        let found = refusals::check(&state, &options());
        let asks = found.iter().any(|it| it.id == RefusalId::MoreDataThanHere);
        assert_eq!(asks, needs_consent, "{found:?}");
    }
}

#[test]
fn writes_in_the_log_need_consent_without_a_readable_database() {
    let mut state = crash_loop_state();
    // The running cluster comes from a recovery.
    for member in &mut state.observation.members {
        for read in [&mut member.linearizable_read, &mut member.serializable_read] {
            if let Probe::Answered { value, .. } = read {
                value.header.revision += REVISION_BUMP;
            }
        }
        if let Probe::Answered { value, .. } = &mut member.status {
            value.header.revision += REVISION_BUMP;
        }
    }
    let other = state.node.bootstrap_cluster_id().unwrap();
    for (cluster, members, needs_consent) in [
        (CLUSTER, vec![listed(2)], true),
        (CLUSTER, Vec::new(), false),
        (other, vec![listed(2)], true),
        (other, Vec::new(), true),
        (other, vec![listed(1), listed(2)], false),
    ] {
        state.node.data.identity = Some(WalIdentity {
            member: id(2),
            cluster,
        });
        state.file_summary = Some(DivergedFileSummary {
            is_alone_in_log: members.len() == 1,
            members,
            writes: Some(3),
            ..DivergedFileSummary::default()
        });
        let found = refusals::check(&state, &options());
        let asks = found.iter().any(|it| it.id == RefusalId::MoreDataThanHere);
        assert_eq!(asks, needs_consent, "{:?}", state.file_summary);
    }
}

#[test]
fn consent_is_not_offered_for_data_that_is_refused_anyway() {
    let mut state = crash_loop_state();
    state.node.data.identity = Some(WalIdentity {
        member: id(2),
        cluster: model::ClusterId(0xc2),
    });
    for (members, is_offered) in [(Vec::new(), false), (vec![listed(1), listed(2)], true)] {
        state.file_summary = Some(DivergedFileSummary {
            members,
            writes: Some(9),
            ..DivergedFileSummary::default()
        });
        let found = refusals::check(&state, &options());
        let mut commands = found.iter().flat_map(|refusal| &refusal.commands);
        let has_flag = commands.any(|it| it.contains("--even-if-more-data"));
        assert_eq!(has_flag, is_offered, "{found:?}");
    }
}
