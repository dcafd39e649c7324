// SPDX-License-Identifier: Apache-2.0

//! Verifies a replay against the records in the damaged files, and writes the result. In a replay,
//! etcd applies the write-ahead log to the base, which is the salvaged keys at `plan.revision`.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::io;
use std::path::Path;

use etcd_files::format::{KeyValue, Revision};
use etcd_files::{CheckPhase, Progress, Source as _};

use crate::ProgressCallback;
use crate::bolt::{BoltFile, BoltWriter, BucketRecords, BucketWriter};
use crate::buckets::{
    AUTH_BUCKETS, BucketList, CLUSTER_VERSION, CONSISTENT_INDEX, SmallBuckets, Trust,
};
use crate::error::SalvageError;
use crate::keys::KeyId;
use crate::review::ReviewReason;
use crate::salvage::Salvage;
use crate::snapshot::{mark_compacted, put_revision_bump, write_snapshot};
use crate::stage::is_replay_finished;
use crate::summary::{Omission, SalvageCompleteness, Summary};
use crate::version::MinorVersion;

const POSSIBLY_DENIED: &str = "holds a transaction of a user other than root that the replay may have denied, \
    because patch releases of etcd check permissions differently. Name the cluster's exact release with \
    `--etcd-binary FILE`. If this replay already used it, the transaction had its original outcome";

/// The key that the replay wrote at each revision, or `None` for a key that no input has.
type ReplayedRecords = BTreeMap<Revision, Option<KeyId>>;

impl Salvage {
    /// Writes the result as a snapshot. `replayed` is the database or a snapshot of the etcd that ran
    /// on the output of `stage`. With `bump`, the revision is raised by that much above the highest
    /// one found, and marked as compacted.
    ///
    /// # Errors
    /// The replay is unfinished, it ends with wrong authentication data, or the snapshot cannot be written.
    pub fn finish(
        &mut self,
        replayed: Option<&Path>,
        snapshot: &Path,
        bump: Option<i64>,
        progress: ProgressCallback<'_>,
    ) -> Result<Summary, SalvageError> {
        let not_replayed = || match replayed {
            Some(path) => SalvageError::NotReplayed { path: path.into() },
            None => SalvageError::ReplaySkipped,
        };
        if self.needs_replay() && !replayed.is_some_and(is_replay_finished) {
            return Err(not_replayed());
        }
        let open = |path| BoltFile::open(path).map_err(SalvageError::reading(path));
        let replayed = replayed.map(open).transpose()?;
        let auth_buckets = match &replayed {
            Some(bolt) => current_auth_buckets(bolt),
            None => Some(self.plan.buckets.clone()),
        };
        let auth_buckets = auth_buckets.ok_or_else(not_replayed)?;
        let requirements = self.auth_requirements();
        requirements.check(Some(&auth_buckets))?;
        // A database that is ahead of the result supplies the authentication data instead.
        let auth_buckets = requirements.newer_buckets.unwrap_or(auth_buckets);
        let (mut written, mut unsure_keys) = (ReplayedRecords::new(), BTreeSet::new());
        write_snapshot(snapshot, |writer| {
            let mut bumped_revision = None;
            writer.write_bucket(b"key", |records| {
                match &replayed {
                    Some(bolt) => {
                        written = self.copy_records(bolt, records, progress)?;
                        unsure_keys = self.possibly_denied_keys(bolt)?;
                    }
                    None => self.write_records(records, progress)?,
                }
                let highest = self.highest_revision().max(self.last_revision(&written));
                bumped_revision = bump.map(|bump| highest + bump);
                bumped_revision.map_or(Ok(()), |revision| put_revision_bump(records, revision))
            })?;
            for name in AUTH_BUCKETS {
                writer.write_small_bucket(name.as_bytes(), &auth_buckets.get(name))?;
            }
            self.write_leases_and_metadata(writer, replayed.as_ref(), bumped_revision)
        })?;
        for &key in &unsure_keys {
            let doubts = &mut self.plan.keys.doubts;
            doubts.insert(key, ReviewReason::PossiblyDenied);
        }
        let mut summary = self.verify(&written);
        if let Some((log, _)) = self.entries_to_replay().filter(|_| !unsure_keys.is_empty()) {
            summary.case = SalvageCompleteness::Incomplete;
            summary.omissions.push(Omission {
                file: log.directory.display().to_string(),
                reason: POSSIBLY_DENIED.to_owned(),
            });
        }
        Ok(summary)
    }

    fn last_revision(&self, written: &ReplayedRecords) -> i64 {
        let last = written.last_key_value();
        last.map_or(self.plan.revision, |(revision, _)| revision.main)
    }

    /// Copies the replayed database's records, and returns those that the replay added.
    fn copy_records(
        &self,
        bolt: &BoltFile,
        output: &mut BucketWriter<'_, '_>,
        progress: ProgressCallback<'_>,
    ) -> io::Result<ReplayedRecords> {
        progress(Progress::PhaseStarted {
            phase: CheckPhase::Writing,
            bytes: bolt.source.len(),
        });
        let mut written = ReplayedRecords::new();
        bolt.visit_bucket(&required_bucket(bolt, "key")?, &mut |key, value| {
            if let Some(revision) = Revision::parse(key)
                && revision.main > self.plan.revision
            {
                let record = KeyValue::parse(value, value.len() as u64);
                let key_id = record.and_then(|kv| self.inputs.keys.find(kv.key));
                written.insert(revision, key_id);
            }
            progress(Progress::Bytes(value.len() as u64));
            // `stage` can add an empty record to set etcd's revision. The result does not need it.
            match value.is_empty() {
                true => Ok(()),
                false => output.put(key, value),
            }
        })?;
        Ok(written)
    }

    /// Writes the leases and metadata. The members and versions come from the cluster, not from the replay.
    /// Alarms are dropped: they name members that a restore replaces, and would block the restored cluster's
    /// writes.
    fn write_leases_and_metadata(
        &self,
        writer: &mut BoltWriter<'_>,
        replayed: Option<&BoltFile>,
        bumped_revision: Option<i64>,
    ) -> io::Result<()> {
        let original = |name: &str| self.plan.buckets.get(name);
        let leases = match replayed {
            Some(bolt) => bolt.read_bucket(&required_bucket(bolt, "lease")?)?,
            None => self.lease_bucket(),
        };
        writer.write_small_bucket(b"lease", &leases)?;
        for name in ["members", "members_removed"] {
            writer.write_small_bucket(name.as_bytes(), &original(name))?;
        }
        writer.write_small_bucket(b"alarm", &BucketRecords::new())?;
        let (mut cluster, mut meta) = (original("cluster"), original("meta"));
        self.add_versions(&mut cluster, &mut meta);
        writer.write_small_bucket(b"cluster", &cluster)?;
        meta.extend(self.compaction_marks());
        let index = self.last_index().to_be_bytes();
        meta.insert(CONSISTENT_INDEX.to_vec(), index.to_vec());
        if let Some(revision) = bumped_revision {
            mark_compacted(&mut meta, revision);
        }
        writer.write_small_bucket(b"meta", &meta)
    }

    /// Adds the fields by which etcd recognizes its format. A base from the log alone lacks them.
    fn add_versions(&self, cluster: &mut BucketRecords, meta: &mut BucketRecords) {
        let Some(version) = self.cluster_version() else {
            return;
        };
        let text = format!("{version}.0").into_bytes();
        cluster
            .entry(CLUSTER_VERSION.to_vec())
            .or_insert(text.clone());
        // Only a missing bucket `meta` needs the remaining fields.
        if !meta.is_empty() {
            return;
        }
        if version >= MinorVersion(3, 5) {
            let best_log = self.inputs.logs.first();
            let term = best_log.map_or(1, |log| log.last_term());
            meta.insert(b"term".to_vec(), term.to_be_bytes().to_vec());
            let conf_state = format!(
                r#"{{"voters":{:?},"auto_leave":false}}"#,
                self.inputs.log_member_ids
            );
            meta.insert(b"confState".to_vec(), conf_state.into_bytes());
        }
        if version >= MinorVersion(3, 6) {
            meta.insert(b"storageVersion".to_vec(), text);
        }
    }

    /// Checks that the replay reproduced `plan.later_records`, the real records that the input files hold
    /// after the base. Marks the keys that differ for review, and returns the final summary.
    fn verify(&mut self, written: &ReplayedRecords) -> Summary {
        let revision = self.last_revision(written);
        let later_records = self.plan.later_records.iter();
        let expected_records = later_records.filter(|(at, _)| at.main <= revision);
        let differing: Vec<_> = expected_records
            .clone()
            .filter(|(record_revision, key)| written.get(record_revision) != Some(&Some(*key)))
            .collect();
        for (_, key) in &differing {
            let doubts = &mut self.plan.keys.doubts;
            doubts.insert(*key, ReviewReason::DiffersFromReplay);
        }

        let mut tally = self.count_base_keys();
        let base_records = self.plan.keys.records.iter();
        let in_base: HashSet<_> = base_records.map(|record| record.key).collect();
        // The last change of each key decides whether it exists after the replay.
        let mut exists_by_key: HashMap<KeyId, bool> = HashMap::new();
        for (record_revision, key) in written {
            exists_by_key.extend(key.map(|key| (key, !record_revision.is_tombstone)));
        }
        // The log is the second copy of whatever the replay has written.
        let unchanged = self
            .plan
            .keys
            .records
            .iter()
            .filter(|it| !exists_by_key.contains_key(&it.key));
        let only_copies = unchanged.filter(|it| it.is_only_copy).count() as u64;
        for (key, exists) in exists_by_key {
            let count_change = i64::from(exists) - i64::from(in_base.contains(&key));
            tally.add(self.inputs.keys.name(key), count_change);
        }
        let planned = self.summary();
        let case = match differing.is_empty() {
            true => planned.case,
            false => SalvageCompleteness::Incomplete,
        };
        // A faulty or incomplete replay can end at the wrong revision, so assume one revision for each write.
        let reached = match self.plan.is_complete && differing.is_empty() {
            true => revision,
            false => self.plan.revision + planned.replayed_writes as i64,
        };
        let (_, omissions) = self.omissions(reached);
        Summary {
            case,
            is_final: true,
            revision,
            missing_revisions: (self.highest_revision() - reached).max(0).unsigned_abs(),
            omissions,
            verified_records: (expected_records.count() - differing.len()) as u64,
            differing_records: differing.len() as u64,
            keys_without_second_copy: Some(only_copies),
            resources: tally.into_resources(),
            ..planned
        }
    }
}

fn current_auth_buckets(bolt: &BoltFile) -> Option<SmallBuckets> {
    let list = BucketList::read(bolt, bolt.meta?.root.root, Trust::CurrentMeta)?;
    Some(list.small_buckets(bolt)).filter(SmallBuckets::has_auth_data)
}

pub(crate) fn required_bucket(bolt: &BoltFile, name: &str) -> io::Result<Vec<u8>> {
    let bucket = bolt.buckets()?.remove(name.as_bytes());
    bucket.ok_or_else(|| io::Error::other(format!("the replay left no bucket \"{name}\"")))
}
