// SPDX-License-Identifier: Apache-2.0

//! Finds the users, roles and authentication setting for the base, which is the state on which the
//! WAL is replayed. Also checks that the result ends with the cluster's latest such data, so that a
//! salvage does not silently turn authentication off.
//!
//! A file holds one copy of that data for each bucket list, which is a version of bbolt's root bucket. A
//! list's `trust` is the evidence that etcd wrote it, in rising order: it only names a WAL's member
//! (`Unlinked`), it points to a real tree of keys (`HasVerifiedTree`), or the older or newer meta page points
//! to it (`PreviousMeta`, `CurrentMeta`). The *small buckets* are all except `key`.
//!
//! A *revision* here is etcd's counter of authentication changes, which a user's request also carries in its
//! header. An *anchor* is a WAL entry whose write was found in a database. A database is *comparable* if no
//! restore separates it from the WALs. The *authoritative* databases, which can decide the result, are the
//! comparable ones, or all databases if no comparable one has records.

use std::cmp::Reverse;
use std::ops::{Range, RangeInclusive};
use std::path::PathBuf;

use crate::anchors::Anchor;
use crate::buckets::{BucketList, SmallBuckets, Trust};
use crate::database::Database;
use crate::error::SalvageError;
use crate::input::Inputs;
use crate::log::{Entry, Log};
use crate::omissions::highest_index;
use crate::request::Request;

/// Authentication needs a root user, and adding that user raises the revision above this value.
const REVISION_WITHOUT_USERS: u64 = 1;

/// What is known about the authentication data of a base.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum AuthState {
    /// The data is the cluster's as of this raft index.
    AtIndex(u64),
    /// The data was the cluster's at an unknown time.
    Outdated,
    #[default]
    Lost,
}

/// Versions of authentication data sort by age, because every change but `auth enable` raises the revision.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct AuthVersion {
    revision: u64,
    is_enabled: bool,
}

fn auth_version(buckets: &SmallBuckets) -> AuthVersion {
    AuthVersion {
        revision: buckets.auth_revision().max(REVISION_WITHOUT_USERS),
        is_enabled: buckets.is_auth_enabled(),
    }
}

fn is_same_version(a: &AuthCopy<'_>, b: &AuthCopy<'_>) -> bool {
    auth_version(&a.buckets) == auth_version(&b.buckets)
}

struct AuthCopy<'a> {
    list: &'a BucketList,
    buckets: SmallBuckets,
    database: &'a Database,
}

impl AuthCopy<'_> {
    /// Compares two copies. Ignores password hashes across files, because each 3.4 member makes its own.
    fn agrees_with(&self, other: &Self) -> bool {
        let [ours, theirs] = [self, other].map(|copy| copy.buckets.get("authUsers"));
        let has_same_users = match std::ptr::eq(self.database, other.database) {
            true => ours == theirs,
            false => ours.keys().eq(theirs.keys()),
        };
        has_same_users
            && is_same_version(self, other)
            && self.buckets.get("authRoles") == other.buckets.get("authRoles")
    }
}

fn auth_copies(database: &Database) -> impl Iterator<Item = AuthCopy<'_>> {
    let all = database.bucket_lists.iter().map(|list| AuthCopy {
        list,
        database,
        buckets: list.small_buckets(&database.bolt),
    });
    all.filter(|copy| copy.buckets.has_auth_data())
}

/// Chooses among copies that should be equal, given with the most trusted first. The winner is:
/// - The first copy, if several copies have the top trust and all of those agree.
/// - The first copy, if it agrees with every rival: a copy with the top trust, or of the same version.
/// - Otherwise, a copy that a meta page points to and that most copies agree with. A majority alone proves
///   nothing, because a client's value can imitate any number of bucket lists.
fn agreed_buckets(copies: &[&AuthCopy<'_>]) -> Option<SmallBuckets> {
    let first = copies.first()?;
    // `min` makes the copies of both meta pages equally trusted.
    let top_trust = first.list.trust.min(Trust::PreviousMeta);
    let trusted = copies.iter().filter(|copy| copy.list.trust >= top_trust);
    // Copies of one version differ only by damage, which can also hit the most trusted one.
    let mut rivals = copies
        .iter()
        .filter(|copy| copy.list.trust >= top_trust || is_same_version(copy, first));
    let several_trusted_agree =
        trusted.clone().count() > 1 && trusted.clone().all(|copy| copy.agrees_with(first));
    if several_trusted_agree || rivals.all(|copy| copy.agrees_with(first)) {
        return Some(first.buckets.clone());
    }
    let votes = |copy| copies.iter().filter(|it| it.agrees_with(copy)).count();
    // `rev` makes the most trusted copy win a tie.
    let winner = trusted.rev().max_by_key(|copy| votes(copy))?;
    let has_majority = 2 * votes(winner) > copies.len();
    (has_majority && top_trust == Trust::PreviousMeta).then(|| winner.buckets.clone())
}

/// Returns the entry positions between the authentication changes on either side of position `applied`.
pub(crate) fn unchanged_auth_range(entries: &[Entry], applied: usize) -> Range<usize> {
    let keeps_auth = |entry: &&Entry| !entry.request.changes_auth();
    let (before, after) = entries.split_at(applied);
    applied - before.iter().rev().take_while(keeps_auth).count()
        ..applied + after.iter().take_while(keeps_auth).count()
}

/// A copy that can supply the authentication data of a base.
struct Candidate<'a> {
    copy: AuthCopy<'a>,
    /// The number of WAL entries that count as applied to the base if this copy is used.
    applied: usize,
    /// The positions in `Log::entries` at which the cluster had this data. `None` unless the copy is *dated*,
    /// which means that its consistent index reliably places it in the WAL.
    dated_range: Option<Range<usize>>,
}

/// Accepts `copy` if it is credible, and no WAL entry between the copy and the base changes the data.
/// `applied_range` limits how many WAL entries may count as applied to the base.
fn check_against_log<'a>(
    copy: AuthCopy<'a>,
    log: &Log,
    anchors: &[Anchor],
    applied_range: &RangeInclusive<usize>,
) -> Option<Candidate<'a>> {
    let (consistent_index, trust) = (copy.list.consistent_index, copy.list.trust);
    let entries_in_copy = log.count_until(consistent_index.min(log.last_index()))?;
    let unchanged = unchanged_auth_range(&log.entries, entries_in_copy);
    let applied = entries_in_copy.clamp(*applied_range.start(), *applied_range.end());
    // An anchored write took effect, so its header shows the authentication revision of that time.
    let anchor = anchors.iter().rfind(|a| unchanged.contains(&a.entry));
    // etcd 3.4 can commit an authentication change without updating the consistent index, so a copy can be
    // newer than its index. The index is reliable only if no change follows it, or if an anchor comes before
    // the next change.
    let no_change_follows = unchanged.end == log.entries.len();
    let anchor_follows = anchor.is_some_and(|anchor| anchor.entry >= entries_in_copy);
    let is_dated = consistent_index <= log.last_index() && (no_change_follows || anchor_follows);
    let (is_enabled, revision) = (copy.buckets.is_auth_enabled(), copy.buckets.auth_revision());
    // Whether the revision in the anchor's request header matches the copy. `None` without an anchor.
    let is_confirmed = anchor.map(|anchor| match log.entries[anchor.entry].auth_revision {
        ..=REVISION_WITHOUT_USERS => !is_enabled,
        // A client's value can imitate an `Unlinked` copy, so that copy cannot prove authentication off here.
        sent => sent == revision && (is_enabled || trust > Trust::Unlinked),
    });
    // The weaker the trust in a copy, the more support it needs from the WAL.
    let is_credible = match trust {
        Trust::Unlinked => is_confirmed == Some(true),
        Trust::HasVerifiedTree => is_confirmed != Some(false) || !is_dated,
        Trust::PreviousMeta | Trust::CurrentMeta => true,
    };
    let holds_at_base = (unchanged.start..=unchanged.end).contains(&applied);
    (is_credible && holds_at_base).then_some(Candidate {
        copy,
        applied,
        dated_range: is_dated.then_some(unchanged),
    })
}

/// Finds the small buckets for a base. Also returns how many WAL entries the base must contain to match their
/// authentication data. That number lies within `applied_range`.
pub(crate) fn buckets_at(
    inputs: &Inputs,
    log: &Log,
    anchors: &[Anchor],
    applied_range: RangeInclusive<usize>,
) -> Option<(usize, SmallBuckets)> {
    let all = inputs.comparable_databases().flat_map(auth_copies);
    let (copies_before_log, later_copies): (Vec<_>, Vec<_>) =
        all.partition(|copy| copy.list.consistent_index < log.index_before_first);
    let check = |copy| check_against_log(copy, log, anchors, &applied_range);
    let mut ranked: Vec<Candidate<'_>> = later_copies.into_iter().filter_map(check).collect();
    // An index beyond the WAL ranks last, because its copy may be from before a restore.
    ranked.sort_by_cached_key(|Candidate { copy, .. }| {
        let index = copy.list.consistent_index;
        let version = (copy.buckets.auth_revision(), copy.buckets.is_auth_enabled());
        Reverse((index <= log.last_index(), copy.list.trust, index, version))
    });
    // Compare the best copy with those of the same period or, if it cannot be dated, of the same version.
    let best = ranked.first()?;
    let must_agree = ranked.iter().filter(|other| match best.dated_range {
        Some(_) => other.dated_range == best.dated_range,
        None => is_same_version(&best.copy, &other.copy),
    });
    // Damage can make `log` begin after all other copies. Those of the same version must still agree.
    let earlier = copies_before_log
        .iter()
        .filter(|other| other.list.trust > Trust::Unlinked && is_same_version(&best.copy, other));
    let copies: Vec<_> = must_agree.map(|other| &other.copy).chain(earlier).collect();
    Some((best.applied, agreed_buckets(&copies)?))
}

/// Returns the consistent index and small buckets of the most trusted, then newest, copy in `database`.
/// Returns `None` if all copies are `Unlinked`, or if [`agreed_buckets`] finds no winner.
pub(crate) fn newest_buckets(inputs: &Inputs, database: &Database) -> Option<(u64, SmallBuckets)> {
    let mut own_copies: Vec<_> = auth_copies(database)
        .filter(|c| c.list.trust > Trust::Unlinked)
        .collect();
    own_copies.sort_by_key(|AuthCopy { list, buckets, .. }| {
        Reverse((list.trust, list.consistent_index, auth_version(buckets)))
    });
    let best = own_copies.first()?;
    let others: Vec<_> = inputs
        .authoritative_databases()
        .filter(|db| !std::ptr::eq(*db, database))
        .flat_map(auth_copies)
        .filter(|other| is_same_version(best, other))
        .collect();
    let versions = own_copies.iter().map(|copy| auth_version(&copy.buckets));
    let is_newest_in_file = versions.max() == Some(auth_version(&best.buckets));
    let matches_current_copy = || {
        let mut all_copies = inputs.databases.iter().flat_map(auth_copies);
        all_copies.any(|other| other.list.trust == Trust::CurrentMeta && other.agrees_with(best))
    };
    let has_meta_page = best.list.trust >= Trust::PreviousMeta;
    let is_confirmed = has_meta_page || (is_newest_in_file && matches_current_copy());
    // If `best` is unconfirmed, any version in its file may be the real one, so all of them are compared.
    let must_agree = own_copies
        .iter()
        .filter(|other| !is_confirmed || is_same_version(best, other));
    let copies: Vec<_> = must_agree.chain(&others).collect();
    Some((best.list.consistent_index, agreed_buckets(&copies)?))
}

/// What the files require of the authentication data at the end of a salvage.
#[derive(Default)]
pub(crate) struct AuthRequirements {
    /// The buckets of a database that is ahead of the result. They replace the result's authentication data.
    pub newer_buckets: Option<SmallBuckets>,
    /// Whether the data is lost, or a WAL shows a change that the result lacks.
    is_lost: bool,
    /// Whether the data may have changed in entries that no file holds.
    is_uncertain: bool,
    /// Whether the WAL shows that authentication was on at its end.
    is_enabled_in_log: bool,
    /// The highest revision at which a database has authentication on.
    enabled_revision: Option<u64>,
    /// The revision with which the last request of a user was sent.
    last_request_revision: u64,
    /// The highest version among each database's most trusted copies, and the path of its database.
    newest_version: Option<(AuthVersion, PathBuf)>,
    /// Whether the user passed `--auth-was-off`.
    user_says_off: bool,
}

impl AuthRequirements {
    /// Derives the requirements for a result whose data is in `state`. Authentication was off at the raft
    /// index `off_at`, so earlier signs that it was on are ignored. `was_off` is the user's `--auth-was-off`.
    pub fn from_inputs(inputs: &Inputs, mut state: AuthState, off_at: u64, was_off: bool) -> Self {
        let mut newer_buckets = None;
        if let Some((stored_index, buckets)) = last_committed_buckets(inputs)
            && let AuthState::AtIndex(index) = state
            && stored_index > index
        {
            state = AuthState::AtIndex(stored_index);
            newer_buckets = Some(buckets);
        }
        let known_index = match state {
            AuthState::AtIndex(index) => index,
            AuthState::Outdated | AuthState::Lost => 0,
        };
        // Find the index up to which the WALs continue without a gap.
        let (mut readable_until, mut logs) = (known_index, Vec::from_iter(&inputs.logs));
        logs.sort_by_key(|log| log.index_before_first);
        for log in logs {
            if log.index_before_first <= readable_until {
                readable_until = readable_until.max(log.last_index());
            }
        }
        // The first WAL is the most advanced. Other WALs' entries beyond its end were discarded.
        let best_log_end = inputs.logs.first().map_or(0, Log::last_index);
        let logs = inputs.logs.iter();
        let mut unapplied = logs.flat_map(|log| log.entries_after(known_index));
        let is_lost = state == AuthState::Lost
            || (known_index < best_log_end && unapplied.any(|entry| entry.request.changes_auth()));
        let is_uncertain = state == AuthState::Outdated || readable_until < highest_index(inputs);
        let best_log = inputs.logs.iter().take(1);
        let mut newest_first = best_log.flat_map(|log| log.entries_after(off_at).iter().rev());
        let mut sent_revisions = newest_first.clone().map(|entry| entry.auth_revision);
        let logged_setting = newest_first.find_map(|entry| match entry.request {
            // A login proves that authentication was on, unless the result is newer than the WAL.
            Request::Login if known_index <= best_log_end => Some(true),
            // `auth enable` can fail, so that request counts only if the data is lost.
            Request::Auth { enables, .. } => enables.filter(|enables| !enables || is_lost),
            _ => None,
        });
        // The highest revision at which a database has authentication on, from `off_at` onwards.
        let copies = inputs.authoritative_databases().flat_map(|db| {
            db.bucket_lists
                .iter()
                .filter(|list| list.trust > Trust::Unlinked && list.consistent_index >= off_at)
                .map(|list| list.small_buckets(&db.bolt))
        });
        let enabled = copies.filter(SmallBuckets::is_auth_enabled);
        Self {
            newest_version: newest_version(inputs),
            newer_buckets,
            is_lost,
            is_uncertain,
            is_enabled_in_log: logged_setting == Some(true),
            enabled_revision: enabled.map(|buckets| buckets.auth_revision()).max(),
            last_request_revision: sent_revisions.find(|revision| *revision > 0).unwrap_or(0),
            user_says_off: was_off,
        }
    }

    /// Fails if the result's authentication data is lost or outdated, or would turn authentication
    /// off without proof. `result` is `None` if the replay has yet to change the data.
    pub fn check(&self, result: Option<&SmallBuckets>) -> Result<(), SalvageError> {
        let result = self.newer_buckets.as_ref().or(result);
        if result.is_none() && !self.is_lost {
            // The pending replay is checked when it ends.
            return Ok(());
        }
        // Refuse to discard newer data, unless both that data and the user say that authentication was off.
        if let Some((newest_version, path)) = &self.newest_version
            && result.is_some_and(|result| auth_version(result) < *newest_version)
            && !self.is_lost
            && (newest_version.is_enabled || !self.user_says_off)
        {
            return Err(SalvageError::NewerAuthData { path: path.clone() });
        }
        let is_enabled = result.is_some_and(SmallBuckets::is_auth_enabled);
        let revision = result.map_or(0, SmallBuckets::auth_revision);
        // `auth disable` raises the revision, but `auth enable` does not. So if two copies have the same
        // revision, the one with authentication on is newer.
        let was_on = self.is_enabled_in_log || self.enabled_revision >= Some(revision);
        let has_newer_request = self.last_request_revision > revision.max(REVISION_WITHOUT_USERS);
        let is_current = !self.is_lost && !has_newer_request;
        let is_known_off = self.user_says_off || (is_current && !self.is_uncertain);
        if is_enabled && !is_current {
            return Err(SalvageError::AuthUnreadable { was_on: true });
        }
        if !is_enabled && (was_on || !is_known_off) {
            return Err(SalvageError::AuthUnreadable { was_on });
        }
        Ok(())
    }
}

/// The highest consistent index among the databases with an intact meta page, and its small buckets.
/// Returns `None` without a WAL, because only a WAL shows that no restore has reset a database's index.
fn last_committed_buckets(inputs: &Inputs) -> Option<(u64, SmallBuckets)> {
    if inputs.logs.is_empty() {
        return None;
    }
    let databases = inputs.comparable_databases();
    let databases = databases.filter(|db| db.bolt.meta.is_some());
    let stored = databases.filter_map(|db| {
        newest_buckets(inputs, db).filter(|_| db.bucket_lists[0].trust >= Trust::PreviousMeta)
    });
    stored.max_by_key(|(index, _)| *index)
}

/// Returns the highest version among each database's most trusted copies, and that database's path.
fn newest_version(inputs: &Inputs) -> Option<(AuthVersion, PathBuf)> {
    // Skip a backup with older keys: a restore since then may have undone its authentication changes.
    let recent = inputs.databases.iter().filter(|db| {
        db.has_comparable_indexes || db.verified.highest_revision >= inputs.verified_revision()
    });
    let versions = recent.filter_map(|db| {
        // With `max`, no copy matches in a database that has only `Unlinked` ones.
        let trust = db.bucket_lists.first()?.trust.max(Trust::HasVerifiedTree);
        let trusted = auth_copies(db).filter(|copy| copy.list.trust == trust);
        let version = trusted.map(|copy| auth_version(&copy.buckets)).max()?;
        Some((version, db.path.clone()))
    });
    versions.max()
}

/// Returns the index of the last write that took effect without a user, or 0 if there is none. Such a write
/// shows that authentication was off.
pub(crate) fn last_anonymous_write(log: &Log, anchors: &[Anchor]) -> u64 {
    let is_anonymous = |a: &&Anchor| log.entries[a.entry].auth_revision <= REVISION_WITHOUT_USERS;
    let last = anchors.iter().rfind(is_anonymous);
    last.map_or(0, |anchor| log.index_before_first + anchor.entry as u64 + 1)
}
