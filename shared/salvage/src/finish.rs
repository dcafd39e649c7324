// SPDX-License-Identifier: Apache-2.0

//! Verifies a replay against the records that were found, and writes the result.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::io;
use std::path::Path;

use etcd_files::format::{KeyValue, Revision};
use etcd_files::{Part, Progress, Source as _};

use crate::Watch;
use crate::bolt::{Bolt, BoltWriter, BucketWriter, Pairs};
use crate::buckets::{
    AUTH_BUCKETS, BucketList, CLUSTER_VERSION, CONSISTENT_INDEX, SmallBuckets, Trust,
};
use crate::error::SalvageError;
use crate::keys::KeyId;
use crate::review::Doubt;
use crate::salvage::Salvage;
use crate::snapshot::{mark_compacted, put_bump, write_snapshot};
use crate::stage::is_replayed;
use crate::summary::{Case, Omission, Summary};
use crate::version::MinorVersion;

const POSSIBLY_DENIED: &str = "holds a transaction of a user other than root that the replay may have denied, \
    because patch releases of etcd check permissions differently. Name the cluster's exact release with \
    `--etcd-binary FILE`. If this replay already used it, the transaction had its original outcome";

/// The key that the replay wrote at each revision, or `None` for a key that no input has.
type ReplayedRecords = BTreeMap<Revision, Option<KeyId>>;

impl Salvage {
    /// Writes the result as a snapshot. `replayed` is the database or a snapshot of the etcd that ran
    /// on the staged directory. With `bump`, the revision is raised by that much above the highest
    /// one found, and marked as compacted.
    ///
    /// # Errors
    /// The replay is unfinished, it ends with the wrong authentication data, or the snapshot cannot be written.
    pub fn finish(
        &mut self,
        replayed: Option<&Path>,
        snapshot: &Path,
        bump: Option<i64>,
        watch: Watch<'_>,
    ) -> Result<Summary, SalvageError> {
        if self.needs_replay() && !replayed.is_some_and(is_replayed) {
            let path = replayed.unwrap_or(snapshot).to_owned();
            return Err(SalvageError::NotReplayed { path });
        }
        let open = |path| Bolt::open(path).map_err(SalvageError::reading(path));
        let replayed = replayed.map(open).transpose()?;
        let auth = replayed.as_ref().map_or_else(
            || Some(self.plan.buckets.clone()),
            |bolt| {
                let list = BucketList::read(bolt, bolt.meta?.root.root, Trust::Current)?;
                Some(list.small_buckets(bolt)).filter(SmallBuckets::has_auth_data)
            },
        );
        let auth = auth.ok_or_else(|| SalvageError::NotReplayed {
            path: snapshot.to_owned(),
        })?;
        let requirements = self.auth_requirements();
        requirements.check(Some(&auth))?;
        let auth = requirements.later.unwrap_or(auth);
        let (mut written, mut denied) = (ReplayedRecords::new(), BTreeSet::new());
        write_snapshot(snapshot, |writer| {
            let mut bumped = None;
            writer.bucket(b"key", |records| {
                match &replayed {
                    Some(bolt) => {
                        written = self.copy_records(bolt, records, watch)?;
                        denied = self.possibly_denied(bolt)?;
                    }
                    None => self.write_records(records, watch)?,
                }
                let highest = self.highest_revision().max(self.last_revision(&written));
                bumped = bump.map(|bump| highest + bump);
                bumped.map_or(Ok(()), |revision| put_bump(records, revision))
            })?;
            for name in AUTH_BUCKETS {
                writer.small_bucket(name.as_bytes(), &auth.get(name))?;
            }
            self.write_small_buckets(writer, replayed.as_ref(), bumped)
        })?;
        let doubts = denied.iter().map(|key| (*key, Doubt::PossiblyDenied));
        self.plan.keys.doubts.extend(doubts);
        let mut summary = self.verify(&written);
        if let Some((log, _)) = self.replayed().filter(|_| !denied.is_empty()) {
            summary.case = Case::Incomplete;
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
        bolt: &Bolt,
        copy: &mut BucketWriter<'_, '_>,
        watch: Watch<'_>,
    ) -> io::Result<ReplayedRecords> {
        watch(Progress::Begins {
            part: Part::Writing,
            bytes: bolt.source.len(),
        });
        let mut written = ReplayedRecords::new();
        bolt.visit(&bucket_of(bolt, "key")?, &mut |key, value| {
            if let Some(revision) = Revision::parse(key)
                .filter(|record_revision| record_revision.main > self.plan.revision)
            {
                let record = KeyValue::parse(value, value.len() as u64);
                written.insert(
                    revision,
                    record.and_then(|kv| self.inputs.keys.find(kv.key)),
                );
            }
            watch(Progress::Bytes(value.len() as u64));
            // An empty record only gave the replay its revision.
            match value.is_empty() {
                true => Ok(()),
                false => copy.put(key, value),
            }
        })?;
        Ok(written)
    }

    /// Writes the metadata, with the cluster's members and versions instead of the replay's. Drops the
    /// alarms, which name members that a restore replaces and would only block its writes.
    fn write_small_buckets(
        &self,
        writer: &mut BoltWriter<'_>,
        replayed: Option<&Bolt>,
        bumped: Option<i64>,
    ) -> io::Result<()> {
        let original = |name: &str| self.plan.buckets.get(name);
        let leases = match replayed {
            Some(bolt) => bolt.pairs(&bucket_of(bolt, "lease")?)?,
            None => self.lease_bucket(),
        };
        writer.small_bucket(b"lease", &leases)?;
        for name in ["members", "members_removed"] {
            writer.small_bucket(name.as_bytes(), &original(name))?;
        }
        writer.small_bucket(b"alarm", &Pairs::new())?;
        let (mut cluster, mut meta) = (original("cluster"), original("meta"));
        self.add_versions(&mut cluster, &mut meta);
        writer.small_bucket(b"cluster", &cluster)?;
        meta.extend(self.compaction_marks());
        let index = self.last_index().to_be_bytes();
        meta.insert(CONSISTENT_INDEX.to_vec(), index.to_vec());
        if let Some(revision) = bumped {
            mark_compacted(&mut meta, revision);
        }
        writer.small_bucket(b"meta", &meta)
    }

    /// Adds the fields by which etcd recognizes its format. A base from the log alone lacks them.
    fn add_versions(&self, cluster: &mut Pairs, meta: &mut Pairs) {
        let Some(version) = self.cluster_version() else {
            return;
        };
        let text = format!("{version}.0").into_bytes();
        cluster
            .entry(CLUSTER_VERSION.to_vec())
            .or_insert(text.clone());
        if !meta.is_empty() {
            return;
        }
        if version >= MinorVersion(3, 5) {
            let term = self.inputs.logs.first().map_or(1, |log| log.rank().0);
            meta.insert(b"term".to_vec(), term.to_be_bytes().to_vec());
            let voters = format!(
                r#"{{"voters":{:?},"auto_leave":false}}"#,
                self.inputs.owners
            );
            meta.insert(b"confState".to_vec(), voters.into_bytes());
        }
        if version >= MinorVersion(3, 6) {
            meta.insert(b"storageVersion".to_vec(), text);
        }
    }

    /// Checks that each confirmed record names the same key as the replay, and returns the summary.
    fn verify(&mut self, written: &ReplayedRecords) -> Summary {
        let revision = self.last_revision(written);
        let expected_records = self
            .plan
            .later_records
            .iter()
            .filter(|(record_revision, _)| record_revision.main <= revision);
        let differing: Vec<_> = expected_records
            .clone()
            .filter(|(record_revision, key)| written.get(record_revision) != Some(&Some(*key)))
            .collect();
        let doubts = differing
            .iter()
            .map(|(_, key)| (*key, Doubt::DiffersFromReplay));
        self.plan.keys.doubts.extend(doubts);

        let mut tally = self.tally();
        let in_base: HashSet<_> = self
            .plan
            .keys
            .records
            .iter()
            .map(|record| record.key)
            .collect();
        let changes = written.iter();
        let exists: HashMap<_, _> = (changes
            .filter_map(|(record_revision, key)| Some(((*key)?, !record_revision.is_tombstone))))
        .collect();
        for (key, exists) in exists {
            let change = i64::from(exists) - i64::from(in_base.contains(&key));
            tally.add(self.inputs.keys.name(key), change);
        }
        let expected = self.summary();
        // A replay that went wrong can end at another revision than the cluster did.
        let reached = match differing.is_empty() && expected.case == Case::Complete {
            true => revision,
            false => self.plan.revision + expected.replayed_writes as i64,
        };
        Summary {
            case: match differing.is_empty() {
                true => expected.case,
                false => Case::Incomplete,
            },
            is_final: true,
            revision,
            missing_revisions: (self.highest_revision() - reached).max(0).unsigned_abs(),
            omissions: self.omissions(reached).1,
            verified_records: (expected_records.count() - differing.len()) as u64,
            differing_records: differing.len() as u64,
            resources: tally.into_resources(),
            ..expected
        }
    }
}

pub(crate) fn bucket_of(bolt: &Bolt, name: &str) -> io::Result<Vec<u8>> {
    let bucket = bolt.buckets()?.remove(name.as_bytes());
    bucket.ok_or_else(|| io::Error::other(format!("the replay left no bucket \"{name}\"")))
}
