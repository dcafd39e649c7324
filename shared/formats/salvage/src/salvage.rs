// SPDX-License-Identifier: Apache-2.0

//! Reads the inputs of a salvage, plans it, and describes the expected result. A plan consists of a
//! base, which is the keys at one revision, and the WAL entries that etcd replays on that base.

use std::path::PathBuf;

use crate::ProgressCallback;
use crate::auth::{AuthRequirements, AuthState};
use crate::error::SalvageError;
use crate::input::Inputs;
use crate::log::{Entry, Log};
use crate::plan::{Plan, Planner};
use crate::request::Request;
use crate::review::ReviewReason;
use crate::summary::{ResourceKeyCounts, SalvageCompleteness, Summary};
use crate::version::MinorVersion;

/// The first release with all of [`REPLAY_FLAGS`](crate::REPLAY_FLAGS). Requests for keys and leases
/// have had the same fields since then.
const OLDEST_ETCD: MinorVersion = MinorVersion(3, 4);
const NEWEST_KNOWN: MinorVersion = MinorVersion(3, 7);
/// The first release that logs a password as its hash.
pub const FIRST_VERSION_WITH_PASSWORD_HASHES: MinorVersion = MinorVersion(3, 5);
const FIRST_VERSION_WITHOUT_V2_API: MinorVersion = MinorVersion(3, 6);

/// Whether an etcd is available to replay the WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replay {
    Possible,
    Impossible,
}

#[derive(Clone, Copy, Debug)]
pub struct Options {
    pub replay: Replay,
    /// The user's statement that authentication was off. Ignored if the files show that it was on.
    pub auth_was_off: bool,
}

/// What was found in a set of files, and the plan for a new database.
///
/// If [`needs_replay`](Self::needs_replay), call [`stage`](Self::stage), and run etcd on that
/// directory until [`is_replay_finished`](crate::is_replay_finished). Then call [`finish`](Self::finish).
pub struct Salvage {
    pub(crate) inputs: Inputs,
    pub(crate) plan: Plan,
    options: Options,
    gains_from_replay: bool,
}

impl Salvage {
    /// Reads data directories, WAL directories, databases and snapshots of one cluster.
    ///
    /// # Errors
    /// A file cannot be read, the files do not belong together, or no safe base exists.
    pub fn read(
        paths: &[PathBuf],
        options: Options,
        progress: ProgressCallback<'_>,
    ) -> Result<Self, SalvageError> {
        let mut salvage = Self {
            inputs: Inputs::read(paths, progress)?,
            plan: Plan::default(),
            options,
            gains_from_replay: false,
        };
        let planned = salvage.make_plan();
        if let Some(version) = salvage.cluster_version().filter(|it| *it > NEWEST_KNOWN) {
            return Err(SalvageError::UnknownRelease { version });
        }
        if options.replay == Replay::Impossible
            && (planned.is_err() || salvage.summary().loses_v3_data())
        {
            // Plan again as if etcd were available, only to tell the user whether it would help.
            let plan = std::mem::take(&mut salvage.plan);
            salvage.options.replay = Replay::Possible;
            salvage.gains_from_replay = salvage.make_plan().is_ok() && salvage.needs_replay();
            if planned.is_err() && salvage.gains_from_replay {
                return Err(SalvageError::NeedsEtcd {
                    version: salvage.cluster_version(),
                });
            }
            (salvage.plan, salvage.options) = (plan, options);
        }
        planned.map(|()| salvage)
    }

    fn make_plan(&mut self) -> Result<(), SalvageError> {
        self.plan = self.planner().best_plan()?;
        self.check_expected_auth()
    }

    fn planner(&self) -> Planner<'_> {
        Planner {
            inputs: &self.inputs,
            replay: self.options.replay,
        }
    }

    /// Plans again after a replay failed verification. The new base ends at the newest record that matches
    /// a WAL entry. Returns `false` and keeps the old plan if planning fails, or if the new plan would change
    /// nothing, fail the authentication check or need a newer etcd.
    pub fn retry(&mut self) -> bool {
        let mut plan = match self.planner().plan_from_pages(/* is_retry */ true) {
            // Even a base that is no newer is a change if it withdraws the old plan's claim to be complete.
            Ok(plan) if plan.revision > self.plan.revision || self.plan.is_complete => plan,
            _ => return false,
        };
        let previous_oldest_etcd = self.oldest_etcd();
        plan.is_complete = false;
        let previous = std::mem::replace(&mut self.plan, plan);
        let is_safe =
            self.check_expected_auth().is_ok() && self.oldest_etcd() <= previous_oldest_etcd;
        if !is_safe {
            self.plan = previous;
        }
        is_safe
    }

    /// Returns what the input files require of the result's authentication data after the replay.
    pub(crate) fn auth_requirements(&self) -> AuthRequirements {
        // A WAL that continues the base brings the authentication data up to `last_index`.
        let state = match self.plan.auth {
            AuthState::AtIndex(index) if self.plan.log_position.is_some() => {
                AuthState::AtIndex(index.max(self.last_index()))
            }
            state => state,
        };
        AuthRequirements::from_inputs(
            &self.inputs,
            state,
            self.plan.auth_off_index,
            self.options.auth_was_off,
        )
    }

    /// Fails if the plan would leave the authentication data lost, outdated or wrongly disabled.
    fn check_expected_auth(&self) -> Result<(), SalvageError> {
        let keeps_base_auth = !self.replayed_requests().any(Request::changes_auth);
        self.auth_requirements()
            .check(keeps_base_auth.then_some(&self.plan.buckets))
    }

    /// Whether there is no etcd, and a replay would recover more.
    pub fn would_gain_from_replay(&self) -> bool {
        self.gains_from_replay
    }

    pub fn cluster_version(&self) -> Option<MinorVersion> {
        self.inputs
            .cluster_version()
            .max(self.plan.buckets.cluster_version())
    }

    /// The oldest etcd that applies the replayed entries as the cluster did. Releases differ in how
    /// they store passwords and check permissions.
    pub fn oldest_etcd(&self) -> MinorVersion {
        let uses_auth =
            self.is_auth_enabled() || self.replayed_requests().any(Request::changes_auth);
        let mut oldest = OLDEST_ETCD;
        for request in self.replayed_requests() {
            if let Request::Auth {
                has_hashed_password: true,
                ..
            } = request
            {
                oldest = FIRST_VERSION_WITH_PASSWORD_HASHES;
            }
        }
        match self.cluster_version() {
            Some(version) if uses_auth => version.max(oldest),
            _ => oldest,
        }
    }

    pub(crate) fn highest_revision(&self) -> i64 {
        let last_record = self.plan.last_plausible_record;
        let plausible_revision = last_record.map_or(0, |record| record.revision.main);
        let verified = self.inputs.verified_revision();
        verified.max(plausible_revision).max(self.plan.revision)
    }

    pub(crate) fn replayed_requests(&self) -> impl Iterator<Item = &Request> {
        self.entries_to_replay()
            .into_iter()
            .flat_map(|(_, entries)| entries)
            .map(|entry| &entry.request)
    }

    fn continuing_log(&self) -> Option<&Log> {
        let position = self.plan.log_position?;
        (self.options.replay == Replay::Possible).then(|| &self.inputs.logs[position])
    }

    /// Returns the WAL and its entries after the base. `None` if a replay is impossible or useless.
    pub(crate) fn entries_to_replay(&self) -> Option<(&Log, &[Entry])> {
        let log = self.continuing_log()?;
        let entries = &log.entries[log.count_until(self.plan.applied_index)?..];
        let has_effect = entries.iter().any(|entry| entry.request.needs_replay());
        has_effect.then_some((log, entries))
    }

    pub fn needs_replay(&self) -> bool {
        self.entries_to_replay().is_some()
    }

    /// The last WAL entry that the result contains.
    pub fn last_index(&self) -> u64 {
        self.continuing_log()
            .map_or(self.plan.applied_index, Log::last_index)
    }

    /// The member list that goes into the result.
    pub fn members(&self) -> Vec<etcd_files::Member> {
        let members = self.plan.buckets.get("members").into_values();
        (members.filter_map(|json| etcd_files::Member::parse(&json))).collect()
    }

    pub fn is_auth_enabled(&self) -> bool {
        self.plan.buckets.is_auth_enabled()
    }

    /// The expected result. Its revision and its keys are those of the base.
    pub fn summary(&self) -> Summary {
        let writes = self.replayed_requests().filter(|r| r.changes_keys());
        let replayed_writes = writes.count() as u64;
        let max_result_revision = self.plan.revision + replayed_writes as i64;
        let (writes_left_out, omissions) = self.omissions(max_result_revision);
        let missing_revisions = (self.highest_revision() - max_result_revision).max(0);
        let backup = self.plan.assumed_backup;
        let backup = backup.map(|position| &self.inputs.databases[position].path);
        let doubts = self.plan.keys.doubts.values();
        let base_records = self.plan.keys.records.iter();
        let stores = &self.inputs.v2_stores;
        let may_have_v2_api = self.cluster_version() < Some(FIRST_VERSION_WITHOUT_V2_API);
        Summary {
            // An intact tree can link a value with a stale page, of which another copy is the only sign.
            case: match self.plan.is_complete && self.plan.keys.doubts.is_empty() {
                true => SalvageCompleteness::Complete,
                false => SalvageCompleteness::Incomplete,
            },
            is_final: !self.needs_replay(),
            revision: self.plan.revision,
            highest_revision: self.highest_revision(),
            missing_revisions: missing_revisions.unsigned_abs(),
            replayed_writes,
            writes_left_out,
            omissions,
            assumed_backup: backup.map(|path| path.display().to_string()),
            unconfirmed_records: self.plan.keys.withheld.len() as u64,
            verified_records: 0,
            differing_records: 0,
            keys_to_review: self.plan.keys.doubts.len() as u64,
            possibly_deleted_keys: doubts
                .filter(|it| **it == ReviewReason::PossiblyDeleted)
                .count() as u64,
            keys_without_second_copy: Some(base_records.filter(|it| it.is_only_copy).count() as u64),
            unordered_backups: self.unordered_backups(max_result_revision),
            v2_keys: stores.iter().map(|it| it.count).max().unwrap_or(0),
            is_v2_store_unread: may_have_v2_api
                && !stores.is_empty()
                && !stores.iter().any(|it| it.is_whole),
            resources: self.count_base_keys().into_resources(),
        }
    }

    pub(crate) fn count_base_keys(&self) -> ResourceKeyCounts {
        let mut tally = ResourceKeyCounts::default();
        for base_record in &self.plan.keys.records {
            tally.add(self.inputs.keys.name(base_record.key), 1);
        }
        tally
    }
}
