// SPDX-License-Identifier: Apache-2.0

use model::{ClusterId, Version};
use planner::RefusalId;

use super::*;

fn database(applied_index: u64) -> AppliedState {
    AppliedState {
        applied_index,
        revision: applied_index as i64,
    }
}

/// A stopped member. It is intact if it has a database.
fn member(term: u64, index: u64, applied: Option<u64>) -> Candidate {
    Candidate {
        presence: Presence::Down,
        cluster_id: Some(ClusterId(1)),
        log: Some(Log {
            end: LogPosition { term, index },
            commit: applied.unwrap_or(20),
            replayable_from: Some(10),
            has_full_history: false,
            is_complete: true,
        }),
        database: applied.map(database),
        is_intact: applied.is_some(),
        records_agree: applied.is_some(),
        has_sound_files: applied.is_some(),
        is_database_verified: true,
        history: Lineage::Same,
        version: Some(Version::new(3, 5, 30)),
        ..Candidate::default()
    }
}

fn unreachable() -> Candidate {
    Candidate::default()
}

fn cluster(members: impl IntoIterator<Item = Candidate>) -> Evidence {
    let named = ('a'..).zip(members).map(|(name, member)| Candidate {
        name: name.into(),
        ..member
    });
    Evidence {
        candidates: named.collect(),
        is_membership_settled: true,
        ..Evidence::default()
    }
}

fn replay(log: usize, database: usize) -> Option<Source> {
    Some(Source {
        base: BaseData::Member(database),
        log: Some(log),
    })
}

fn loss(evidence: &Evidence) -> Loss {
    evidence.loss(evidence.source().unwrap(), None)
}

fn unread(names: &[&str]) -> Loss {
    let reason = Uncertainty::LogsNotRead(names.iter().map(ToString::to_string).collect());
    Loss::Unknown { reason }
}

fn blocker(evidence: &Evidence) -> Option<RefusalId> {
    evidence.blocker(false).map(|refusal| refusal.id)
}

#[test]
fn keys_in_the_v2_store_need_consent() {
    use etcd_files::Comparison::{self, Agrees, Differs};
    let mut evidence = cluster([
        member(2, 30, Some(30)),
        member(2, 30, None),
        member(2, 30, None),
    ]);
    let in_doubt = Loss::Unknown {
        reason: Uncertainty::V2Store,
    };
    let unread = || Comparison::not_compared("its log is damaged");
    for (stores, expected, is_refused) in [
        ([Agrees, unread(), Agrees], Loss::None, false),
        ([unread(), Agrees, Agrees], in_doubt.clone(), false),
        ([Agrees, Agrees, Differs(2)], in_doubt, true),
    ] {
        evidence.v2_stores = stores.into();
        assert_eq!(loss(&evidence), expected);
        assert_eq!(blocker(&evidence).is_some(), is_refused);
        assert!(evidence.blocker(/* accepts_data_loss */ true).is_none());
    }
}

#[test]
fn a_newer_release_needs_consent_even_if_no_newer_data_was_found() {
    let damaged = || member(2, 30, None);
    let mut evidence = cluster([member(2, 30, Some(30)), damaged(), damaged()]);
    assert_eq!(blocker(&evidence), None);
    evidence.uncertainty = Some(Uncertainty::NewerRelease(vec!["n1".to_owned()]));
    assert_eq!(blocker(&evidence), Some(RefusalId::NewerDataExists));
    assert_eq!(evidence.blocker(/* accepts_data_loss */ true), None);
}

#[test]
fn a_restored_log_is_not_replayed_on_a_new_database() {
    let mut restored = member(2, 30, Some(0));
    restored.log.as_mut().unwrap().replayable_from = Some(0);
    (restored.is_intact, restored.has_sound_files) = (false, false);
    let alone = cluster([restored.clone()]);
    assert_eq!(alone.replay_source(0), None);
    assert!(blocker(&alone).is_some() && loss(&alone) != Loss::None);
    let with_peer = cluster([restored, member(2, 25, Some(20))]);
    assert_eq!(with_peer.source(), replay(0, 1));
}

#[test]
fn a_higher_term_wins_over_a_longer_log() {
    let mut evidence = cluster([member(2, 88, Some(28)), member(3, 46, None), unreachable()]);
    assert_eq!(evidence.source(), replay(1, 0));
    assert_eq!((loss(&evidence), blocker(&evidence)), (Loss::None, None));

    evidence.requested_source = Some(0);
    assert_eq!(blocker(&evidence), Some(RefusalId::NewerDataExists));
    assert_eq!(evidence.blocker(true), None);
    assert_ne!(loss(&evidence), Loss::None);
}

#[test]
fn a_stale_log_is_never_replayed_on_a_database_of_a_later_term() {
    let mut evidence = cluster([member(2, 88, None), member(3, 46, Some(46)), unreachable()]);
    evidence.requested_source = Some(0);
    assert_eq!(evidence.source(), None);
}

/// For every cluster size, set of members that stored a write, and set of members that are read.
#[test]
fn no_loss_is_claimed_only_if_the_source_has_every_acknowledged_write() {
    for size in 1..=6_u32 {
        for stored in (0..1_u32 << size).filter(|set| set.count_ones() > size / 2) {
            for read in 1..1_u32 << size {
                let evidence =
                    cluster(
                        (0..size).map(|at| match (read >> at & 1, stored >> at & 1) {
                            (0, _) => unreachable(),
                            (_, 0) => member(2, 90, Some(30)),
                            _ => member(3, 50, Some(30)),
                        }),
                    );
                let is_proved = loss(&evidence) == Loss::None;
                let chosen = evidence.source().unwrap().log.unwrap();
                assert!(!is_proved || stored >> chosen & 1 == 1);
                assert_eq!(is_proved, read.count_ones() >= size.div_ceil(2));
            }
        }
    }
}

#[test]
fn torn_logs_learners_and_a_changing_member_list_prove_nothing() {
    let proved = cluster([member(2, 50, Some(40)), member(2, 50, None), unreachable()]);
    let mut torn = proved.clone();
    torn.candidates[1].log.as_mut().unwrap().is_complete = false;
    assert_eq!(loss(&torn), unread(&["b", "c"]));

    let learner = Candidate {
        role: Role::Learner,
        ..member(2, 50, None)
    };
    let with_learner = cluster([
        member(2, 50, Some(40)),
        unreachable(),
        unreachable(),
        learner,
    ]);
    assert_eq!(loss(&with_learner), unread(&["b", "c"]));

    let changing = Evidence {
        is_membership_settled: false,
        ..proved
    };
    assert_eq!(loss(&changing), unread(&["c"]));
    assert_eq!(blocker(&changing), Some(RefusalId::OldMajorityMayLive));
}

#[test]
fn each_machine_of_a_missing_majority_must_be_named() {
    let mut evidence = cluster([member(2, 50, Some(40)), unreachable(), unreachable()]);
    for missing in [1, 2] {
        assert_eq!(
            evidence.blocker(true).unwrap().id,
            RefusalId::OldMajorityMayLive
        );
        evidence.candidates[missing].presence = Presence::Destroyed;
    }
    assert_eq!(
        (loss(&evidence), blocker(&evidence)),
        (unread(&["b", "c"]), None)
    );
}

#[test]
fn a_database_ahead_of_every_log_is_restored_alone() {
    let without_log = Candidate {
        log: None,
        ..member(2, 70, Some(70))
    };
    let evidence = cluster([member(2, 50, Some(40)), without_log, unreachable()]);
    assert_eq!(
        evidence.source(),
        Some(Source {
            base: BaseData::Member(1),
            log: None
        })
    );
    assert_eq!(loss(&evidence), unread(&["b", "c"]));
}

#[test]
fn a_replay_that_falls_short_overrides_the_proof() {
    let evidence = cluster([member(2, 50, Some(40))]);
    assert_eq!(
        evidence.loss(evidence.source().unwrap(), Some(37)),
        Loss::AtLeast { revisions: 3 }
    );
}

#[test]
fn a_salvage_is_a_last_resort_and_never_proves_that_nothing_is_missing() {
    assert!(!cluster([member(2, 50, Some(40))]).may_gain_from_salvage());
    let damaged = cluster([member(2, 50, None)]);
    assert!(damaged.may_gain_from_salvage());
    let salvaged = |is_complete, missing_revisions| Evidence {
        salvage: Some(SalvageFacts {
            applied_index: 50,
            is_complete,
            missing_revisions,
            ..SalvageFacts::default()
        }),
        ..damaged.clone()
    };
    let reason = Uncertainty::Salvaged;
    assert_eq!(loss(&salvaged(true, 0)), Loss::Unknown { reason });
    assert_eq!(blocker(&salvaged(true, 0)), None);
    assert_eq!(loss(&salvaged(true, 4)), Loss::AtLeast { revisions: 4 });
    assert_eq!(
        blocker(&salvaged(true, 4)),
        Some(RefusalId::NewerDataExists)
    );
    assert_eq!(blocker(&salvaged(false, 0)), Some(RefusalId::NoSource));
    assert!(salvaged(false, 4).blocker(true).is_none());
}

#[test]
fn a_single_member_without_a_database_needs_its_full_history_or_a_snapshot() {
    let mut evidence = cluster([member(2, 50, None)]);
    assert_eq!(blocker(&evidence), Some(RefusalId::NoSource));

    let with_snapshot = Evidence {
        snapshot: Some(database(15)),
        ..evidence.clone()
    };
    assert_eq!(blocker(&with_snapshot), Some(RefusalId::NewerDataExists));
    assert_eq!(
        blocker(&Evidence {
            requested_source: Some(0),
            ..with_snapshot
        }),
        None
    );

    evidence.candidates[0]
        .log
        .as_mut()
        .unwrap()
        .has_full_history = true;
    assert_eq!(evidence.source().unwrap().base, BaseData::Empty);
}

#[test]
fn no_flag_allows_recovering_a_running_intact_majority() {
    let running = Candidate {
        presence: Presence::Running,
        ..member(2, 50, Some(50))
    };
    let mut evidence = cluster([running.clone(), running, unreachable()]);
    (evidence.snapshot, evidence.requested_source) = (Some(database(50)), Some(0));
    assert_eq!(evidence.blocker(true).unwrap().id, RefusalId::MembersIntact);
}

#[test]
fn an_unreachable_source_is_not_called_damaged() {
    let mut evidence = cluster([member(2, 50, Some(40)), member(2, 50, None), unreachable()]);
    evidence.requested_source = Some(2);
    let refusal = evidence.blocker(false).unwrap();
    assert!(refusal.sentence.contains("c were not read"), "{refusal:?}");
}

#[test]
fn files_of_two_clusters_and_an_unattributed_corrupt_alarm_are_refused() {
    let mut evidence = cluster([member(2, 50, Some(40)), member(2, 50, None)]);
    evidence.databases_disagree = true;
    assert_eq!(blocker(&evidence), Some(RefusalId::NoSource));
    evidence.candidates[1].cluster_id = Some(ClusterId(2));
    assert_eq!(blocker(&evidence), Some(RefusalId::ClustersDiffer));
}

#[test]
fn releases_that_lose_writes_in_a_crash_prove_nothing() {
    let on = |minor, patch| Candidate {
        version: Some(Version::new(3, minor, patch)),
        ..member(2, 50, Some(40))
    };
    let reason = Uncertainty::UnsafeRelease(vec!["a".to_owned()]);
    let unsafe_release = Loss::Unknown { reason };
    for (alone, expected) in [
        (on(4, 20), &unsafe_release),
        (on(5, 4), &unsafe_release),
        (on(4, 21), &Loss::None),
        (on(5, 5), &Loss::None),
    ] {
        assert_eq!(&loss(&cluster([alone])), expected);
    }
    for (base, expected) in [(on(5, 2), &unsafe_release), (on(5, 3), &Loss::None)] {
        let evidence = cluster([base, member(2, 50, None), unreachable()]);
        assert_eq!(&loss(&evidence), expected);
    }
}

#[test]
fn a_member_that_does_not_sync_proves_nothing() {
    let survey = Survey {
        members: vec![MemberFacts {
            name: "a".to_owned(),
            skips_fsync: true,
            ..MemberFacts::default()
        }],
        ..Survey::default()
    };
    let evidence = Evidence {
        uncertainty: survey.evidence().uncertainty,
        ..cluster([member(2, 50, Some(40))])
    };
    assert!(
        loss(&evidence)
            .to_string()
            .ends_with("--unsafe-no-fsync: a.")
    );
}

#[test]
fn the_sound_database_of_a_chosen_history_is_not_salvaged() {
    // Its log was deleted, and a new start wrote a short one.
    let mut evidence = cluster([member(2, 10, Some(600)), member(2, 600, Some(590))]);
    evidence.candidates[1].history = super::Lineage::Different;
    evidence.requested_source = Some(0);
    assert_eq!(evidence.source().unwrap().log, None);
    assert!(!evidence.may_gain_from_salvage());
}

#[test]
fn a_conflicting_database_needs_consent_but_proves_no_loss() {
    let mut evidence = cluster([member(3, 50, Some(45)), member(3, 50, Some(50))]);
    (evidence.databases_disagree, evidence.requested_source) = (true, Some(0));
    let restored = &mut evidence.candidates[1];
    restored.database.as_mut().unwrap().revision = 80;
    (restored.has_other_database, restored.has_own_writes) = (true, true);
    assert_eq!(blocker(&evidence), Some(RefusalId::NewerDataExists));
    let reason = Uncertainty::DatabasesDisagree;
    assert_eq!(
        evidence.loss(evidence.source().unwrap(), Some(50)),
        Loss::Unknown { reason }
    );
}

#[test]
fn a_running_majority_is_not_stopped_in_favor_of_a_forced_member() {
    let dropped = Candidate {
        role: Role::Removed,
        presence: Presence::Running,
        ..member(2, 30, Some(30))
    };
    let forced = Candidate {
        is_intact: false,
        ..member(3, 34, Some(34))
    };
    let mut evidence = cluster([dropped.clone(), dropped, forced]);
    assert_eq!(blocker(&evidence), Some(RefusalId::ClustersDiffer));
    evidence.requested_source = Some(2);
    assert_eq!(blocker(&evidence), None);
}

/// Records the refusals as the user sees them, sorted by id.
#[test]
fn refusals() {
    let (intact, damaged) = (|| member(2, 50, Some(50)), || member(2, 50, None));
    let blocker = |members: [Candidate; 3], requested_source| {
        let mut evidence = cluster(members);
        evidence.requested_source = requested_source;
        evidence.blocker(/* accepts_data_loss */ false)
    };
    let mut foreign = damaged();
    foreign.cluster_id = Some(ClusterId(2));
    let access = Access {
        is_auth_enabled: true,
        root_users: ["root".to_owned()].into(),
    };
    let mut snapshot = String::new();
    for refusal in [
        access.refusal(&CertificateLogin::Missing),
        blocker([intact(), damaged(), foreign], None),
        blocker([intact(), intact(), damaged()], None),
        blocker([member(2, 30, Some(30)), damaged(), damaged()], Some(0)),
        blocker([damaged(), damaged(), damaged()], None),
        blocker([intact(), unreachable(), unreachable()], None),
    ] {
        let refusal = refusal.unwrap();
        snapshot += &format!("=== {}\n{}\n\n", refusal.id, refusal.to_error());
    }
    insta::assert_snapshot!(snapshot);
}
