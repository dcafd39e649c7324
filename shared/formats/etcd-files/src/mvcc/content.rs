// SPDX-License-Identifier: Apache-2.0

//! Checks, counts and hashes the records of the bucket `key`, in as few passes as possible.
//!
//! Threads walk separate subtrees, and the first pass computes the CRC of all records in each subtree. etcd's
//! hash omits some of the *compacted* records, which are those still stored at or below the compact revision.
//! It omits such a record if it is a deletion or its key has a later record. The first pass therefore saves
//! the running CRC (a *checkpoint*) after each compacted record. With the checkpoints, the omitted records
//! can usually be removed from the CRC without reading the subtree again.

use std::ops::RangeInclusive;

use serde::Serialize;

use super::hash::{HashKv, HashOptions, HashOutcome, HashSink, SupersededRecords};
use super::latest::{KeyCount, LatestRecords, RecordPosition};
use super::prefix::{PrefixTally, PrefixUse};
use super::sequence::Sequence;
use crate::CheckPhase;
use crate::check::{
    BucketTree, LostRange, Mode, Sink, Subtree, SubtreeTally, WalkContext, Walker, append_crc,
    walk_subtrees,
};
use crate::fault::{FaultKind, FaultLog};
use crate::layout::{KeyValue, Revision};

/// A CRC-32C and the number of bytes that it covers.
type CrcAndBytes = (u32, u64);

/// Limits the [`SubtreeSummary::checkpoints`] of all threads, at 8 bytes each. Subtrees without checkpoints
/// are read twice.
const MAX_CHECKPOINTS: usize = 1_000_000;
/// The number of prefixes that a report lists.
const TOP_PREFIXES: usize = 15;

/// Statistics of the readable part of the bucket `key`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct KeyContent {
    /// The revision at which keys are counted: that of the requested hash, or else the newest.
    pub keys_revision: i64,
    /// The number of keys that exist at `keys_revision`.
    pub live_keys: u64,
    /// The number of keys with a record up to `keys_revision`, including deleted keys.
    pub distinct_keys: u64,
    /// The number of records, each of which is one change.
    pub revisions: u64,
    pub deletions: u64,
    /// The newest revision a server starting on this file would have.
    pub current_revision: i64,
    /// The revision before which keys can no longer be read, or 0 if there was no compaction.
    pub compact_revision: i64,
    /// Whether a compaction was begun and not finished; the server resumes it.
    pub compaction_unfinished: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_revision: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_revision: Option<i64>,
    pub largest_by_bytes: Vec<PrefixUse>,
    pub largest_by_revisions: Vec<PrefixUse>,
    /// The range from the first to the last revision that lacks a record, ignoring compacted revisions.
    #[serde(skip)]
    pub(crate) missing_revisions: Option<RangeInclusive<i64>>,
}

/// The compact revisions in the bucket `meta`. A missing one is 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Compaction {
    pub(crate) finished: i64,
    pub(crate) scheduled: i64,
}

impl Compaction {
    /// Returns the effective compact revision. A scheduled compaction already applies on a running
    /// server, and a restarted server resumes it.
    pub(crate) fn revision(self) -> i64 {
        self.finished.max(self.scheduled)
    }
}

pub(crate) struct KeyScan {
    pub(crate) content: KeyContent,
    pub(crate) hash: HashOutcome,
    pub(crate) tally: SubtreeTally,
    pub(crate) faults: FaultLog,
    /// The key ranges that damaged pages make unreachable.
    pub(crate) lost: Vec<LostRange>,
    /// The names of nested buckets, which etcd never creates.
    pub(crate) nested: Vec<Vec<u8>>,
}

/// Walks the bucket `key` and returns its faults, its statistics and, if it is undamaged, its hash.
pub(crate) fn scan_keys(
    context: &WalkContext<'_>,
    bucket: &BucketTree,
    compaction: Compaction,
    hash_options: HashOptions,
    threads: usize,
) -> KeyScan {
    let file_compact_revision = compaction.revision();
    // The caller may ask for the hash as it would be after a later compaction.
    let hash_compact_revision = file_compact_revision.max(hash_options.compacted_at.unwrap_or(0));
    // Count the keys at the revision of the requested hash. That is impossible if the revision is compacted,
    // so they are then counted at the newest revision.
    let keys_revision = hash_options.at.filter(|&at| at >= hash_compact_revision);
    let limits = RevisionLimits {
        keys_revision: keys_revision.unwrap_or(i64::MAX),
        hash_compact_revision,
        file_compact_revision,
    };
    let mut scan = Scan::run(context, bucket, limits, threads);
    let mut sequence = Sequence::after_compaction(file_compact_revision);
    let summaries = scan.summaries.iter().flatten();
    for subtree_sequence in summaries.clone().flat_map(|summary| &summary.sequence) {
        sequence.append(subtree_sequence);
    }
    let first_revision = summaries.clone().map(|it| it.first_revision).min();
    let last_revision = summaries.map(|it| it.last_revision).max();
    // An empty store is at revision 1.
    let current_revision = last_revision.unwrap_or(1).max(file_compact_revision).max(1);
    let hash_revision = hash_options.at.unwrap_or(current_revision);
    let hash = if scan.faults.is_damaged() {
        HashOutcome::NotComputed
    } else if hash_revision < hash_compact_revision || hash_revision > current_revision {
        HashOutcome::NotComparable {
            revision: hash_revision,
            compact_revision: hash_compact_revision,
            current_revision,
        }
    } else {
        HashOutcome::Computed(scan.hash(hash_compact_revision, hash_revision))
    };
    // `snapshot restore --bump-revision` writes an empty key, which no range request returns.
    let bump_keys = u64::from(scan.has_revision_bump);
    let by_bytes = scan.prefixes.by_bytes();
    let mut by_revisions = by_bytes.clone();
    by_revisions.sort_by(|a, b| b.revisions.cmp(&a.revisions).then(a.prefix.cmp(&b.prefix)));
    let content = KeyContent {
        keys_revision: limits.keys_revision.min(current_revision),
        live_keys: scan.count.live.saturating_sub(bump_keys),
        distinct_keys: scan.count.distinct.saturating_sub(bump_keys),
        revisions: scan.tally.records,
        deletions: scan.deletions,
        current_revision,
        compact_revision: file_compact_revision,
        compaction_unfinished: compaction.scheduled > compaction.finished,
        first_revision,
        last_revision,
        largest_by_bytes: by_bytes.into_iter().take(TOP_PREFIXES).collect(),
        largest_by_revisions: by_revisions.into_iter().take(TOP_PREFIXES).collect(),
        missing_revisions: sequence.missing,
    };
    KeyScan {
        content,
        hash,
        tally: scan.tally,
        faults: scan.faults,
        lost: scan.lost,
        nested: scan.nested,
    }
}

/// The revisions at which a scan treats records differently.
#[derive(Clone, Copy)]
struct RevisionLimits {
    /// Keys are counted at this revision. `i64::MAX` stands for the newest.
    keys_revision: i64,
    /// The hash treats records up to this revision as compacted.
    hash_compact_revision: i64,
    /// No record may be missing after this revision.
    file_compact_revision: i64,
}

/// The state between the passes over the bucket. `summaries` has one element for each subtree, and `tally`
/// covers the whole bucket. `superseded` marks the records whose key has a later record.
struct Scan<'s, 'a> {
    context: &'s WalkContext<'a>,
    bucket: &'s BucketTree,
    threads: usize,
    subtrees: Vec<Subtree>,
    subtree_tallies: Vec<SubtreeTally>,
    summaries: Vec<Option<SubtreeSummary>>,
    superseded: SupersededRecords,
    count: KeyCount,
    prefixes: PrefixTally,
    deletions: u64,
    has_revision_bump: bool,
    tally: SubtreeTally,
    faults: FaultLog,
    lost: Vec<LostRange>,
    nested: Vec<Vec<u8>>,
}

impl<'s, 'a> Scan<'s, 'a> {
    /// Runs the verifying pass, and further passes if there are too many keys to count at once.
    fn run(
        context: &'s WalkContext<'a>,
        bucket: &'s BucketTree,
        limits: RevisionLimits,
        threads: usize,
    ) -> Self {
        let mut splitter = Walker::new(context, Mode::Verify);
        // An inline bucket has no pages of its own, and is walked separately below.
        let (subtrees, tally_above_subtrees) = if bucket.is_inline() {
            (Vec::new(), SubtreeTally::default())
        } else {
            bucket.split(&mut splitter, threads)
        };
        let superseded = SupersededRecords::new(subtrees.len().max(1));
        let latest = LatestRecords::new();
        let max_checkpoints = MAX_CHECKPOINTS / threads.max(1);
        let make_sink = || KeySink::new(&latest, &superseded, limits, max_checkpoints);
        let mut walked = walk_subtrees(
            context,
            Mode::Verify,
            bucket,
            &subtrees,
            threads,
            |_subtree| true,
            make_sink,
        );
        if bucket.is_inline() {
            let mut sink = make_sink();
            sink.begin_subtree(0);
            walked.tallies.push(bucket.walk(&mut splitter, &mut sink));
            walked.sinks.push(sink);
        }

        let mut scan = Self {
            context,
            bucket,
            threads,
            summaries: vec![None; walked.tallies.len()],
            subtrees,
            count: KeyCount::default(),
            prefixes: PrefixTally::default(),
            deletions: 0,
            has_revision_bump: false,
            tally: tally_above_subtrees,
            faults: splitter.faults,
            lost: splitter.lost_ranges,
            nested: walked.nested,
            subtree_tallies: walked.tallies,
            superseded: SupersededRecords::new(0),
        };
        scan.faults.merge(walked.faults);
        scan.lost.extend(walked.lost);
        for sink in walked.sinks {
            scan.prefixes.merge(sink.prefixes);
            scan.deletions += sink.deletions;
            scan.has_revision_bump |= sink.has_revision_bump;
            for summary in sink.summaries {
                if let Some(slot) = scan.summaries.get_mut(summary.subtree) {
                    *slot = Some(summary);
                }
            }
        }
        for tally in &scan.subtree_tallies {
            scan.tally.append(tally);
        }
        // The sinks borrowed `superseded`, so it could not be moved until now.
        scan.superseded = superseded;
        scan.count_keys(latest, limits.keys_revision);
        scan
    }

    /// Counts the keys in `latest`, a table of limited size, and walks again for the keys that did not fit.
    fn count_keys(&mut self, mut latest: LatestRecords, keys_revision: i64) {
        self.count = latest.count();
        while let Some(next) = latest.next_pass() {
            latest = next;
            let bytes = self.tally.pages() * self.context.page_bytes;
            self.context.begin_phase(CheckPhase::Keys, bytes);
            walk_subtrees(
                self.context,
                Mode::Reread,
                self.bucket,
                &self.subtrees,
                self.threads,
                |_subtree| true,
                || LatestSink::new(&latest, &self.superseded, keys_revision),
            );
            let count = latest.count();
            self.count.distinct += count.distinct;
            self.count.live += count.live;
        }
    }

    /// Computes the hash. Rereads only the subtrees whose CRC cannot be derived from the first pass.
    fn hash(&mut self, compact_revision: i64, revision: i64) -> HashKv {
        let has_live_keys = self.count.live > 0;
        let mut crcs: Vec<Option<CrcAndBytes>> = (0..self.subtree_tallies.len())
            .map(|subtree| self.derived_crc(subtree, compact_revision, revision))
            .collect();
        let make_sink =
            || HashSink::new(&self.superseded, compact_revision, revision, has_live_keys);
        let sinks = if self.bucket.is_inline() {
            let mut sink = make_sink();
            sink.begin_subtree(0);
            let mut walker = Walker::new(self.context, Mode::Reread);
            self.bucket.walk(&mut walker, &mut sink);
            vec![sink]
        } else {
            let needs_reread = |subtree: usize| crcs.get(subtree).is_some_and(Option::is_none);
            let subtree_tallies = self.subtree_tallies.iter().enumerate();
            let to_reread = subtree_tallies.filter(|(subtree, _)| needs_reread(*subtree));
            let pages: u64 = to_reread.map(|(_, tally)| tally.pages()).sum();
            self.context
                .begin_phase(CheckPhase::Hash, pages * self.context.page_bytes);
            walk_subtrees(
                self.context,
                Mode::Reread,
                self.bucket,
                &self.subtrees,
                self.threads,
                needs_reread,
                make_sink,
            )
            .sinks
        };
        for (subtree, crc, bytes) in sinks.into_iter().flat_map(|sink| sink.hashes) {
            if let Some(known) = crcs.get_mut(subtree) {
                *known = Some((crc, bytes));
            }
        }
        // etcd hashes the bucket's name before its records.
        let mut hash = crc32c::crc32c(&self.bucket.raw_name);
        for (crc, bytes) in crcs.into_iter().flatten() {
            hash = append_crc(hash, crc, bytes);
        }
        HashKv {
            hash,
            revision,
            compact_revision,
        }
    }

    /// Returns a subtree's CRC and byte count for the hash, if the first pass determines them.
    fn derived_crc(
        &self,
        subtree: usize,
        compact_revision: i64,
        revision: i64,
    ) -> Option<CrcAndBytes> {
        let tally = self.subtree_tallies.get(subtree)?;
        let whole = (tally.crc, tally.key_bytes + tally.value_bytes);
        // A subtree without a summary has no revisions, so the hash omits nothing from it.
        let Some(summary) = self.summaries.get(subtree)?.as_ref() else {
            return Some(whole);
        };
        // The hash ends before this subtree does, and the first pass did not save the CRC at that point.
        if summary.last_revision > revision {
            return None;
        }
        if summary.first_revision > compact_revision {
            return Some(whole);
        }
        // The hash also omits compacted deletions, which the `superseded` bitmap does not identify.
        if summary.has_deletions || summary.lacks_checkpoint {
            return None;
        }
        // etcd omits no compacted record from the hash if no key exists.
        if self.count.live == 0 {
            return Some(whole);
        }
        let superseded = self.superseded.bits(subtree);
        Some(crc_without(&summary.checkpoints, &superseded, whole))
    }
}

/// Returns a subtree's CRC and byte count without the records in the bitmap `omitted`. `checkpoints` has the
/// running values after each compacted record, and those records come first. `end` has the final values.
/// To omit B from the records A B C, it joins the ranges `start..after A` and `after B..end`.
fn crc_without(checkpoints: &[(u32, u32)], omitted: &[u64], end: CrcAndBytes) -> CrcAndBytes {
    let (mut kept_crc, mut kept_bytes) = (0, 0);
    let mut append_range = |(from_crc, from_bytes): CrcAndBytes,
                            (to_crc, to_bytes): CrcAndBytes| {
        let bytes = to_bytes.saturating_sub(from_bytes);
        // Compute the CRC of the range alone. `to_crc` also covers the bytes before the range, whose CRC is
        // `from_crc`. `append_crc` combines CRCs with XOR, so applying `from_crc` again cancels those bytes.
        let range_crc = append_crc(from_crc, to_crc, bytes);
        kept_crc = append_crc(kept_crc, range_crc, bytes);
        kept_bytes += bytes;
    };
    let mut kept_range_start = (0, 0);
    let mut before = (0, 0);
    for (record, &(crc, bytes)) in checkpoints.iter().enumerate() {
        let after = (crc, u64::from(bytes));
        let word = omitted.get(record / 64).copied().unwrap_or(0);
        if word & (1 << (record % 64)) != 0 {
            append_range(kept_range_start, before);
            kept_range_start = after;
        }
        before = after;
    }
    append_range(kept_range_start, end);
    (kept_crc, kept_bytes)
}

/// The range of revisions in a subtree, and what is needed to derive its part of the hash.
#[derive(Clone)]
struct SubtreeSummary {
    subtree: usize,
    first_revision: i64,
    last_revision: i64,
    has_deletions: bool,
    /// The running CRC and byte count after each compacted record, as far as memory allows.
    checkpoints: Vec<(u32, u32)>,
    /// Whether `checkpoints` lacks a compacted record.
    lacks_checkpoint: bool,
    /// Tracks the gaps in the subtree's revisions after the file's compact revision.
    sequence: Option<Sequence>,
}

/// Finds each key's latest record up to `keys_revision`, and marks the older ones in `superseded`.
struct LatestSink<'a> {
    latest: &'a LatestRecords,
    superseded: &'a SupersededRecords,
    keys_revision: i64,
    subtree: usize,
    record_index: u32,
}

impl<'a> LatestSink<'a> {
    fn new(
        latest: &'a LatestRecords,
        superseded: &'a SupersededRecords,
        keys_revision: i64,
    ) -> Self {
        Self {
            latest,
            superseded,
            keys_revision,
            subtree: 0,
            record_index: 0,
        }
    }

    fn track_latest(&mut self, revision: Revision, key: &[u8]) {
        if revision.main <= self.keys_revision {
            let position =
                RecordPosition::new(self.subtree, self.record_index, revision.is_tombstone);
            if let Some(older) = self.latest.put(key, position) {
                self.superseded.add(older);
            }
        }
    }
}

impl Sink for LatestSink<'_> {
    fn begin_subtree(&mut self, index: usize) {
        self.subtree = index;
        self.record_index = 0;
    }

    fn record(&mut self, key: &[u8], head: &[u8], value_bytes: u64) -> Option<FaultKind> {
        if let Some((revision, kv)) = Revision::parse(key).zip(KeyValue::parse(head, value_bytes)) {
            self.track_latest(revision, kv.key);
        }
        self.record_index = self.record_index.saturating_add(1);
        None
    }
}

/// Checks the records and collects their statistics.
struct KeySink<'a> {
    latest: LatestSink<'a>,
    prefixes: PrefixTally,
    deletions: u64,
    /// Whether the file was restored with `--bump-revision`.
    has_revision_bump: bool,
    summaries: Vec<SubtreeSummary>,
    limits: RevisionLimits,
    /// Set from `record` to `end_record` if the hash treats the current record as compacted.
    needs_checkpoint: bool,
    checkpoints_left: usize,
}

impl<'a> KeySink<'a> {
    fn new(
        latest: &'a LatestRecords,
        superseded: &'a SupersededRecords,
        limits: RevisionLimits,
        max_checkpoints: usize,
    ) -> Self {
        Self {
            limits,
            needs_checkpoint: false,
            checkpoints_left: max_checkpoints,
            latest: LatestSink::new(latest, superseded, limits.keys_revision),
            prefixes: PrefixTally::default(),
            deletions: 0,
            has_revision_bump: false,
            summaries: Vec::new(),
        }
    }

    /// Adds a record to the statistics and to its subtree's summary. Returns its fault, if any. `head` is
    /// the value, or only the start of a very large one.
    fn check(&mut self, key: &[u8], head: &[u8], value_bytes: u64) -> Option<FaultKind> {
        let Some(revision) = Revision::parse(key) else {
            return Some(FaultKind::NotARevision {
                bytes: key.len() as u64,
            });
        };
        self.deletions += u64::from(revision.is_tombstone);
        let subtree = self.latest.subtree;
        self.needs_checkpoint = revision.main <= self.limits.hash_compact_revision;
        match self.summaries.last_mut().filter(|it| it.subtree == subtree) {
            Some(summary) => {
                summary.first_revision = summary.first_revision.min(revision.main);
                summary.last_revision = summary.last_revision.max(revision.main);
                summary.has_deletions |= revision.is_tombstone;
            }
            None => self.summaries.push(SubtreeSummary {
                subtree,
                first_revision: revision.main,
                last_revision: revision.main,
                has_deletions: revision.is_tombstone,
                checkpoints: Vec::new(),
                lacks_checkpoint: false,
                sequence: None,
            }),
        }
        // `snapshot restore --bump-revision` (etcd 3.4.27, 3.5.10, 3.6) writes an empty record at
        // the new revision (`modifyLatestRevision` in etcdutl/snapshot/v3_snapshot.go). etcd treats
        // it as a key with an empty name, so it survives compaction and is hashed.
        let is_revision_bump = value_bytes == 0 && revision.sub == 0 && !revision.is_tombstone;
        if revision.main > self.limits.file_compact_revision
            && let Some(summary) = self.summaries.last_mut()
        {
            let next = Sequence::from_record(revision, is_revision_bump);
            match &mut summary.sequence {
                Some(sequence) => sequence.append(&next),
                None => summary.sequence = Some(next),
            }
        }
        let Some(kv) = KeyValue::parse(head, value_bytes) else {
            return Some(FaultKind::NotAKeyValue);
        };
        self.latest.track_latest(revision, kv.key);
        if is_revision_bump {
            self.has_revision_bump |= revision.main <= self.latest.keys_revision;
            return None;
        }
        self.prefixes.add(kv.key, key.len() as u64 + value_bytes, 1);
        let (found, expected) = (kv.mod_revision, revision.main);
        // A deletion's record holds only the key.
        let is_mismatch = !revision.is_tombstone && found != expected;
        is_mismatch.then_some(FaultKind::RecordRevision { found, expected })
    }
}

impl Sink for KeySink<'_> {
    fn begin_subtree(&mut self, index: usize) {
        self.latest.begin_subtree(index);
    }

    fn record(&mut self, key: &[u8], head: &[u8], value_bytes: u64) -> Option<FaultKind> {
        let fault = self.check(key, head, value_bytes);
        self.latest.record_index = self.latest.record_index.saturating_add(1);
        fault
    }

    /// Saves a checkpoint after a compacted record, or sets `lacks_checkpoint` if a limit is reached.
    fn end_record(&mut self, crc: u32, bytes: u64) {
        if self.needs_checkpoint
            && let Some(summary) = self.summaries.last_mut()
        {
            self.needs_checkpoint = false;
            match u32::try_from(bytes) {
                Ok(bytes) if self.checkpoints_left > 0 && !summary.lacks_checkpoint => {
                    self.checkpoints_left -= 1;
                    summary.checkpoints.push((crc, bytes));
                }
                _ => summary.lacks_checkpoint = true,
            }
        }
    }
}
