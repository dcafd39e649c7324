// SPDX-License-Identifier: Apache-2.0

//! Reads every member's files and turns the checks into the input of `diagnosis::recovery`.

use base::error::ShownError;
use base::human::human_bytes;
use cli::system::free_bytes;
use diagnosis::model::{
    ClusterId, ListSource, ListedMember, MemberId, ProcessState, Refusal, RefusalId,
};
use diagnosis::recovery::{Candidate, Database, Evidence, Log, LogPosition, Presence, Role};
use etcd_files::{AlarmKind, DbReport, FileFaultKind, Identity, MemberChange, Severity, Verdict};
use futures_util::future::try_join_all;
use replacement::node_view::RuntimeState;
use replacement::state::Target;
use replacement::steps::StepFailure;

use crate::files::{self, identity, local_error, sound};
use crate::member::Member;
use crate::plan::refuse;
use crate::record::MemberRecord;
use crate::session::Recovery;

impl Recovery {
    /// Reads the files of the members that are known, and then of those that these files name.
    pub(crate) async fn read_members(&mut self) -> Result<(), StepFailure> {
        let mut list: Vec<_> = self
            .observation
            .listed()
            .map(|(entry, _)| entry.clone())
            .collect();
        loop {
            let progress = self.printer.progress("reading the members' files", Some(0));
            self.add_members(self.unknown_among(&list)).await?;
            self.check_local_space().await?;
            try_join_all(self.members.iter_mut().filter_map(|member| {
                Some(member.files.refresh(member.workspace.as_ref()?, &progress))
            }))
            .await?;
            list = self.member_list();
            if self.unknown_among(&list).is_empty() {
                break;
            }
        }
        let has_sound_list = self.newest_identity().is_some();
        for member in &mut self.members {
            let own_id = log_owner(member);
            let entries = list.iter().filter(|entry| is_entry_of(member, entry));
            let entry = entries.max_by_key(|entry| Some(entry.id) == own_id);
            member.id = entry.map(|entry| entry.id).or(own_id);
            member.record.role = match entry {
                Some(entry) if entry.is_learner => Role::Learner,
                None if has_sound_list => Role::Removed,
                _ => Role::Voter,
            };
        }
        Ok(())
    }

    fn unknown_among(&self, list: &[ListedMember]) -> Vec<MemberRecord> {
        let mut unknown = list.to_vec();
        unknown.retain(|entry| !self.members.iter().any(|member| is_entry_of(member, entry)));
        // Old etcd versions can leave a removed member's entry in the database.
        unknown.sort_by(|a, b| a.peer_urls.cmp(&b.peer_urls));
        unknown.dedup_by(|a, b| !a.peer_urls.is_empty() && a.peer_urls == b.peer_urls);
        let records = unknown.into_iter().map(|entry| MemberRecord {
            target: Target {
                name: entry.name,
                peer_urls: entry.peer_urls,
                client_urls: entry.client_urls,
            },
            ..MemberRecord::default()
        });
        records.collect()
    }

    async fn check_local_space(&self) -> Result<(), StepFailure> {
        let (mut copies, mut largest) = (0, 0);
        for member in self
            .members
            .iter()
            .filter(|member| member.files.report.is_none())
        {
            let Some(workspace) = &member.workspace else {
                continue;
            };
            for (_, metadata) in files::list(workspace).await?.values() {
                copies += metadata.size_bytes;
                largest = largest.max(metadata.size_bytes);
            }
        }
        let (directory, needed) = (&self.options.snapshot_dir, copies + largest);
        match free_bytes(directory).map_err(local_error(directory))? {
            Some(free) if free < needed => refuse(Refusal::new(
                RefusalId::SnapshotNoRoom,
                format!(
                    "copies of the members' files need {} in \"{}\", but only {} is free",
                    human_bytes(needed as i64),
                    directory.display(),
                    human_bytes(free as i64)
                ),
                "choose a directory with more space with `--snapshot-dir DIRECTORY`",
            )),
            _ => Ok(()),
        }
    }

    pub(crate) fn databases(&self) -> impl Iterator<Item = &DbReport> {
        self.members
            .iter()
            .filter_map(|member| member.files.database())
    }

    fn newest_identity(&self) -> Option<&Identity> {
        let identities = self
            .databases()
            .filter(|report| sound(report).is_some())
            .filter_map(identity);
        identities
            .filter(|identity| !identity.members.is_empty())
            .max_by_key(|identity| identity.consistent_index)
    }

    /// The membership changes in any log that the newest sound database has not applied.
    fn pending_changes(&self) -> impl Iterator<Item = &MemberChange> {
        let applied = self
            .newest_identity()
            .and_then(|identity| identity.consistent_index);
        let replays = self
            .members
            .iter()
            .filter_map(|member| member.files.replay.as_ref());
        replays
            .flat_map(|replay| &replay.member_changes)
            .filter(move |change| Some(change.index) > applied)
    }

    /// Everyone who may be a member. An entry too many only makes the decisions more cautious.
    fn member_list(&self) -> Vec<ListedMember> {
        let damaged = || {
            self.databases()
                .filter_map(identity)
                .max_by_key(|identity| identity.consistent_index)
        };
        let mut list = self
            .newest_identity()
            .or_else(damaged)
            .map_or_else(Vec::new, entries);
        let is_live = matches!(
            self.observation.list_source,
            ListSource::Serializable { .. }
        );
        if list.is_empty() && is_live {
            list.extend(self.observation.listed().map(|(entry, _)| entry.clone()));
        }
        for change in self.pending_changes() {
            let id = MemberId(change.member_id);
            let is_removed = self
                .pending_changes()
                .any(|other| other.is_removal && other.member_id == id.0);
            if !is_removed && list.iter().all(|entry| entry.id != id) {
                // Without its log or a database, only the address links a member to its id.
                let is_unlinked = self.members.iter().any(|member| {
                    member.is_at(&change.peer_urls)
                        && log_owner(member).is_none()
                        && !list.iter().any(|entry| is_entry_of(member, entry))
                });
                list.push(ListedMember {
                    id,
                    peer_urls: if is_unlinked {
                        change.peer_urls.clone()
                    } else {
                        Vec::new()
                    },
                    name: id.to_string(),
                    ..ListedMember::default()
                });
            }
        }
        list
    }

    pub(crate) fn evidence(&self) -> Result<Evidence, ShownError> {
        let alarms = self
            .newest_identity()
            .into_iter()
            .flat_map(|identity| &identity.alarms);
        let corrupt: Vec<_> = alarms
            .filter(|alarm| alarm.alarm == AlarmKind::Corrupt)
            .map(|alarm| MemberId(alarm.member_id))
            .collect();
        let requested = self.record.choices.source.as_deref();
        Ok(Evidence {
            candidates: self
                .members
                .iter()
                .map(|member| self.candidate(member, &corrupt))
                .collect(),
            is_membership_settled: self.newest_identity().is_some()
                && self.pending_changes().next().is_none(),
            databases_disagree: corrupt.contains(&MemberId(0)),
            earlier_revision: self.record.highest_revision,
            snapshot: self.snapshot.as_ref().and_then(sound),
            requested: requested.map(|name| self.position(name)).transpose()?,
        })
    }

    fn candidate(&self, member: &Member, corrupt: &[MemberId]) -> Candidate {
        let status = member
            .seen(&self.observation)
            .and_then(|seen| seen.status.value());
        let is_running = match &member.node {
            Some(node) => node.view.runtime == RuntimeState::Running,
            None => member
                .process
                .as_ref()
                .is_some_and(|process| process.state == ProcessState::Running),
        };
        let mut candidate = Candidate {
            name: member.name().to_owned(),
            role: member.record.role,
            presence: match &member.workspace {
                Some(_) if is_running => Presence::Running,
                Some(_) => Presence::Down,
                None if self.is_destroyed(member) => Presence::Destroyed,
                None => Presence::Unreachable,
            },
            live: status.map(|status| Database {
                applied_index: status.raft_applied_index,
                revision: status.header.revision,
            }),
            problems: member
                .absence
                .iter()
                .chain(&member.files.read_errors)
                .cloned()
                .collect(),
            ..Candidate::default()
        };
        if member.workspace.is_some() {
            describe_files(member, &mut candidate);
        }
        if member.id.is_some_and(|id| corrupt.contains(&id)) {
            (candidate.database, candidate.live) = (None, None);
            candidate
                .problems
                .push("a CORRUPT alarm names its database".to_owned());
        }
        candidate
    }

    /// Whether a database, which records no cluster id, has ever listed the owner of one of the logs.
    pub(crate) fn is_of_this_cluster(&self, database: &Identity) -> bool {
        let ids = || {
            database
                .members
                .iter()
                .map(|member| &member.id)
                .chain(&database.removed_members)
        };
        let mut owners = self.members.iter().filter_map(log_owner).peekable();
        owners.peek().is_none() || owners.any(|owner| ids().any(|id| *id == owner.to_string()))
    }
}

fn describe_files(member: &Member, candidate: &mut Candidate) {
    let (files, problems) = (&member.files, &mut candidate.problems);
    let Some(report) = &files.report else {
        problems.push("it has no data".to_owned());
        return;
    };
    candidate.database = files.database().and_then(sound);
    if let Some(database) = files.database().filter(|_| candidate.database.is_none()) {
        let kinds: Vec<_> = database
            .fault_counts
            .keys()
            .map(|kind| kind.replace('_', " "))
            .collect();
        problems.push(format!("its database is damaged ({})", kinds.join(", ")));
    }
    let log_faults = report
        .wal
        .iter()
        .flat_map(|wal| &wal.faults)
        .filter(|fault| !fault.is_before_start);
    let faults = log_faults.clone().chain(&report.faults);
    problems.extend(
        faults
            .filter(|fault| fault.severity > Severity::Note)
            .map(|fault| fault.words.clone()),
    );
    let Some(wal) = &report.wal else { return };
    candidate.cluster_id = wal.identity.map(|identity| ClusterId(identity.cluster_id));
    let Some(replay) = &files.replay else { return };
    // A member whose data was wiped starts a new log in term 1, and has forgotten what it confirmed.
    let is_own = log_owner(member) == member.id && replay.end.term > 1;
    if !is_own {
        problems.push("its log does not hold this member's history".to_owned());
    }
    let is_cut = log_faults.count() > 0
        || files.read_errors.iter().any(|error| error.contains("wal/"))
        || report
            .faults
            .iter()
            .any(|fault| matches!(fault.kind, FileFaultKind::DatabaseAheadOfWal { .. }));
    candidate.log = Some(Log {
        end: LogPosition {
            term: replay.end.term,
            index: replay.end.index,
        },
        commit: wal.hard_state.map_or(0, |state| state.commit),
        replayable_from: replay.starts.first().map(|start| start.index),
        has_full_history: replay.has_full_history && replay.end.term > 1,
        is_complete: is_own && !is_cut,
    });
    // A copy of a database that etcd is writing to looks damaged, but shows that the member works.
    let is_working = files.is_changing && candidate.presence == Presence::Running;
    candidate.is_intact = is_own && (report.verdict <= Verdict::Warning || is_working);
}

fn log_owner(member: &Member) -> Option<MemberId> {
    Some(MemberId(
        member
            .files
            .report
            .as_ref()?
            .wal
            .as_ref()?
            .identity?
            .member_id,
    ))
}

/// An entry that only a log mentions has no URL, and its id as its name.
fn is_entry_of(member: &Member, entry: &ListedMember) -> bool {
    member.is_at(&entry.peer_urls)
        || entry.peer_urls.is_empty()
            && (member.name() == entry.name || log_owner(member) == Some(entry.id))
}

fn entries(identity: &Identity) -> Vec<ListedMember> {
    let entries = identity.members.iter().map(|member| ListedMember {
        id: member.id.parse().unwrap_or_default(),
        name: member.name.clone(),
        peer_urls: member.peer_urls.clone(),
        client_urls: member.client_urls.clone(),
        // Most 3.5 releases do not store a promotion in the member's own entry.
        is_learner: match &identity.conf_state {
            Some(state) => state.learners.contains(&member.id),
            None => member.is_learner,
        },
    });
    entries.collect()
}
