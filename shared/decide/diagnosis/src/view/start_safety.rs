// SPDX-License-Identifier: Apache-2.0

//! Classifies each member as safe to start, unsafe or unknown. The planner and the operations all ask here.

use etcd_logs::MemberState;
use model::{LogContent, NodeCheck, ProcessState, StorageFacts};
use planner::{Doubt, Hazard, StartSafety};

use super::{ClusterView, MemberView, Target, bootstrap_ids, labels};

/// The result of comparing the files of all members, as `recover` does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum FileComparison {
    #[default]
    NotMade,
    Differ,
    /// These members share one history, and are enough for a quorum.
    Intact(Vec<Target>),
    /// The caller compares this member's data with that of a running quorum, and refuses if they conflict.
    WithQuorum(Target),
}

type Found = Option<(Hazard, String)>;

impl ClusterView<'_> {
    pub fn start_safety(&self, member: &MemberView<'_>) -> StartSafety {
        let unmounted = member.missing_mount().map(|found| found.message.clone());
        let misplaced = unmounted.or_else(|| {
            Some(format!(
                "{:?} holds its earlier data",
                self.data_elsewhere(member)?.location()
            ))
        });
        if let Some(evidence) = misplaced.filter(|_| self.is_failing(member)) {
            return StartSafety::Unsafe {
                hazard: Hazard::Misplaced,
                evidence,
            };
        }
        let is_intact = matches!(&self.comparison, FileComparison::Intact(all)
            if all.iter().any(|it| it.has_any_peer_url(&member.target().peer_urls)));
        // The comparison has read more than any other check of the data, and a log can be outdated.
        let in_data = self.hazard_in_data(member).filter(|_| !is_intact);
        let in_log = (member.has_lost_its_data() && !is_intact).then(|| {
            let in_files = member.damage().first();
            let evidence =
                in_files.map_or("its log reports damaged or missing data", String::as_str);
            (Hazard::Damaged, base::terminal::printable(evidence))
        });
        let in_database = member.damage_in_files(is_intact);
        if let Some((hazard, evidence)) = in_data
            .or_else(|| self.hazard_in_setup(member))
            .or(in_log)
            .or(in_database)
        {
            return StartSafety::Unsafe { hazard, evidence };
        }
        let settings = member.host().and_then(|it| it.unchecked_settings.clone());
        let doubt = settings
            .map(Doubt::Settings)
            .or_else(|| self.doubt_about_data(member).filter(|_| !is_intact));
        doubt.map_or(StartSafety::Safe, |doubt| StartSafety::Unknown { doubt })
    }

    /// Whether its log or its files show that it can only return with the cluster's data in place of its own.
    pub(crate) fn needs_new_data(&self, member: &MemberView<'_>) -> bool {
        use Hazard::*;
        member.has_lost_its_data()
            || match self.start_safety(member).hazard() {
                Some(NoData | Forced | OtherIdentity | NewLog | Ahead | DataDiffers | Damaged) => {
                    member.is_down()
                }
                Some(Misplaced | Displaced | ForceFlag | Blocked | Outside) | None => false,
            }
    }

    pub fn must_stay_stopped(&self, member: &MemberView<'_>) -> bool {
        self.start_safety(member).must_stay_stopped()
    }

    /// Whether the member keeps restarting. A very recent restart counts too, because the check may have seen
    /// the process during one of its brief runs.
    pub(crate) fn is_crash_looping(&self, member: &MemberView<'_>) -> bool {
        let process = member.observed.process.as_ref();
        let has_crashed = || {
            member
                .log()
                .is_some_and(|log| log.diagnosis.state == MemberState::Crashed)
        };
        let state = member.process_state();
        state == ProcessState::Restarting
            || (state == ProcessState::Running && !member.observed.answered() && has_crashed())
            || process.is_some_and(|it| it.has_just_restarted(self.now()))
    }

    fn hazard_in_setup(&self, member: &MemberView<'_>) -> Found {
        if let Some(path) = member.displaced_database() {
            return Some((Hazard::Displaced, format!("it has {path:?} open")));
        }
        // A running process keeps the flag after it was removed from the unit.
        let in_unit = member.host().and_then(|host| host.unit_forces_new_cluster);
        let is_sole_voter = self.quorum.voters == 1 && member.health.is_healthy();
        if in_unit.unwrap_or_else(|| member.has_force_new_cluster()) && !is_sole_voter {
            return Some((Hazard::ForceFlag, "force-new-cluster is true".to_owned()));
        }
        if let Some(why) = member
            .observed
            .process
            .as_ref()
            .and_then(|it| it.start_hazard())
        {
            return Some((Hazard::Blocked, why.to_owned()));
        }
        let evidence = match member.listed() {
            None if self.may_start_members() => "it is not in the member list",
            Some(_) if member.observed.answered() && !member.answers_as_listed => {
                "it responds as another cluster or member"
            }
            Some(entry) if !entry.is_started() && member.is_down() => "it has never joined",
            _ => return None,
        };
        Some((Hazard::Outside, evidence.to_owned()))
    }

    fn hazard_in_data(&self, member: &MemberView<'_>) -> Found {
        if member.observed.answered() {
            return None;
        }
        if self.comparison == FileComparison::Differ && !self.was_left_by_stopped_member(member) {
            return Some((
                Hazard::DataDiffers,
                "the members' files were compared".to_owned(),
            ));
        }
        // Unless a member responds, the ids in the member list are only derived from settings.
        let has_reference = self.voters().any(|peer| peer.answers_as_listed);
        let in_files = self.conflict_with_list(member).filter(|_| has_reference);
        if self.may_start_members() {
            return in_files
                .or_else(|| self.conflict_with_leader(member))
                .or_else(|| self.forced_start_in_log(member));
        }
        let is_joining = member.listed().is_some_and(|entry| !entry.is_started());
        let empty = member.storage().filter(|it| it.is_empty && !is_joining);
        empty
            .and_then(|it| found(Hazard::NoData, it, "holds no database and no log"))
            .or(in_files)
            .or_else(|| self.conflict_with_running_members(member))
    }

    fn conflict_with_list(&self, member: &MemberView<'_>) -> Found {
        let storage = member.storage()?;
        // A member publishes its client URLs when it first joins. Until then, having no data is normal.
        let has_joined = !member.listed()?.client_urls.is_empty();
        if storage.is_empty && has_joined {
            return found(Hazard::NoData, storage, "holds no database and no log");
        }
        if let Some((stored, cluster)) = storage.identity.zip(self.observation.cluster_id)
            && (stored.member, stored.cluster) != (member.id(), cluster)
        {
            let fact = format!(
                "belongs to member {} of cluster {}",
                stored.member, stored.cluster
            );
            return found(Hazard::OtherIdentity, storage, &fact);
        }

        let raft = storage.raft.as_ref()?;
        let listed = self.listed().map(|(_, peer)| peer);
        let removed = labels(listed.filter(|peer| raft.removed_members.contains(&peer.id())));
        match raft.log {
            _ if !removed.is_empty() => found(
                Hazard::Forced,
                storage,
                &format!("records the removal of {removed}"),
            ),
            LogContent::Absent if has_joined => {
                found(Hazard::NoData, storage, "has no write-ahead log")
            }
            LogContent::New if has_joined => found(Hazard::NewLog, storage, NEW_LOG),
            _ => None,
        }
    }

    fn conflict_with_leader(&self, member: &MemberView<'_>) -> Found {
        let storage = member.listed().and(member.storage())?;
        let raft = storage
            .raft
            .as_ref()
            .filter(|it| it.log == LogContent::Used)?;
        if raft.is_in_leader_log == Some(false) {
            return found(
                Hazard::Ahead,
                storage,
                "has a committed entry that the leader's log lacks",
            );
        }
        // A member that runs may have received entries after the leader reported its status.
        if member.process_state() == ProcessState::Running || self.is_crash_looping(member) {
            return None;
        }
        let leader = self.leader()?.observed.status.value()?;
        let fact = format!(
            "is at raft index {} and term {}, and the leader at index {} and term {}",
            raft.commit_index, raft.entry_term, leader.raft_index, leader.raft_term
        );
        let is_ahead = raft.commit_index > leader.raft_index || raft.entry_term > leader.raft_term;
        found(Hazard::Ahead, storage, &fact).filter(|_| is_ahead)
    }

    /// Looks for a forced start in etcd's log messages, if the files were not fully checked.
    fn forced_start_in_log(&self, member: &MemberView<'_>) -> Found {
        let is_down =
            member.process_state() != ProcessState::Running || self.is_crash_looping(member);
        let applies = member.listed().is_some()
            && is_down
            && !member.has_checked_files()
            && self.quorum.voters > 1;
        let log = member.log().filter(|log| applies && log.voter_count == 1)?;
        Some((
            Hazard::Forced,
            format!("it last ran as the only voter ({})", log.source),
        ))
    }

    /// Compares the members' files with each other, which also works if expired certificates silence them all.
    fn conflict_with_running_members(&self, member: &MemberView<'_>) -> Found {
        let storage = member.storage()?;
        let raft = storage.raft.as_ref()?;
        let files = Vec::from_iter(self.running_peers(member).filter_map(MemberView::storage));
        let ids = Vec::from_iter(files.iter().filter_map(|it| Some(it.identity?.member)));
        // The removal of only some running members is an ordinary change that they have missed.
        if !ids.is_empty() && ids.iter().all(|id| raft.removed_members.contains(id)) {
            return found(
                Hazard::Forced,
                storage,
                "records the removal of the running members",
            );
        }
        let mut logs = files.iter().filter_map(|it| it.raft.as_ref());
        let was_restored = raft.log == LogContent::New && logs.any(|it| it.log == LogContent::Used);
        found(Hazard::NewLog, storage, NEW_LOG).filter(|_| was_restored)
    }

    fn running_peers(&self, member: &MemberView<'_>) -> impl Iterator<Item = &MemberView<'_>> {
        let others = self
            .members
            .iter()
            .filter(|it| !std::ptr::eq(it.observed, member.observed));
        others.filter(|it| it.process_state() == ProcessState::Running)
    }

    /// Whether the member runs, and a stopped member that was forced or restored explains why the files differ.
    fn was_left_by_stopped_member(&self, member: &MemberView<'_>) -> bool {
        let mut stopped = self.members.iter().filter(|it| it.is_down());
        member.process_state() == ProcessState::Running
            && member.storage().is_some()
            && stopped.any(|it| self.conflict_with_running_members(it).is_some())
    }

    /// Returns `None` only if there is evidence that the member's data fits the cluster.
    fn doubt_about_data(&self, member: &MemberView<'_>) -> Option<Doubt> {
        let Some(process) = &member.observed.process else {
            return Some(Doubt::FilesUnread);
        };
        if member.answers_as_listed {
            return None;
        }
        let Some(storage) = member.storage().filter(|_| member.has_checked_files()) else {
            return Some(Doubt::FilesUnread);
        };
        let Some(raft) = storage
            .raft
            .as_ref()
            .filter(|it| it.log == LogContent::Used)
        else {
            // A founding member that has never run derives this cluster's id from its settings.
            let would_join =
                bootstrap_ids(&process.config).map(|it| it.cluster) == self.observation.cluster_id;
            return (!(storage.is_empty && would_join && self.may_start_members()))
                .then_some(Doubt::History);
        };
        if raft.log_reaches_database.is_none() {
            return Some(Doubt::FilesUnread);
        }
        if self.may_start_members() {
            if raft.is_in_leader_log.is_none() {
                return Some(Doubt::LogNotCompared);
            }
            let is_compared = matches!(&self.comparison, FileComparison::WithQuorum(target)
                if target.has_any_peer_url(&member.target().peer_urls));
            return (member.is_down() && !is_compared).then_some(Doubt::DataNotCompared);
        }
        // No peer would show that the real data of a single member is on another disk or in another directory.
        let mut failures = process.setup.start_chain.unchecked.iter();
        if self.members.len() == 1
            && member.is_down()
            && failures
                .any(|failure| matches!(failure.check, NodeCheck::Mounts | NodeCheck::OtherData))
        {
            return Some(Doubt::FilesUnread);
        }

        let mut identities = self.members.iter().filter_map(|it| it.storage()?.identity);
        let cluster = storage.identity.map(|it| it.cluster);
        if identities
            .any(|it| raft.removed_members.contains(&it.member) || Some(it.cluster) != cluster)
        {
            return Some(Doubt::History);
        }
        let has_never_had_peers = self.members.len() == 1
            && raft.removed_members.is_empty()
            && member.log().is_none_or(|log| log.voter_count <= 1);
        // The member already runs, and its files agree with those of every other member that does.
        let fits_running_peers = process.state == ProcessState::Running
            && !self.is_crash_looping(member)
            && self
                .running_peers(member)
                .all(|it| it.answers_as_listed || it.has_checked_files());
        (!has_never_had_peers && !fits_running_peers).then_some(Doubt::NoQuorum)
    }
}

const NEW_LOG: &str = "has a new write-ahead log, with no entry from a leader";

fn found(hazard: Hazard, storage: &StorageFacts, fact: &str) -> Found {
    Some((hazard, format!("{:?} {fact}", storage.data_dir)))
}

impl MemberView<'_> {
    /// `is_intact` is the result of a comparison, which has read the whole log.
    fn damage_in_files(&self, is_intact: bool) -> Found {
        let storage = self.storage().filter(|_| self.is_down())?;
        let raft = storage.raft.as_ref()?;
        let fact = if raft.is_database_damaged {
            "has a database without a valid meta page"
        } else if raft.is_database_missing && !is_intact {
            "has a write-ahead log but no database"
        } else if raft.log_reaches_database == Some(false) && !is_intact {
            "has a write-ahead log that ends before its database"
        } else {
            return None;
        };
        found(Hazard::Damaged, storage, fact)
    }

    fn has_checked_files(&self) -> bool {
        self.storage().is_some_and(|storage| {
            let has_database = storage.raft.as_ref().is_some_and(|it| it.is_database_read);
            storage.is_empty || (has_database && storage.identity.is_some())
        })
    }
}
