// SPDX-License-Identifier: Apache-2.0

//! What was read from the members' files, before any conclusion is drawn from it.
//!
//! A *salvage* (`--salvage`) rebuilds a database from damaged files.

use std::net::IpAddr;

use etcd_files::{Comparison, Ending, RecentRecords, WalHistory};
use model::url::hosts;
use model::{ClusterId, ListedMember, MemberId, Version};

use super::candidate::{AppliedState, Presence};

/// The input of every decision about a recovery.
#[derive(Debug, Default)]
pub struct Survey<'a> {
    pub members: Vec<MemberFacts<'a>>,
    /// The file given with `--snapshot`.
    pub snapshot: Option<DatabaseFacts>,
    /// What a salvage of the members' files is expected to give, if one was made.
    pub salvage: Option<SalvageFacts>,
    /// The member list of a member that runs without a quorum. It is used if no database has one,
    /// or if only databases of a different history do.
    pub live_list: Vec<ListedMember>,
    /// The position in `members` of the member given with `--source`.
    pub requested_source: Option<usize>,
    /// The highest revision that a member reported before it was stopped.
    pub revision_before_stop: i64,
    /// The results for the [`Self::uncompared_pairs`] of an earlier survey, whose every record was then compared.
    pub full_comparisons: Vec<([usize; 2], Comparison)>,
}

/// A node that may hold a member.
#[derive(Debug, Default)]
pub struct MemberFacts<'a> {
    pub name: String,
    pub peer_urls: Vec<String>,
    /// The hosts that it advertises to its peers, and the addresses of its machine. Empty if unknown.
    pub addresses: Vec<String>,
    pub presence: Presence,
    pub version: Option<Version>,
    /// Whether it runs with `--unsafe-no-fsync`.
    pub skips_fsync: bool,
    /// What the running process reports. It can be ahead of the files.
    pub live: Option<AppliedState>,
    /// The positions in `Survey::members` of the peers whose data differed while both ran.
    pub differs_from: Vec<usize>,
    /// HashKV showed that the `--source` member has all of this member's writes up to this revision.
    pub shared_revision: Option<i64>,
    /// Whether its data directory was read and is not empty.
    pub has_files: bool,
    pub log: Option<LogFacts<'a>>,
    pub database: Option<DatabaseFacts>,
    /// The checksums of its database's newest records.
    pub recent_records: Option<&'a RecentRecords>,
    /// Whether the check of its files found nothing that keeps etcd from starting.
    pub can_start: bool,
    pub problems: Vec<String>,
}

/// A write-ahead log (WAL), up to its first damage.
#[derive(Clone, Copy, Debug)]
pub struct LogFacts<'a> {
    pub owner: MemberId,
    pub cluster_id: ClusterId,
    /// The WAL's entries, commit index and membership changes.
    pub history: &'a WalHistory,
    /// Whether the WAL ends cleanly, in a half-written record, or in damage.
    pub ending: Ending,
    /// The lowest applied index that a database needs for a replay. `None` if the WAL cannot be replayed.
    pub replayable_from: Option<u64>,
    /// Whether the WAL holds every write ever made, so that a replay needs no database.
    pub has_full_history: bool,
}

/// A member's database or a snapshot, with the member list that it stores. It is *sound* if undamaged.
#[derive(Clone, Debug, Default)]
pub struct DatabaseFacts {
    pub state: AppliedState,
    pub is_sound: bool,
    pub members: Vec<ListedMember>,
    pub removed: Vec<MemberId>,
    /// The members that a CORRUPT alarm names. etcd names 0 if it cannot tell which one is wrong.
    pub corrupt: Vec<MemberId>,
}

/// The database that a salvage rebuilds.
#[derive(Clone, Debug, Default)]
pub struct SalvageFacts {
    /// The last WAL entry that it contains.
    pub applied_index: u64,
    pub members: Vec<ListedMember>,
    /// Whether the damaged files held a whole bbolt tree that nothing contradicts. Otherwise keys
    /// may be missing, and deleted ones may return.
    pub is_complete: bool,
    /// At least this many revisions appear in the damaged files, but not in the rebuilt database.
    pub missing_revisions: u64,
    /// Whether a WAL holds writes that the rebuilt database lacks.
    pub leaves_out_writes: bool,
}

impl Survey<'_> {
    pub(super) fn sound_databases(&self) -> impl Iterator<Item = &DatabaseFacts> + Clone {
        self.members.iter().filter_map(MemberFacts::sound_database)
    }
}

impl MemberFacts<'_> {
    pub(super) fn has_any_peer_url(&self, peer_urls: &[String]) -> bool {
        self.peer_urls.iter().any(|url| peer_urls.contains(url))
    }

    /// Whether none of the peer hosts in `entry` is an address of this node. False if any of them is a DNS
    /// name other than localhost, because that name may resolve to this node.
    pub(super) fn has_moved_from(&self, entry: &ListedMember) -> bool {
        let is_elsewhere = |host: &String| {
            (host == "localhost" || host.parse::<IpAddr>().is_ok())
                && !self.addresses.contains(host)
        };
        let hosts = hosts(&entry.peer_urls);
        !self.addresses.is_empty() && !hosts.is_empty() && hosts.iter().all(is_elsewhere)
    }

    pub(super) fn wal_member_id(&self) -> Option<MemberId> {
        self.log.map(|log| log.owner)
    }

    pub(super) fn wal(&self) -> Option<&WalHistory> {
        self.log.map(|log| log.history)
    }

    pub(super) fn sound_database(&self) -> Option<&DatabaseFacts> {
        self.database.as_ref().filter(|database| database.is_sound)
    }

    /// The last entry that its WAL, its database or its running process shows to be committed.
    pub(super) fn committed_index(&self) -> u64 {
        let on_disk = self.sound_database().map(|database| database.state);
        let applied = on_disk.iter().chain(&self.live);
        let commit = self.wal().map_or(0, |wal| wal.commit().index);
        applied
            .map(|state| state.applied_index)
            .fold(commit, u64::max)
    }

    /// Whether the member's WAL reaches the last entry that its sound database applied, which is the only
    /// sign that the database was built from this WAL. A WAL with an unreadable end is assumed to reach it.
    pub(super) fn wal_reaches_database(&self) -> bool {
        let pair = self.log.zip(self.sound_database());
        pair.is_some_and(|(log, database)| {
            !log.ending.has_all_entries() || database.state.applied_index <= log.history.end().index
        })
    }
}
