// SPDX-License-Identifier: Apache-2.0

//! What must hold for every simulated incident. `RECOVERY_SEEDS` sets their number.
//! A *mistake* wipes, restores or force-starts members. `original` is the log committed before the first one.

use std::collections::BTreeSet;
use std::fmt;

use etcd_files::ChangeKind;

use super::disk::{Action, Disk, Entry, Peer, Write};
use super::raft::World;
use super::reading::{Reading, survey};
use crate::{BaseData, Evidence, Lineage, Loss, Role, Source, choices};

/// In this incident, a removed voter helped to commit entries that follow its removal.
const REMOVED_VOTER_SEED: u64 = 96_336;
/// In this one, the writes of a forced member lie beyond the damage in its log.
const DAMAGED_LOG_SEED: u64 = 4300;
/// In these, the source's log is damaged, or two logs share entries after a different past.
const CHOICE_SEEDS: [u64; 7] = [4998, 33_012, 42_141, 46_402, 70_582, 74_359, 97_570];
/// In these, a write is only in the damaged database of a member that was restored, or whose log has lost its end.
const DAMAGED_DATABASE_SEEDS: [u64; 6] = [23_765, 52_816, 68_035, 71_790, 83_465, 87_088];

struct Incident {
    seed: u64,
    world: World,
    readings: Vec<Reading>,
}

fn incidents(mistake_count: std::ops::RangeInclusive<u8>) -> impl Iterator<Item = Incident> {
    let seeds = std::env::var("RECOVERY_SEEDS").map_or(4000, |count| count.parse().unwrap());
    (0..seeds)
        .chain([REMOVED_VOTER_SEED, DAMAGED_LOG_SEED])
        .chain(CHOICE_SEEDS)
        .chain(DAMAGED_DATABASE_SEEDS)
        .map(move |seed| {
            let mut world = World::new(seed);
            let steps = world.rng.usize(20..150);
            world.run(steps);
            for _ in 0..world.rng.u8(mistake_count.clone()) {
                world.make_mistake();
                let steps = world.rng.usize(..60);
                world.run(steps);
            }
            let readings = world.fail();
            Incident {
                seed,
                world,
                readings,
            }
        })
}

impl Incident {
    /// The evidence without `--source`, and with each member as the source.
    fn outcomes(&self) -> impl Iterator<Item = Evidence> {
        let members = (0..self.readings.len()).map(Some);
        std::iter::once(None).chain(members).map(|requested| {
            let mut survey = survey(&self.readings);
            survey.requested_source = requested;
            survey.evidence()
        })
    }

    fn disk(&self, member: usize) -> &Disk {
        self.readings[member].disk.as_ref().unwrap()
    }

    fn restored_writes(&self, source: Source) -> BTreeSet<Write> {
        let (mut writes, applied) = match source.base {
            BaseData::Member(member) => (self.disk(member).keys(), self.disk(member).applied),
            BaseData::Snapshot | BaseData::Empty | BaseData::Salvaged => (Vec::new(), 0),
        };
        if let Some(member) = source.log {
            let (history, _) = self.readings[member].log.as_ref().unwrap();
            writes.extend(self.disk(member).writes(applied, history.end().index));
        }
        writes.into_iter().collect()
    }

    /// Whether the member's committed entries contradict `original`. Returns `false` if its WAL continues the
    /// original log on top of another history's snapshot, because only the databases' contents show that.
    fn is_of_another_history(&self, reading: &Reading, original: &[Entry]) -> bool {
        let Some((disk, (history, _))) = reading.disk.as_ref().zip(reading.log.as_ref()) else {
            return false;
        };
        let pairs = (1..).zip(disk.log.iter().zip(original));
        let mut differences = pairs.filter(|(_, (own, other))| own != other);
        let mut others = self.world.disks.iter().flatten();
        let continues_original = differences.all(|(index, _)| index <= history.offset())
            && others.any(|other| {
                let mut in_wal = disk.log.iter().skip(history.offset() as usize);
                // Bootstrap entries and no-ops have the id 0 in every cluster.
                let shares_request = in_wal.any(|it| it.id != 0 && other.log.contains(it));
                !contradicts(other, original) && shares_request
            });
        contradicts(disk, original) && !continues_original
    }

    /// Whether the only log that shows a mistake cannot be read. As the manual states, the proof that a
    /// recovery loses no write assumes that this is not the case.
    fn has_hidden_mistake(&self) -> bool {
        let mut unread = self.readings.iter().filter(|reading| {
            let is_empty = reading.presence.is_reached() && reading.disk.is_none();
            !is_empty && !reading.has_whole_log()
        });
        self.world.is_witness_erased
            || unread.any(|reading| self.world.witnesses.contains(&reading.node))
    }

    /// The acknowledged writes that `kept` lacks, apart from two kinds that no recovery can know
    /// of: those that a mistake erased from every disk, and those of a separate cluster that
    /// consists only of members whose logs cannot be read.
    fn lost(&self, kept: &BTreeSet<Write>) -> Vec<Write> {
        let writes = |disk: &Disk| disk.writes(0, disk.end()).collect::<Vec<_>>();
        let stored: BTreeSet<_> = self.world.disks.iter().flatten().flat_map(writes).collect();
        let readable = self.readings.iter().filter(|it| it.has_whole_log());
        let readable = readable.filter_map(|reading| reading.disk.as_ref());
        let read: BTreeSet<_> = readable.flat_map(writes).collect();
        let acknowledged = self.world.acknowledged.iter();
        let known = acknowledged.filter(|(write, had_altered_leader)| {
            read.contains(write) || stored.contains(write) && !**had_altered_leader
        });
        let known = known.map(|(write, _)| *write);
        known.filter(|write| !kept.contains(write)).collect()
    }
}

impl fmt::Display for Incident {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {}", self.seed)?;
        let evidence = survey(&self.readings).evidence();
        for (reading, member) in self.readings.iter().zip(&evidence.candidates) {
            let (name, ending) = (&member.name, reading.log.as_ref().map(|log| log.1));
            let state = (member.presence, member.role, member.history, ending);
            writeln!(f, "{name}: {state:?} {:?}", member.database)?;
            if let Some(disk) = &self.world.disks[reading.node] {
                writeln!(f, "  {disk}")?;
            }
        }
        Ok(())
    }
}

#[track_caller]
fn assert_none(failures: &[String], cases: usize) {
    let first = failures[..failures.len().min(10)].join("\n");
    let count = failures.len();
    assert!(count == 0, "{count} of {cases} cases failed:\n{first}");
}

fn contradicts(disk: &Disk, original: &[Entry]) -> bool {
    let committed = disk.log.iter().take(disk.commit as usize);
    committed.zip(original).any(|(own, other)| own != other)
}

#[test]
fn nothing_is_called_complete_that_lacks_an_acknowledged_write() {
    let (mut claims, mut failures) = (0, Vec::new());
    for incident in incidents(0..=2).filter(|incident| !incident.has_hidden_mistake()) {
        for evidence in incident.outcomes() {
            let source = evidence.source();
            if let Some(source) = source.filter(|source| evidence.loss(*source, None) == Loss::None)
            {
                claims += 1;
                if !incident.lost(&incident.restored_writes(source)).is_empty() {
                    failures.push(format!("{source:?} with {incident}"));
                }
            }
        }
    }
    assert!(claims > 1000, "only {claims} claims were made");
    assert_none(&failures, claims);
}

#[test]
fn members_are_started_without_loss_only_if_one_has_every_write() {
    let (mut claims, mut failures) = (0, Vec::new());
    for incident in incidents(0..=2).filter(|incident| !incident.has_hidden_mistake()) {
        let evidence = survey(&incident.readings).evidence();
        let refusal = evidence.blocker(/* accepts_data_loss */ false);
        if !refusal.is_some_and(|refusal| refusal.remedy.contains("without losing data")) {
            continue;
        }
        claims += 1;
        let members = evidence.candidates.iter().enumerate();
        let intact = members.filter(|(_, member)| member.is_intact);
        let (best, _) = intact.max_by_key(|(_, m)| m.log.unwrap().end).unwrap();
        let disk = incident.disk(best);
        let kept = disk.keys().into_iter().chain(disk.writes(0, disk.end()));
        if !incident.lost(&kept.collect()).is_empty() {
            failures.push(incident.to_string());
        }
    }
    assert!(claims > 100, "only {claims} claims were made");
    assert_none(&failures, claims);
}

#[test]
fn a_member_of_another_history_is_never_intact() {
    let (mut cases, mut failures) = (0, Vec::new());
    for incident in incidents(1..=2) {
        let original = incident.world.original.as_deref().unwrap();
        // The original history must still be there to be compared with.
        let has_original = incident.readings.iter().any(|reading| {
            let pair = reading.disk.as_ref().zip(reading.log.as_ref());
            pair.is_some_and(|(disk, (history, _))| {
                !contradicts(disk, original) && history.commit().index >= original.len() as u64
            })
        });
        for evidence in incident.outcomes().filter(|_| has_original) {
            for (reading, member) in incident.readings.iter().zip(&evidence.candidates) {
                if incident.is_of_another_history(reading, original) {
                    cases += 1;
                    failures.extend(member.is_intact.then(|| incident.to_string()));
                }
            }
        }
    }
    assert!(cases > 1000, "only {cases} members had another history");
    assert_none(&failures, cases);
}

#[test]
fn members_whose_databases_disagree_are_never_intact() {
    let evidence = incidents(1..=2).map(|incident| survey(&incident.readings).evidence());
    let disagreeing: Vec<_> = evidence.filter(|e| e.databases_disagree).collect();
    let mut members = disagreeing.iter().flat_map(|evidence| &evidence.candidates);
    assert!(!disagreeing.is_empty() && members.all(|member| !member.is_intact));
}

#[test]
fn elections_lag_and_membership_changes_are_not_taken_for_another_history() {
    for incident in incidents(0..=0) {
        let evidence = survey(&incident.readings).evidence();
        assert!(!evidence.databases_disagree, "{incident}");
        // A member without a usable log, or one that voted before it had received anything, may
        // have been wiped. The entries that a later leader discarded are then in doubt.
        let members = evidence.candidates.iter().zip(&incident.readings);
        let may_be_wiped = members.clone().any(|(member, reading)| {
            member.presence.is_reached() && member.history == Lineage::Unverified
                || matches!(&reading.log, Some((wal, _)) if wal.first_vote_without_data().is_some())
        });
        let term = |reading: &Reading| reading.log.as_ref().map(|(wal, _)| wal.end().term);
        let latest = incident.readings.iter().filter_map(term).max();
        for (member, reading) in members {
            let is_in_doubt = may_be_wiped && term(reading) < latest;
            assert!(
                member.history != Lineage::Different || is_in_doubt,
                "{incident}"
            );
        }
    }
}

#[test]
fn a_node_is_left_out_if_a_log_shows_that_a_quorum_removed_it() {
    let (mut still_listed, mut failures) = (0, Vec::new());
    for incident in incidents(0..=1) {
        let evidence = survey(&incident.readings).evidence();
        let disks = incident.world.disks.iter().flatten();
        let entries = disks.flat_map(|disk| &disk.log);
        for (reading, member) in incident.readings.iter().zip(&evidence.candidates) {
            let changes = Vec::from_iter(entries.clone().filter_map(|entry| match entry.action {
                Action::Change(kind, peer) if peer.node == reading.node => Some((kind, peer.id)),
                _ => None,
            }));
            let logs = incident.readings.iter().flat_map(|it| &it.log);
            let committed = logs.flat_map(|(log, _)| {
                let changes = log.member_changes().iter();
                changes.filter(move |it| it.position.index <= log.commit().index)
            });
            let mut removals = committed.filter(|it| it.kind == ChangeKind::Remove);
            let disk_with_log = reading.disk.as_ref().filter(|_| reading.log.is_some());
            let owner = disk_with_log.map(|disk| disk.id);
            let must_stay_out = removals.any(|it| Some(it.member_id) == owner)
                && changes.iter().all(|(_, id)| Some(*id) == owner);
            let may_stay_out = changes.iter().any(|(kind, _)| *kind == ChangeKind::Remove);
            let joins = member.role_after_recovery() == Role::Voter;
            still_listed += usize::from(must_stay_out && member.role == Role::Voter);
            if must_stay_out && joins || member.is_retired && !may_stay_out {
                failures.push(format!("{} with {incident}", member.name));
            }
        }
    }
    assert!(still_listed > 10, "only {still_listed} were still listed");
    assert_none(&failures, still_listed);
}

/// After a forced start, etcd 3.5.16 can store only one of two removals in the database.
#[test]
fn a_partly_stored_forced_start_retires_no_member() {
    let is_n2_retired = |kind, stored_by: &[usize], is_purged| {
        let readings = [0, 1, 2].map(|node| {
            let mut disk = Disk::bootstrap(node, &[0, 1, 2], 1);
            let entry = |id, action| Entry {
                term: 2,
                id,
                action,
            };
            disk.append(entry(1, Action::Write));
            (disk.term, disk.commit) = (2, disk.end());
            if stored_by.contains(&node) {
                disk.append(entry(2, Action::Change(kind, Peer { id: 103, node: 2 })));
            }
            if node == 0 {
                disk.append(entry(3, Action::Write));
                disk.commit = disk.end();
            }
            disk.save_snapshot(disk.commit);
            if is_purged {
                disk.purge();
            }
            Reading::undamaged(node, disk)
        });
        let mut survey = survey(&readings);
        survey.requested_source = Some(1);
        // With its log, the forced member alone shows what happened.
        survey.members[2].database.take_if(|_| !is_purged);
        survey.evidence().candidates[2].is_retired
    };
    for is_purged in [false, true] {
        assert!(!is_n2_retired(ChangeKind::ForcedRemove, &[0], is_purged));
        assert!(is_n2_retired(ChangeKind::Remove, &[0, 1], is_purged));
    }
}

#[test]
fn a_choice_that_loses_no_write_keeps_those_of_every_other_choice() {
    let (mut claims, mut failures) = (0, Vec::new());
    for incident in incidents(1..=2).filter(|incident| !incident.has_hidden_mistake()) {
        if !survey(&incident.readings).evidence().needs_choice() {
            continue;
        }
        let outcomes = Vec::from_iter(incident.outcomes().skip(1));
        let name_as_command = |name: &str| name.to_owned().into();
        let offered = choices(&outcomes, name_as_command);
        let kept = Vec::from_iter(offered.iter().map(|choice| {
            let mut members = outcomes[0].candidates.iter();
            let member = members.position(|it| choice.commands[0] == it.name);
            incident.restored_writes(outcomes[member.unwrap()].source().unwrap())
        }));
        // No choice is offered for a damaged database, but a salvage can still read it.
        let damaged = incident.readings.iter().filter(|it| !it.is_database_sound);
        let disks = damaged.filter_map(|it| it.disk.as_ref());
        let salvageable = Vec::from_iter(disks.map(|disk| BTreeSet::from_iter(disk.keys())));
        for (choice, own) in offered.iter().zip(&kept) {
            if choice.text().contains("loses no write") {
                claims += 1;
                let others = kept.iter().chain(&salvageable);
                let mut lost = others.flat_map(|other| other.difference(own));
                if let Some(write) = lost.find(|it| incident.world.acknowledged.contains_key(*it)) {
                    failures.push(format!("w{write}, {offered:?} with {incident}"));
                }
            }
        }
    }
    assert!(claims > 100, "only {claims} claims were made");
    assert_none(&failures, claims);
}

#[test]
fn the_newest_database_is_suspected_if_it_has_more_revisions_than_entries() {
    let mut cases = 0;
    for incident in incidents(0..=0).take(300) {
        let mut survey = survey(&incident.readings);
        let candidates = survey.evidence().candidates.into_iter().enumerate();
        let mut verified: Vec<_> = candidates
            .filter(|(_, member)| member.is_database_verified)
            .filter_map(|(at, member)| Some((member.database?.applied_index, at)))
            .collect();
        verified.sort_unstable();
        if let [(_, source), .., (_, newest)] = verified[..] {
            let database = survey.members[newest].database.as_mut().unwrap();
            database.state.revision += 1000;
            assert!(survey.evidence().databases_disagree, "{incident}");
            survey.requested_source = Some(source);
            assert!(
                survey.evidence().candidates[newest].has_own_writes,
                "{incident}"
            );
            cases += 1;
        }
    }
    assert!(cases > 30, "only {cases} incidents had two databases");
}
