// SPDX-License-Identifier: Apache-2.0

//! One database file of a salvage, and the checks of which of its pages etcd really wrote.
//!
//! A *bucket list* is one version of bbolt's root bucket. A *tree* is one version of the bucket `key`. It is
//! *verified* if there is enough evidence that etcd wrote it, since a client's value can imitate a page.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;

use etcd_files::format::read_metas;

use crate::bolt::BoltFile;
use crate::buckets::{BucketList, Trust};
use crate::keys::{ContentDigest, KeyId, KeyInterner};
use crate::lineage::has_comparable_indexes;
use crate::log::Log;
use crate::overflow::Flaw;
use crate::pages::Pages;
use crate::request::Request;
use crate::roots::{RootVerifier, VerifiedTrees};

/// The most bucket lists to keep for one file. bbolt reuses their pages within a few commits.
const MAX_LISTS: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DatabaseKind {
    /// A file in a data directory.
    Member,
    /// A snapshot that the leader sent to this member.
    Received,
    /// A database that the user named without its directory.
    Standalone,
    /// A snapshot with a checksum.
    Backup { is_intact: bool },
}

pub(crate) struct Database {
    pub path: PathBuf,
    pub kind: DatabaseKind,
    /// Identifies the file's member, so that its files count only once when inputs are compared.
    pub origin: u64,
    pub bolt: BoltFile,
    pub pages: Pages,
    /// Whether the file passed the check of `kubectl etcd-health db`.
    pub is_sound: bool,
    /// Sorted by [`Trust`] (current meta page, previous one, verified tree, unlinked), and then newest first.
    pub bucket_lists: Vec<BucketList>,
    pub verified: VerifiedTrees,
    /// Whether the file's raft indexes can be compared with those of the WALs. They cannot if a restore came
    /// in between, because a restore restarts the indexes.
    pub has_comparable_indexes: bool,
}

/// What the WALs contribute to the verification of a database.
pub(crate) struct LogEvidence<'a> {
    logs: &'a [Log],
    /// The ids of the members that wrote the WALs.
    log_members: &'a [u64],
    /// For each key and value that was put, the raft index of the first entry that put it.
    puts: HashMap<(KeyId, ContentDigest), u64>,
    compactions: Vec<i64>,
}

impl<'a> LogEvidence<'a> {
    pub fn new(logs: &'a [Log], log_members: &'a [u64]) -> Self {
        let (mut puts, mut compactions) = (HashMap::new(), Vec::new());
        for (index, entry) in logs.iter().flat_map(Log::indexed_entries) {
            for put in entry.request.puts() {
                let first = puts.entry(put).or_insert(index);
                *first = index.min(*first);
            }
            if let Request::Compact { revision } = entry.request {
                compactions.push(revision);
            }
        }
        Self {
            logs,
            log_members,
            puts,
            compactions,
        }
    }
}

impl Database {
    /// Finds the file's real trees, ranks its bucket lists, and compares its raft indexes with the WALs.
    pub fn verify(&mut self, evidence: &LogEvidence<'_>, keys: &KeyInterner) {
        let records = self.pages.records.iter();
        // The index of the first entry that puts each record's value, or 0.
        let put_indexes: Vec<_> = records
            .map(|r| match evidence.puts.get(&(r.key, r.content)) {
                Some(index) if !r.revision.is_tombstone => *index,
                _ => 0,
            })
            .collect();
        // A record that a WAL confirms is real, so any page inside its value is an imitation.
        let logged_records = (0..put_indexes.len()).filter(|position| put_indexes[*position] > 0);
        self.forget_pages(&self.pages_inside_values(logged_records));
        self.read_lists(evidence.log_members);
        let verifier = RootVerifier {
            pages: &self.pages,
            lists: &self.bucket_lists,
            put_indexes: &put_indexes,
            compactions: &evidence.compactions,
            key_count: keys.count(),
            is_sound: self.is_sound,
            has_meta: self.bolt.meta.is_some(),
        };
        self.verified = verifier.verify();
        // Repeat the removal of imitated pages, now for the values of the last commit's tree.
        if self.last_commit_lists().next().is_some() {
            self.forget_pages(&self.pages_inside_values(self.verified.tree.records()));
        }
        for list in &mut self.bucket_lists {
            let is_verified = |root: u64| self.verified.roots.contains(&root);
            if list.key_root.is_some_and(is_verified) {
                list.trust = list.trust.max(Trust::HasVerifiedTree);
            }
        }
        // A list without a meta page or a verified tree is kept only if it names a WAL's member.
        self.bucket_lists.retain(|list| {
            list.trust > Trust::Unlinked
                || list_has_any_member(list, &self.bolt, evidence.log_members) == Some(true)
        });
        // Free pages can hold lists from before a restore, whose indexes are higher.
        let last_log_index = evidence.logs.iter().map(Log::last_index).max();
        self.bucket_lists.sort_by_key(|list| {
            let is_within_logs = last_log_index.is_none_or(|last| list.consistent_index <= last);
            Reverse((list.trust, is_within_logs, list.consistent_index))
        });
        self.has_comparable_indexes = has_comparable_indexes(self, &put_indexes, evidence.logs);
    }

    /// Returns the pages that begin inside the records at these positions. Only records with `Flaw::Likely`
    /// count, because a value gets that flaw if it holds a page header with the right page number.
    fn pages_inside_values(&self, records: impl Iterator<Item = usize>) -> BTreeSet<u64> {
        let records = records
            .map(|position| &self.pages.records[position])
            .filter(|record| record.flaw == Flaw::Likely);
        records
            .flat_map(|record| record.inner_pages(self.bolt.page_bytes))
            .collect()
    }

    fn forget_pages(&mut self, pages: &BTreeSet<u64>) {
        self.pages.nodes.retain(|page, _| !pages.contains(page));
        self.pages.bucket_lists.retain(|page| !pages.contains(page));
        self.bucket_lists.retain(|list| !pages.contains(&list.page));
    }

    /// Reads the bucket lists, most trusted first, and clears `is_sound` if the current one is missing.
    fn read_lists(&mut self, log_members: &[u64]) {
        let metas = read_metas(&self.bolt.source);
        let trust = |page: u64| match self.bolt.meta {
            Some(meta) if meta.root.root == page => Trust::CurrentMeta,
            _ if metas.iter().flatten().any(|meta| meta.root.root == page) => Trust::PreviousMeta,
            _ => Trust::Unlinked,
        };
        self.pages
            .bucket_lists
            .sort_by_key(|page| Reverse(trust(*page)));
        let pages = self.pages.bucket_lists.iter();
        let lists = pages.filter_map(|page| BucketList::read(&self.bolt, *page, trust(*page)));
        self.bucket_lists = lists.take(MAX_LISTS).collect();
        // If any list names one of `log_members`, the lists that name none of them are older or imitated.
        // A list whose members are unreadable is kept only if a meta page points to it.
        if self.has_any_member(log_members) == Some(true) {
            self.bucket_lists.retain(|list| {
                list_has_any_member(list, &self.bolt, log_members)
                    .unwrap_or(list.trust > Trust::Unlinked)
            });
        }
        let most_trusted = self.bucket_lists.first();
        self.is_sound &= most_trusted.is_some_and(|list| list.trust == Trust::CurrentMeta);
    }

    /// Whether any version of the file's member list has one of `members`. `None` if no version is readable.
    pub fn has_any_member(&self, members: &[u64]) -> Option<bool> {
        self.bucket_lists
            .iter()
            .filter_map(|list| list_has_any_member(list, &self.bolt, members))
            .max()
    }

    /// Returns the bucket lists that the last commit may have written. Such a list points to the verified
    /// tree, unless the store is empty. The newest readable meta page, if any, must also point to the list.
    pub fn last_commit_lists(&self) -> impl Iterator<Item = &BucketList> {
        let tree = &self.verified.tree;
        self.bucket_lists.iter().filter(|list| {
            let is_empty_store = self.is_sound && self.verified.highest_revision == 1;
            (is_empty_store || (tree.has_last_record && list.key_root == Some(tree.top_page)))
                && (list.trust == Trust::CurrentMeta || self.bolt.meta.is_none())
        })
    }

    /// The revision at the end of the file's verified tree.
    pub fn revision(&self) -> i64 {
        // A run is a range of revisions that excludes `until`. An empty store is at revision 1.
        let last_run = self.verified.tree.runs.last();
        let last = last_run.map_or(1, |run| run.until.main - 1);
        last.min(self.verified.highest_revision)
    }

    pub fn is_backup(&self) -> bool {
        matches!(self.kind, DatabaseKind::Backup { .. })
    }

    pub fn has_checksum_mismatch(&self) -> bool {
        self.kind == DatabaseKind::Backup { is_intact: false }
    }
}

fn list_has_any_member(list: &BucketList, bolt: &BoltFile, members: &[u64]) -> Option<bool> {
    let ids = list.small_buckets(bolt).member_ids();
    let is_listed = |id: &u64| ids.contains(&format!("{id:x}").into_bytes());
    (!ids.is_empty()).then(|| members.iter().any(is_listed))
}
