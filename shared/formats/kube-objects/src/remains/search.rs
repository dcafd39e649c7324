// SPDX-License-Identifier: Apache-2.0

//! Searches one member's files.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::path::{Path, PathBuf};

use etcd_files::contents::Location;
use etcd_files::deleted::{DeletionLog, End, Life, Version, WriteId};

use super::clock::Clock;
use super::copies::Copies;
use super::sealed::{Renewals, uid_in};
use super::{Reach, Remains, Search, Trace, Value};
use crate::object::Field;
use crate::{
    DEFAULT_PREFIX, Extract, Object, ObjectKey, Pattern, ResourceName, Sealing, Selection,
};

type Failure = Box<dyn Error + Send + Sync>;

/// A wide selection also matches what still exists. Its pages are read again once the deleted keys are known.
const MAX_EARLY_BYTES: usize = 48 << 20;
/// The last versions of an object reach back to before its deletion began. A namespace can take many.
const MAX_VERSIONS: usize = 16;
const MAX_CONTAINER_VERSIONS: usize = 256;
/// How long before or after an object its dependents go, in seconds, or in entries if the log has no times.
const NEAR_SECONDS: i64 = 120;
const NEAR_ENTRIES: i64 = 2000;

struct Candidate {
    key: ObjectKey,
    lives: Vec<Life<WriteId>>,
    is_selected: bool,
}

impl Remains {
    pub fn read(location: &Location, search: &Search) -> Result<Self, Failure> {
        let (database, segments) = location.files()?;
        let (database, mut remains) = (database.as_deref(), Self::default());
        match search {
            Search::Deleted { selection, since } => {
                // Free pages are overwritten first.
                let mut copies =
                    Copies::read(database, MAX_EARLY_BYTES, |key, _| selection.may_match(key));
                let prefix = remains.note_database(&mut copies);
                let (log, clock, renewals) =
                    remains.read_log(database, &segments, &prefix, |key| {
                        ObjectKey::parse(&prefix, key)
                            .is_some_and(|it| !it.resource.is_transient() || selection.matches(&it))
                    })?;
                let (pace, since) = match renewals.is_sealed {
                    true => (&renewals.rough, None),
                    false => (&clock, *since),
                };
                let candidates = candidates(&log, pace, &prefix, &copies, (selection, since));
                remains.add_traces(&segments, &renewals, candidates)?;
                if !renewals.is_sealed {
                    remains.date(&clock);
                }

                let is_whole = copies.bytes <= MAX_EARLY_BYTES;
                let mut unread = BTreeMap::new();
                for trace in &remains.objects {
                    let Some(revision) = trace.missing_revision() else {
                        continue;
                    };
                    remains.copies.insert(
                        trace.etcd_key.clone(),
                        copies.take(&trace.etcd_key, revision),
                    );
                    if !is_whole || !selection.may_match(trace.etcd_key.as_bytes()) {
                        unread.insert(trace.etcd_key.clone(), revision);
                    }
                }
                drop((copies, log));
                if !unread.is_empty() {
                    remains.add_copies(database, &unread)?;
                }
                remains.drop_unrelated(selection);
            }
            Search::Copies(keys) => remains.add_copies(database, keys)?,
            Search::Reach => {
                let (_, clock, _) =
                    remains.read_log(database, &segments, DEFAULT_PREFIX, |_| false)?;
                remains.date(&clock);
            }
        }
        Ok(remains)
    }

    /// Returns the prefix of the keys.
    fn note_database(&mut self, copies: &mut Copies) -> String {
        let failure = copies.failure.take();
        self.limits
            .extend(failure.filter(|it| !self.limits.contains(it)));
        let Some((prefix, value)) = copies.cluster.take() else {
            return DEFAULT_PREFIX.to_owned();
        };
        if Sealing::of(&value.0).is_some() {
            self.sealed_cluster = Some((format!("{prefix}/namespaces/kube-system"), value));
        } else {
            self.cluster = uid_in(&value.0);
        }
        prefix
    }

    fn read_log(
        &mut self,
        database: Option<&Path>,
        segments: &[PathBuf],
        prefix: &str,
        is_tracked: impl Fn(&[u8]) -> bool,
    ) -> Result<(DeletionLog, Clock, Renewals), Failure> {
        let (mut clock, leases) = (Clock::default(), format!("{prefix}/leases/kube-system/"));
        let mut renewals = Renewals::default();
        let log = DeletionLog::read(database, segments, is_tracked, |index, key, value| {
            if key.starts_with(leases.as_bytes()) {
                clock.see_lease(index, value);
                renewals.see(index, key, value);
            }
        })?;
        self.log = log.entries.as_ref().map(|entries| Reach {
            first_index: *entries.start(),
            last_index: *entries.end(),
            revision: log.first_revision(),
            time: None,
        });
        if log.follows_gap {
            self.limits
                .push("the log has a gap, and only the entries after it were searched".to_owned());
        }
        Ok((log, clock, renewals))
    }

    fn add_traces(
        &mut self,
        segments: &[PathBuf],
        renewals: &Renewals,
        candidates: BTreeMap<Vec<u8>, Candidate>,
    ) -> Result<(), Failure> {
        let versions = candidates
            .values()
            .flat_map(|it| &it.lives)
            .flat_map(|it| &it.versions);
        let mut wanted = BTreeSet::from_iter(versions.clone().filter_map(|it| it.value));
        let renewals = renewals.around(versions.map(|it| it.until));
        wanted.extend(renewals.keys());
        let (mut values, mut bytes) = (BTreeMap::new(), 0);
        DeletionLog::visit_values(segments, &wanted, |id, value| {
            bytes += value.len();
            if bytes <= Extract::MAX_BYTES {
                values.insert(id, Value(value));
            }
        })?;
        if bytes > Extract::MAX_BYTES {
            return Err(Extract::too_large().into());
        }
        for (id, key) in renewals {
            let value = values.get(&id).cloned();
            self.sealed_renewals
                .extend(value.map(|it| (id.index, key, it)));
        }
        for (etcd_key, candidate) in candidates {
            let mut lives = Vec::new();
            for Life {
                began,
                versions,
                end,
            } in candidate.lives
            {
                let versions = versions.into_iter().map(|it| Version {
                    revision: it.revision,
                    until: it.until,
                    value: it.value.and_then(|id| values.remove(&id)),
                });
                lives.push(Life {
                    began,
                    versions: versions.collect(),
                    end,
                });
            }
            let etcd_key = String::from_utf8_lossy_owned(etcd_key);
            self.objects.push(Trace {
                key: candidate.key,
                etcd_key,
                lives,
            });
        }
        Ok(())
    }

    fn add_copies(
        &mut self,
        database: Option<&Path>,
        keys: &BTreeMap<String, i64>,
    ) -> Result<(), Failure> {
        let mut copies = Copies::read(database, Extract::MAX_BYTES, |key, revision| {
            str::from_utf8(key).is_ok_and(|key| keys.get(key) >= Some(&revision))
        });
        if copies.bytes > Extract::MAX_BYTES {
            return Err(Extract::too_large().into());
        }
        self.note_database(&mut copies);
        for (key, revision) in keys {
            self.copies
                .entry(key.clone())
                .or_default()
                .extend(copies.take(key, *revision));
        }
        Ok(())
    }

    /// What has no owner did not go with a selected object, and so stays on the node.
    fn drop_unrelated(&mut self, selection: &Selection) {
        let has_no_owner = |value: &Value| {
            Object::parse(&value.0).is_some_and(|it| {
                it.at(&[Field("metadata", 1)])
                    .all(Field("ownerReferences", 13))
                    .is_empty()
            })
        };
        self.objects.retain(|trace| {
            if trace.key.namespace.is_none() || selection.matches(&trace.key) {
                return true;
            }
            let logged = trace
                .lives
                .iter()
                .flat_map(|it| &it.versions)
                .filter_map(|it| it.value.as_ref());
            let copied = self
                .copies
                .get(&trace.etcd_key)
                .into_iter()
                .flatten()
                .map(|it| &it.value);
            let mut values = logged.chain(copied).peekable();
            let is_related = values.peek().is_none() || !values.all(has_no_owner);
            if !is_related {
                self.copies.remove(&trace.etcd_key);
            }
            is_related
        });
    }
}

/// The selected keys that were deleted, their namespaces and definitions, and what went at about the same time.
fn candidates(
    log: &DeletionLog,
    clock: &Clock,
    prefix: &str,
    copies: &Copies,
    (selection, since): (&Selection, Option<i64>),
) -> BTreeMap<Vec<u8>, Candidate> {
    let candidate = |name: &[u8]| {
        let key = ObjectKey::parse(prefix, name)?;
        let mut lives = log.lives(name);
        let mut max_versions = MAX_CONTAINER_VERSIONS;
        // The deletion of a namespace or a definition can have taken its contents without having ended.
        if Pattern::contents_of(&key).is_none() {
            lives.retain(|it| it.end != End::Open);
            max_versions = MAX_VERSIONS;
        }
        for life in &mut lives {
            life.versions
                .drain(..life.versions.len().saturating_sub(max_versions));
        }
        let is_selected = selection.matches(&key);
        (!lives.is_empty()).then(|| {
            (
                name.to_vec(),
                Candidate {
                    key,
                    lives,
                    is_selected,
                },
            )
        })
    };
    let is_dated = clock.at(0).is_some();
    let near = if is_dated { NEAR_SECONDS } else { NEAR_ENTRIES };
    let moments_of = |candidate: &Candidate| {
        let deleted = candidate.lives.iter().filter(|it| it.end != End::Open);
        let mut indexes = Vec::from_iter(deleted.filter_map(|it| Some(it.versions.last()?.until)));
        indexes.extend(indexes.is_empty().then_some(0));
        Vec::from_iter(
            indexes
                .into_iter()
                .map(|it| clock.at(it).unwrap_or(it.cast_signed())),
        )
    };

    let deleted = log.deleted_keys(copies.by_key.keys().map(Vec::as_slice));
    let mut found = BTreeMap::new();
    // An owner outside any namespace can have dependents in each. A namespace has none.
    let (mut all_moments, mut owners) = (BTreeSet::new(), BTreeMap::<_, BTreeSet<_>>::new());
    for (name, it) in deleted
        .iter()
        .filter(|it| selection.may_match(it))
        .filter_map(|it| candidate(it))
    {
        let mut moments = moments_of(&it);
        moments.retain(|it| since.is_none_or(|since| !is_dated || *it >= since - NEAR_SECONDS));
        if it.is_selected && !moments.is_empty() {
            all_moments.extend(moments.iter().copied());
            if it.key.resource.as_str() != ResourceName::NAMESPACES {
                owners
                    .entry(it.key.namespace.clone())
                    .or_default()
                    .extend(moments);
            }
            found.insert(name, it);
        }
    }
    for (name, it) in deleted.iter().filter_map(|it| candidate(it)) {
        let own = moments_of(&it);
        let is_near = |moments: &BTreeSet<i64>| {
            own.iter()
                .any(|it| moments.range(it - near..=it + near).next().is_some())
        };
        let is_related = match &it.key.namespace {
            None => is_near(&all_moments),
            namespace => [namespace, &None]
                .iter()
                .filter_map(|it| owners.get(it))
                .any(is_near),
        };
        if is_related {
            found.entry(name).or_insert(it);
        }
    }
    let containers = BTreeSet::from_iter(found.values().flat_map(|it| it.key.containers()));
    found.extend(
        containers
            .iter()
            .filter_map(|it| candidate(&it.container_in_etcd(prefix))),
    );
    found
}
