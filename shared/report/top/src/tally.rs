// SPDX-License-Identifier: Apache-2.0

//! Adds up the sizes of keys and the sampled writes by resource and namespace, in bounded memory. `top` feeds
//! a [`Tally`] from a file or a running member, and `finish` turns it into the report. *Current* bytes belong
//! to a key's latest revision, and *history* to older ones. A *writer* is a Kubernetes field manager.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::keys::{KeyParts, KeyRoots, lossy_string, truncate_key};
use crate::metadata::Metadata;
use crate::report::{KeyGroupUsage, Object, Rates, Report, Resource};
use crate::votes::MajorityVote;

pub(crate) const LISTED_OBJECTS: usize = 10;
/// Beyond these limits, a resource counts as "(other keys)", and a namespace or key gets no row of its own.
const MAX_RESOURCES: usize = 10_000;
const MAX_NAMESPACES: usize = 50_000;
const MAX_WRITTEN_KEYS: usize = 50_000;
/// How often an API server rewrites its key in `masterleases`.
const MASTER_LEASE_SECONDS: u64 = 10;

/// The space that one key takes. Sizes include the key.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyUsage {
    /// 0 if the key is deleted.
    pub current_bytes: u64,
    pub history_bytes: u64,
    pub old_revisions: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Created,
    Updated,
    Deleted,
}

#[derive(Default)]
pub struct Tally {
    /// The API servers' key prefixes, such as `/registry/`, which are learned from the keys.
    pub(crate) roots: KeyRoots,
    index_by_prefix: BTreeMap<Vec<u8>, usize>,
    resources: Vec<ResourceSums>,
    namespace_count: usize,
    largest: Ranking,
    most_history: Ranking,
    writes_by_key: BTreeMap<Vec<u8>, Writes>,
    history_seconds: Option<u64>,
    has_encrypted: bool,
}

#[derive(Default)]
struct ResourceSums {
    /// Empty for "(other keys)".
    prefix: String,
    kubernetes_name: Option<String>,
    total: Sums,
    namespaces: BTreeMap<Vec<u8>, Sums>,
}

/// The running totals of one resource or namespace.
#[derive(Default)]
struct Sums {
    objects: u64,
    current_bytes: u64,
    history_bytes: u64,
    /// The bytes added since a value's `Metadata` was last decoded. Only decoded values vote below.
    undecoded_bytes: u64,
    writers: MajorityVote,
    creators: MajorityVote,
    owners: MajorityVote,
    name_prefixes: MajorityVote,
    writes: Writes,
}

/// The writes that a short watch (the *sample*) saw for a key or a group of keys.
#[derive(Default)]
struct Writes {
    count: u64,
    bytes: u64,
    created: u64,
    created_bytes: u64,
    deleted: u64,
    writers: MajorityVote,
}

/// The objects with the highest scores, the highest first.
#[derive(Default)]
struct Ranking(Vec<(u64, Object)>);

impl Tally {
    /// Adds a stored key to the sums and rankings. The caller must add each key only once.
    pub fn add(&mut self, key: &[u8], value: &[u8], key_usage: KeyUsage) {
        self.roots.learn(key, value);
        self.add_lazily(key, key_usage, &|| Metadata::from_stored_value(value));
    }

    /// Like [`Self::add`], for a key whose size is only the mean of its neighbors.
    pub fn add_unranked(&mut self, key: &[u8], value: &[u8], key_usage: KeyUsage) {
        let largest = std::mem::take(&mut self.largest);
        self.add(key, value, key_usage);
        self.largest = largest;
    }

    /// Like [`Self::add`], for a value that is not in memory. Calls `decode` only for the keys that
    /// `Sums::add` picks, and for those that enter a ranking.
    pub(crate) fn add_lazily(
        &mut self,
        key: &[u8],
        key_usage: KeyUsage,
        decode: &dyn Fn() -> Metadata,
    ) {
        let parts = self.roots.split_key(key);
        let metadata = LazyCell::new(decode);
        let mut is_encrypted = false;
        self.update_sums(&parts, &mut |sums| {
            if let Some(weight) = sums.add(key_usage) {
                // A generated name such as `backup-x7k2p` votes for `backup-`.
                let end = parts.name.iter().rposition(|byte| *byte == b'-');
                let prefix = end.map(|end| lossy_string(&parts.name[..=end]));
                sums.name_prefixes.add(prefix.as_deref(), weight);
                sums.writers.add(metadata.writer.as_deref(), weight);
                sums.creators.add(metadata.creator.as_deref(), weight);
                sums.owners.add(metadata.owner.as_deref(), weight);
                is_encrypted = metadata.is_encrypted;
            }
        });
        self.has_encrypted |= is_encrypted;
        let object = || Object {
            current_bytes: Some(key_usage.current_bytes),
            history_bytes: Some(key_usage.history_bytes),
            old_revisions: Some(key_usage.old_revisions),
            writer: metadata.writer.clone(),
            ..parts.object()
        };
        self.largest.offer(key_usage.current_bytes, &object);
        self.most_history.offer(key_usage.history_bytes, &object);
        // These keys are rewritten at a fixed rate, so their old revisions show the history's age.
        if parts.prefix.ends_with(b"/masterleases/") {
            let seconds = key_usage.old_revisions * MASTER_LEASE_SECONDS;
            self.history_seconds = self.history_seconds.max(Some(seconds));
        }
    }

    pub fn add_write(&mut self, key: &[u8], value: &[u8], change: Change) {
        self.roots.learn(key, value);
        let parts = self.roots.split_key(key);
        let bytes = (key.len() + value.len()) as u64;
        let writer = Metadata::from_stored_value(value).writer;
        self.update_sums(&parts, &mut |sums| {
            sums.writes.add(change, bytes, writer.as_deref())
        });
        // An object is created or deleted only once, so those writes share the row `*` of their namespace.
        let row = match change {
            Change::Updated => truncate_key(key).to_vec(),
            _ => [parts.prefix, parts.namespace, b"*"].concat(),
        };
        if self.writes_by_key.len() < MAX_WRITTEN_KEYS || self.writes_by_key.contains_key(&row) {
            let writes = self.writes_by_key.entry(row).or_default();
            writes.add(change, bytes, writer.as_deref());
        }
    }

    /// Returns `key` up to the end of its resource or, outside Kubernetes, of its second path segment.
    pub fn resource_prefix<'a>(&self, key: &'a [u8]) -> &'a [u8] {
        let parts = self.roots.split_key(key);
        let is_kubernetes = parts.root_bytes.is_some();
        match is_kubernetes {
            true => parts.prefix,
            false => &key[..parts.prefix.len() + parts.namespace.len()],
        }
    }

    /// Applies `update` to the sums of a key's resource and of its namespace.
    fn update_sums(&mut self, parts: &KeyParts<'_>, update: &mut dyn FnMut(&mut Sums)) {
        let existing_index = self.index_by_prefix.get(parts.prefix).copied();
        let is_over_limit = existing_index.is_none() && self.resources.len() >= MAX_RESOURCES;
        let index = existing_index.unwrap_or_else(|| {
            let prefix = if is_over_limit { &[][..] } else { parts.prefix };
            let entry = self.index_by_prefix.entry(prefix.to_vec());
            *entry.or_insert_with(|| {
                self.resources.push(ResourceSums {
                    prefix: lossy_string(prefix),
                    kubernetes_name: parts.resource().filter(|_| !is_over_limit),
                    ..ResourceSums::default()
                });
                self.resources.len() - 1
            })
        });
        let resource = &mut self.resources[index];
        update(&mut resource.total);
        let namespace = parts.namespace.strip_suffix(b"/");
        let Some(namespace) = namespace.filter(|_| !is_over_limit) else {
            return;
        };
        if let Some(sums) = resource.namespaces.get_mut(namespace) {
            update(sums);
        } else if self.namespace_count < MAX_NAMESPACES {
            self.namespace_count += 1;
            update(resource.namespaces.entry(namespace.to_vec()).or_default());
        }
    }

    /// Completes a report that has the figures of the whole database, and draws the conclusion.
    pub fn finish(self, mut report: Report) -> Report {
        let seconds = report.sample_seconds;
        let resources = || self.resources.iter();
        let mut by_size = Vec::from_iter(resources().map(|sums| sums.resource(seconds)));
        by_size.sort_by_key(|resource| Reverse(resource.total.total_bytes()));
        report.resources = by_size;
        let totals = || resources().map(|it| &it.total);
        let current: u64 = totals().map(|it| it.current_bytes).sum();
        let history: u64 = totals().map(|it| it.history_bytes).sum();
        (report.current_bytes, report.history_bytes) = (Some(current), Some(history));
        let sizes = report.file_bytes.zip(report.free_bytes);
        report.other_bytes =
            sizes.map(|(file, free)| file.saturating_sub(free + current + history));
        report.history_seconds = self.history_seconds;
        report.largest = self.largest.objects();
        let most_history = self.most_history.objects();
        report.most_written =
            seconds.map_or_else(|| most_history.clone(), |it| self.most_written(it));
        let mut names = BTreeSet::new();
        let mut kubernetes_names = resources().filter_map(|it| it.kubernetes_name.as_ref());
        // A resource appears twice only if API servers with different key prefixes store it.
        let has_several_clusters = kubernetes_names.any(|name| !names.insert(name));
        let mut note = |text: &str| report.notes.push(text.to_owned());
        if self.has_encrypted {
            note("Some values are encrypted, so their writers are unknown.");
        }
        if self.namespace_count >= MAX_NAMESPACES {
            note("There are too many namespaces to count each one separately.");
        }
        if has_several_clusters {
            note(
                "Several clusters share this etcd, so no kubectl command is given. `-o json` shows their key prefixes.",
            );
        }
        report.conclude(&most_history, /* with_kubectl */ !has_several_clusters);
        report
    }

    /// Ranks the keys by the bytes written to them during a sample of `seconds`.
    fn most_written(&self, seconds: f64) -> Vec<Object> {
        let mut ranking = Ranking::default();
        for (key, writes) in &self.writes_by_key {
            ranking.offer(writes.bytes, &|| Object {
                rates: Some(writes.rates(seconds)),
                writer: writes.writers.majority(),
                ..self.roots.split_key(key).object()
            });
        }
        ranking.objects()
    }
}

impl ResourceSums {
    fn resource(&self, seconds: Option<f64>) -> Resource {
        let mut namespaces = Vec::new();
        for (name, sums) in &self.namespaces {
            namespaces.push(sums.usage(lossy_string(name), seconds));
        }
        namespaces.sort_by_key(|it| Reverse(it.total_bytes()));
        let name = match self.kubernetes_name.as_deref() {
            Some(name) => name,
            None if self.prefix.is_empty() => "(other keys)",
            None => &self.prefix,
        };
        Resource {
            total: self.total.usage(name.to_owned(), seconds),
            prefix: Some(self.prefix.clone()),
            is_kubernetes: self.kubernetes_name.is_some(),
            namespaces,
        }
    }
}

impl Sums {
    /// Counts a key. Once `undecoded_bytes` reaches a sixteenth of the total, returns and resets that count.
    /// The caller then decodes this key's value, and uses the count as its weight in each `MajorityVote`.
    fn add(&mut self, key_usage: KeyUsage) -> Option<u64> {
        self.objects += u64::from(key_usage.current_bytes > 0);
        self.current_bytes += key_usage.current_bytes;
        self.history_bytes += key_usage.history_bytes;
        self.undecoded_bytes += key_usage.current_bytes + key_usage.history_bytes;
        let is_due = self.undecoded_bytes >= (self.current_bytes + self.history_bytes) / 16;
        is_due.then(|| std::mem::take(&mut self.undecoded_bytes))
    }

    fn usage(&self, name: String, seconds: Option<f64>) -> KeyGroupUsage {
        KeyGroupUsage {
            name,
            objects: self.objects,
            current_bytes: Some(self.current_bytes),
            history_bytes: Some(self.history_bytes),
            rates: seconds.map(|seconds| self.writes.rates(seconds)),
            // A group without stored objects may have no decoded value, so the sample names its writer.
            writer: match self.objects == 0 && self.writes.count > 0 {
                true => self.writes.writers.majority(),
                false => self.writers.majority(),
            },
            creator: self.creators.majority(),
            owner: self.owners.majority(),
            name_prefix: self.name_prefixes.majority(),
        }
    }
}

impl Writes {
    fn add(&mut self, change: Change, bytes: u64, writer: Option<&str>) {
        self.count += 1;
        self.bytes += bytes;
        self.writers.add(writer, bytes);
        self.deleted += u64::from(change == Change::Deleted);
        if change == Change::Created {
            self.created += 1;
            self.created_bytes += bytes;
        }
    }

    fn rates(&self, seconds: f64) -> Rates {
        let mean_object_bytes = (self.created_bytes / self.created.max(1)) as f64;
        let new_objects = (self.created as f64 - self.deleted as f64) / seconds;
        Rates {
            writes_per_second: self.count as f64 / seconds,
            bytes_per_second: Some(self.bytes as f64 / seconds),
            new_objects_per_second: Some(new_objects),
            new_bytes_per_second: Some(new_objects.max(0.0) * mean_object_bytes),
        }
    }
}

impl Ranking {
    fn offer(&mut self, score: u64, object: &dyn Fn() -> Object) {
        if score > self.0.get(LISTED_OBJECTS - 1).map_or(0, |(last, _)| *last) {
            let position = self.0.partition_point(|(other, _)| *other >= score);
            self.0.insert(position, (score, object()));
            self.0.truncate(LISTED_OBJECTS);
        }
    }

    fn objects(&self) -> Vec<Object> {
        self.0.iter().map(|(_, object)| object.clone()).collect()
    }
}
