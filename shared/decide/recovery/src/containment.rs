// SPDX-License-Identifier: Apache-2.0

//! Decides whether a member's data is contained in the data that is kept. The result is evidence for the
//! [`gate`](crate::gate), and for the decision to start a member.
//!
//! Data is contained if each of its writes is part of the kept history, even if the key was changed or deleted
//! since. A revision or an index alone never shows that, because members that go back to older data reuse both.

#[cfg(test)]
mod tests;

use base::human::pluralize;
use derive_more::Display;
use etcd_files::contents::{Beginning, Condition, Facts, Overlap, RecordOverlap};
use etcd_files::{BOOTSTRAP_TERM, MemberChange};
use serde::{Deserialize, Serialize};

const ALTERED: &str = "some of its values differ, as after damage";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "result", rename_all = "kebab-case")]
pub enum Containment {
    Contained,
    OwnWrites { at_least: usize },
    Unknown { reason: String, sign: Option<Sign> },
}

/// A reason to suspect that the member and the kept data have not had one uninterrupted history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Display)]
#[serde(rename_all = "kebab-case")]
pub enum Sign {
    #[display("it ran as part of a separate cluster")]
    OtherCluster,
    #[display("a member was started with --force-new-cluster")]
    Forced,
    #[display("one side was restored or created again")]
    Restored,
    #[display("one side may have gone back to older files")]
    OlderCopy,
    #[display("a forced start or a restore may have left it out of the cluster")]
    Unlisted,
    #[display("either side may be the damaged one")]
    OtherValue,
}

/// What the running cluster shows, in addition to the files.
#[derive(Clone, Copy, Debug, Default)]
pub struct Circumstances {
    pub sign: Option<Sign>,
    /// Whether the cluster may have writes that were not in the kept files when those were read.
    pub kept_may_lag: bool,
    /// Whether the kept data is a backup of unknown age, instead of the cluster's current data.
    pub kept_is_backup: bool,
    /// Whether the kept data comes from files that no running quorum confirms, so its values may be damaged too.
    pub kept_may_be_damaged: bool,
    /// Whether a leader and one follower are a quorum.
    pub two_are_a_quorum: bool,
    /// Whether `sign` already accounts for the cluster's member list. Otherwise the kept database's is used.
    pub is_list_checked: bool,
}

#[derive(Clone, Debug)]
pub struct Judgement {
    pub containment: Containment,
    pub sign: Option<Sign>,
    /// Why the member would serve other data than the cluster, if it were started.
    pub start_hazard: Option<String>,
    /// Whether the kept data has the member's last committed entry or its newest record.
    pub shares_history: bool,
    /// The writes that the kept data lacks, although nothing shows that they took effect.
    pub unconfirmed_writes: usize,
    /// The keys of the writes that a start would cut from the member's log. They were acknowledged only if the
    /// other members have since gone back to older files, which no file shows.
    pub discarded_keys: Vec<String>,
}

impl Containment {
    pub fn needs_consent(&self) -> bool {
        matches!(
            self,
            Self::OwnWrites { .. } | Self::Unknown { sign: Some(_), .. }
        )
    }

    /// A sentence without its full stop, about `member` and the `kept` data.
    pub fn describe(&self, member: &str, kept: &str) -> String {
        match self {
            Self::Contained => {
                format!("the history of {kept} includes the writes that were found in {member}")
            }
            Self::OwnWrites { at_least } => format!(
                "{member} has at least {} that {kept} lacks",
                pluralize(*at_least as u64, "write")
            ),
            Self::Unknown { reason, sign } => {
                let sign = sign.map(|sign| format!(", and {sign}")).unwrap_or_default();
                format!(
                    "it is unknown whether {member} has writes that {kept} lacks: {reason}{sign}"
                )
            }
        }
    }
}

impl Judgement {
    pub fn unread(reason: String, sign: Option<Sign>) -> Self {
        Self {
            containment: Containment::Unknown { reason, sign },
            sign,
            start_hazard: None,
            shares_history: false,
            unconfirmed_writes: 0,
            discarded_keys: Vec::new(),
        }
    }
}

pub fn judge(member: &Facts, overlap: &Overlap, circumstances: Circumstances) -> Judgement {
    let unconfirmed_writes = unconfirmed_writes(member, overlap, circumstances);
    let mut overlap = overlap.clone();
    let has_later = overlap.stored.later + overlap.replayed.later > 0;
    if circumstances.kept_may_lag {
        (overlap.stored.later, overlap.replayed.later) = (0, 0);
        (overlap.log.later_writes, overlap.log.replicated_writes) = (0, 0);
        overlap.log.has_later_commit = false;
        overlap.log_contradicts_database &= !has_later;
    }
    let (log, stored) = (overlap.log, overlap.stored);
    // Without a shared request, the indexes of the two logs say nothing about each other.
    let are_logs_related = log.last_shared > 0;
    let logs_agree = are_logs_related && !log.has_conflict && !log.has_later_commit;
    let log_covers_database = logs_agree && !member.is_database_ahead_of_log();
    let mut sign = find_sign(member, &overlap, log_covers_database, circumstances);

    // Damage changes a value in place. So does a second history, but that also leaves other traces.
    let is_damage = (log_covers_database || stored.has_newest)
        && (stored.altered == 1 || member.database == Condition::Damaged);
    if stored.altered > 0 && !is_damage {
        sign.get_or_insert(Sign::OlderCopy);
    }
    if circumstances.kept_may_be_damaged && has_disputed_value(member, stored) {
        sign.get_or_insert(Sign::OtherValue);
    }
    // A recovery cannot vouch for the writes that a later leader discarded, because its voters may have lost them.
    if circumstances.kept_may_be_damaged
        && overlap
            .discarded_keys
            .iter()
            .any(|key| key != model::LOCK_KEY)
    {
        sign.get_or_insert(Sign::OlderCopy);
    }
    // A restore starts the indexes again, so a log can be newer than a backup that has a higher index.
    let may_be_newer = member.has_received_database
        || !overlap.has_logged_record && !is_log_known(member, &overlap, sign);
    if circumstances.kept_is_backup && may_be_newer {
        sign.get_or_insert(Sign::OlderCopy);
    }
    let has_own_users = !log_covers_database
        && overlap.kept.auth.is_some()
        && member.auth != overlap.kept.auth
        && member.auth_revision > overlap.kept.auth_revision;
    let own_records = stored.own + stored.later + usize::from(has_own_users);
    let own_entries = if are_logs_related {
        log.conflicting_writes + log.later_writes
    } else {
        0
    };
    let containment = match own_records.max(own_entries) {
        0 => match find_gap(member, &overlap, sign) {
            None => Containment::Contained,
            Some(reason) => Containment::Unknown {
                reason: reason.to_owned(),
                sign,
            },
        },
        at_least => Containment::OwnWrites { at_least },
    };
    let start_hazard = if containment.needs_consent() {
        Some(containment.describe("it", "the cluster"))
    } else if member.database == Condition::Absent && member.log != Condition::Absent {
        Some("its database is missing".to_owned())
    } else if member.is_database_ahead_of_log() {
        Some("its write-ahead log ends before its database".to_owned())
    } else if log.has_conflict || log.has_later_commit {
        Some("it has committed entries that the cluster's log lacks".to_owned())
    } else {
        (mismatches(stored) > 0)
            .then(|| "its database has records that differ from the cluster's".to_owned())
    };
    Judgement {
        containment,
        sign,
        start_hazard,
        shares_history: logs_agree || stored.has_newest,
        unconfirmed_writes,
        discarded_keys: overlap.discarded_keys,
    }
}

fn unconfirmed_writes(member: &Facts, overlap: &Overlap, circumstances: Circumstances) -> usize {
    let Overlap {
        kept,
        log,
        replayed,
        ..
    } = overlap;
    if log.last_shared > 0 {
        return log.continuing_writes;
    }
    let cluster = |facts: &Facts| facts.log_identity.map(|it| it.cluster_id);
    let in_log = if cluster(member) == cluster(kept) {
        log.continuing_writes
    } else {
        0
    };
    let in_records = if !circumstances.kept_may_lag {
        overlap.unmatched_puts.max(replayed.own + replayed.later)
    } else if kept.log != Condition::Absent && member.applied_index() > kept.last_index {
        overlap.stored.later
    } else {
        0
    };
    in_log.max(in_records).max(usize::from(
        overlap.lacks_older_key && member.revision <= kept.revision,
    ))
}

/// Judges the entries that a replay skips because a backup's index is past them. They are newer than the backup
/// if it was taken before a restore. `backup` was looked up in the files of the log's owner.
pub fn judge_skipped_entries(backup: Result<&Overlap, &str>) -> Option<Containment> {
    let reason = match backup {
        Ok(overlap) if overlap.is_database_from_kept_log => return None,
        Ok(_) => "its log lacks the newest write of the snapshot",
        Err(why_unread) => why_unread,
    };
    Some(Containment::Unknown {
        reason: reason.to_owned(),
        sign: Some(Sign::OlderCopy),
    })
}

/// Judges a member against the database on which another member's log is to be replayed. That database may lag,
/// so only records that contradict it count.
pub fn judge_conflicts(member: &Facts, base: &Overlap) -> Option<Containment> {
    if base.stored.own > 0 {
        return Some(Containment::OwnWrites {
            at_least: base.stored.own,
        });
    }
    has_disputed_value(member, base.stored).then(|| Containment::Unknown {
        reason: ALTERED.to_owned(),
        sign: Some(Sign::OtherValue),
    })
}

/// A database has no checksums, so of two whole ones with different values, either can be the damaged one.
fn has_disputed_value(member: &Facts, stored: RecordOverlap) -> bool {
    stored.altered > 0 && member.database == Condition::Whole
}

fn mismatches(records: RecordOverlap) -> usize {
    records.own + records.altered + records.moved + records.later
}

/// Whether the kept data accounts for each write in the member's log.
fn is_log_known(member: &Facts, overlap: &Overlap, sign: Option<Sign>) -> bool {
    let Overlap { log, replayed, .. } = overlap;
    let is_log_in_records = member.is_replay_exact
        && overlap.has_last_replayed
        && mismatches(*replayed) == 0
        && (sign.is_none() || replayed.absent == 0);
    log.last_shared >= member.last_write_index
        || is_log_in_records && (log.last_shared == 0 || log.uncommitted_writes == 0)
}

/// Names the part of the member's files that nothing in the kept data accounts for.
fn find_gap(member: &Facts, overlap: &Overlap, sign: Option<Sign>) -> Option<&'static str> {
    let Overlap {
        kept,
        log,
        stored,
        replayed,
        ..
    } = overlap;
    let is_log_shared = log.last_shared >= member.last_write_index.max(1);
    let is_vouched_for = is_log_shared
        && member.is_database_from_log
        && !member.is_database_ahead_of_log()
        && (sign.is_none() || member.beginning == Beginning::Empty && stored.absent == 0);
    let has_same_auth = member.auth.is_none() || member.auth == kept.auth;
    let is_empty = member.stored_records == 0 && member.revision <= model::EMPTY_REVISION;
    // After a restore or a forced start, a key that the kept data lacks has not necessarily been deleted.
    let are_records_shared =
        stored.has_newest && !overlap.may_hide_deletion && (sign.is_none() || stored.absent == 0);
    let is_database_known = is_vouched_for
        || member.database != Condition::Damaged
            && (has_same_auth || member.auth_revision <= 1)
            && (is_empty || are_records_shared);
    Some(if stored.altered > 0 {
        ALTERED
    } else if stored.moved > 0 {
        "it has some writes at other revisions"
    } else if member.has_unread_end {
        "the end of its write-ahead log is damaged"
    } else if member.has_received_database {
        "its newer .snap.db file was not read"
    } else if is_database_known && is_log_known(member, overlap, sign) {
        return None;
    } else if kept.database == Condition::Absent && kept.log == Condition::Absent {
        "no other member's files were read"
    } else if log.last_shared > 0 && log.uncommitted_writes > 0 {
        "its log ends with writes that it did not know to be committed"
    } else if member.database == Condition::Damaged {
        "part of its database cannot be read"
    } else if !has_same_auth && member.auth_revision > 1 {
        "its users or roles differ"
    } else if mismatches(*replayed) > 0 {
        "its log has requests that were not found in the kept data"
    } else {
        "the kept data has no record of some of its changes, as after a compaction"
    })
}

/// The index of an entry that shows the member in one cluster with the kept data's members, or 0. A restore or a
/// forced start before it is part of their common history.
fn joined_at(member: &Facts, kept: &Facts) -> u64 {
    let own = member.log_identity.map(|own| own.member_id);
    let is_join = |change: &&MemberChange| {
        change.position.term > BOOTSTRAP_TERM && !change.peer_urls.is_empty()
    };
    let join = if kept.log == Condition::Absent {
        // The caller checks that these peers are still listed. Founders cannot commit an entry without a second one.
        let mut peers = member
            .member_changes
            .iter()
            .filter(|change| Some(change.member_id) != own);
        let founders = member
            .member_changes
            .iter()
            .filter(|change| change.position.term == BOOTSTRAP_TERM)
            .count();
        peers.rfind(|change| {
            is_join(change)
                || change.position.term == BOOTSTRAP_TERM && member.commit_index > founders as u64
        })
    } else {
        kept.member_changes
            .iter()
            .filter(is_join)
            .find(|change| Some(change.member_id) == own)
    };
    join.map_or(0, |change| change.position.index)
}

/// Whether the kept database has removed the member, and all but one of its peers. A forced start does that, and
/// the database records it even after the logs were purged.
fn is_left_out(member: &Facts, kept: &Facts) -> bool {
    let Some(own) = member.log_identity.map(|it| format!("{:x}", it.member_id)) else {
        return false;
    };
    let is_listed = |id: &str| kept.identity.members.iter().any(|it| it.id == id);
    let peers = member.identity.members.iter();
    kept.identity.removed_members.contains(&own)
        && !is_listed(&own)
        && peers.filter(|peer| is_listed(&peer.id)).count() < 2
}

fn find_sign(
    member: &Facts,
    overlap: &Overlap,
    log_covers_database: bool,
    circumstances: Circumstances,
) -> Option<Sign> {
    let (kept, log) = (&overlap.kept, overlap.log);
    let ids = member.log_identity.zip(kept.log_identity);
    let beginnings = [member.beginning, kept.beginning];
    let common = log.last_shared.max(joined_at(member, kept));
    let is_restored = beginnings.contains(&Beginning::Restored)
        && (common == 0 || beginnings.contains(&Beginning::Empty));
    let is_raised = member.stored_records > 0
        && member.revision.abs_diff(kept.revision) > model::REVISION_BUMP.unsigned_abs() / 2
        && log.last_shared == 0;
    let is_ahead = log.has_conflict
        || log.has_later_commit
        || overlap.log_contradicts_database
        || member.is_database_ahead_of_log() && member.log == Condition::Whole
        // One of the databases has not followed the log, and even a shared log does not show which.
        || overlap.stored.moved > 0
        || !log_covers_database && mismatches(overlap.replayed) > 0
        // Whoever elected a leader without these entries must have lost them.
        || circumstances.two_are_a_quorum && log.replicated_writes > 0;
    let signs = [
        (
            member.forced_at().max(kept.forced_at()) > Some(common),
            Sign::Forced,
        ),
        (is_restored || is_raised, Sign::Restored),
        (
            ids.is_some_and(|(a, b)| a.cluster_id != b.cluster_id),
            Sign::OtherCluster,
        ),
        (is_ahead, Sign::OlderCopy),
        (
            !circumstances.is_list_checked && common == 0 && is_left_out(member, kept),
            Sign::Unlisted,
        ),
    ];
    signs
        .into_iter()
        .find_map(|(applies, sign)| applies.then_some(sign))
        .or(circumstances.sign)
}
