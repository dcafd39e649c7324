// SPDX-License-Identifier: Apache-2.0

//! Checks, counts and hashes the records of the bucket `key`, in as few passes as possible.
//!
//! Threads walk separate subtrees, called units, and pass the records to a `Sink`. The first pass computes
//! each unit's CRC. A record at or below the compact revision is called *compacted*, although still stored.
//! etcd's hash omits such a record if it is a deletion or its key has a later record. The first pass saves
//! the running CRC (a *checkpoint*) after each compacted record, so omitting one rarely needs a second read.

use std::ops::RangeInclusive;

use serde::Serialize;

use super::hash::{HashKv, HashOptions, HashOutcome, HashSink, SupersededRecords};
use super::latest::{KeyCount, LatestRecords, RecordPosition};
use super::prefix::{PrefixTally, PrefixUse};
use super::sequence::Sequence;
use crate::CheckPhase;
use crate::check::{
    BucketTree, LostRange, Mode, Sink, Unit, UnitTally, WalkContext, Walker, append_crc, walk_units,
};
use crate::fault::{FaultKind, FaultLog};
use crate::layout::{KeyValue, Revision};

/// A CRC-32C and the number of bytes that it covers.
type CrcAndBytes = (u32, u64);

/// Limits the [`UnitSpan::checkpoints`] of all threads, at 8 bytes each. Units without checkpoints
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
    /// The number of records that are deletions.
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
    /// The prefixes with the most bytes.
    pub largest_by_bytes: Vec<PrefixUse>,
    /// The prefixes with the most revisions.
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
    pub(crate) tally: UnitTally,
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
    let compact = compaction.revision();
    // The caller may ask for the hash as it would be after a later compaction.
    let hash_compact_revision = hash_options.compacted_at.unwrap_or(0).max(compact);
    // Keys cannot be counted at a compacted revision.
    let count_revision = hash_options.at.filter(|&at| at >= hash_compact_revision);
    let limits = RevisionLimits {
        up_to: count_revision.unwrap_or(i64::MAX),
        hash_compact_revision,
        file_compact_revision: compact,
    };
    let mut scan = Scan::run(context, bucket, limits, threads);
    let mut sequence = Sequence::after_compaction(compact);
    let spans = scan.spans.iter().flatten();
    for unit_sequence in spans.clone().flat_map(|span| &span.sequence) {
        sequence.append(unit_sequence);
    }
    let first_revision = spans.clone().map(|span| span.first_revision).min();
    let last_revision = spans.map(|span| span.last_revision).max();
    // An empty store is at revision 1.
    let revision = last_revision.unwrap_or(1).max(compact).max(1);
    let hash_revision = hash_options.at.unwrap_or(revision);
    let hash = if scan.faults.is_damaged() {
        HashOutcome::NotComputed
    } else if hash_revision < hash_compact_revision || hash_revision > revision {
        HashOutcome::NotComparable {
            revision: hash_revision,
            compact_revision: hash_compact_revision,
            current_revision: revision,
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
        keys_revision: limits.up_to.min(revision),
        live_keys: scan.count.live.saturating_sub(bump_keys),
        distinct_keys: scan.count.distinct.saturating_sub(bump_keys),
        revisions: scan.tally.records,
        deletions: scan.deletions,
        current_revision: revision,
        compact_revision: compact,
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
    /// Keys are counted at this revision.
    up_to: i64,
    /// The hash treats records up to this revision as compacted.
    hash_compact_revision: i64,
    /// No record may be missing after this revision.
    file_compact_revision: i64,
}

/// The state between the passes over the bucket. `tallies` and `spans` have one element for each unit, and
/// `tally` is the total. `superseded` marks the records whose key has a later record.
struct Scan<'s, 'a> {
    context: &'s WalkContext<'a>,
    bucket: &'s BucketTree,
    threads: usize,
    units: Vec<Unit>,
    tallies: Vec<UnitTally>,
    spans: Vec<Option<UnitSpan>>,
    superseded: SupersededRecords,
    count: KeyCount,
    prefixes: PrefixTally,
    deletions: u64,
    has_revision_bump: bool,
    tally: UnitTally,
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
        // Root 0 marks an inline bucket, which has no pages of its own and is walked separately below.
        let (units, tally_above_units) = if bucket.root == 0 {
            (Vec::new(), UnitTally::default())
        } else {
            bucket.split(&mut splitter, threads)
        };
        let superseded = SupersededRecords::new(units.len().max(1));
        let latest = LatestRecords::new();
        let max_checkpoints = MAX_CHECKPOINTS / threads.max(1);
        let make_sink = || KeySink::new(&latest, &superseded, limits, max_checkpoints);
        let mut walked = walk_units(
            context,
            Mode::Verify,
            (&bucket.name, bucket.order),
            &units,
            threads,
            |_unit| true,
            make_sink,
        );
        if bucket.root == 0 {
            let mut sink = make_sink();
            sink.begin_unit(0);
            walked.tallies.push(bucket.walk(&mut splitter, &mut sink));
            walked.sinks.push(sink);
        }

        // Merge the results of the threads.
        let mut scan = Self {
            context,
            bucket,
            threads,
            spans: vec![None; walked.tallies.len()],
            units,
            count: KeyCount::default(),
            prefixes: PrefixTally::default(),
            deletions: 0,
            has_revision_bump: false,
            tally: tally_above_units,
            faults: splitter.faults,
            lost: splitter.lost_ranges,
            nested: walked.nested,
            tallies: walked.tallies,
            superseded: SupersededRecords::new(0),
        };
        scan.faults.merge(walked.faults);
        scan.lost.extend(walked.lost);
        for sink in walked.sinks {
            scan.prefixes.merge(sink.prefixes);
            scan.deletions += sink.deletions;
            scan.has_revision_bump |= sink.has_revision_bump;
            for span in sink.spans {
                if let Some(slot) = scan.spans.get_mut(span.unit) {
                    *slot = Some(span);
                }
            }
        }
        for tally in &scan.tallies {
            scan.tally.append(tally);
        }
        // The sinks borrowed `superseded`, so it could not be moved until now.
        scan.superseded = superseded;
        scan.count_keys(latest, limits.up_to);
        scan
    }

    /// Counts the keys in `latest`, a table of limited size, and walks again for the keys that did not fit.
    fn count_keys(&mut self, mut latest: LatestRecords, up_to: i64) {
        self.count = latest.count();
        while let Some(next) = latest.next_pass() {
            latest = next;
            let bytes = self.tally.pages() * self.context.page_bytes;
            self.context.begin_phase(CheckPhase::Keys, bytes);
            walk_units(
                self.context,
                Mode::Reread,
                (&self.bucket.name, self.bucket.order),
                &self.units,
                self.threads,
                |_unit| true,
                || LatestSink::new(&latest, &self.superseded, up_to),
            );
            let count = latest.count();
            self.count.distinct += count.distinct;
            self.count.live += count.live;
        }
    }

    /// Computes the hash. Rereads only the units whose CRC cannot be derived from the first pass.
    fn hash(&mut self, compact_revision: i64, revision: i64) -> HashKv {
        let has_live_keys = self.count.live > 0;
        let mut known_crcs: Vec<Option<CrcAndBytes>> = (0..self.tallies.len())
            .map(|unit| self.known_crc(unit, compact_revision, revision, has_live_keys))
            .collect();
        let make_sink =
            || HashSink::new(&self.superseded, compact_revision, revision, has_live_keys);
        let sinks = if self.bucket.root == 0 {
            let mut sink = make_sink();
            sink.begin_unit(0);
            let mut walker = Walker::new(self.context, Mode::Reread);
            self.bucket.walk(&mut walker, &mut sink);
            vec![sink]
        } else {
            let name_and_order = (self.bucket.name.as_str(), self.bucket.order);
            let needs_reread = |unit: usize| known_crcs.get(unit).is_some_and(Option::is_none);
            let tallies = self.tallies.iter().enumerate();
            let to_reread = tallies.filter(|(unit, _)| needs_reread(*unit));
            let pages: u64 = to_reread.map(|(_, tally)| tally.pages()).sum();
            self.context
                .begin_phase(CheckPhase::Hash, pages * self.context.page_bytes);
            walk_units(
                self.context,
                Mode::Reread,
                name_and_order,
                &self.units,
                self.threads,
                needs_reread,
                make_sink,
            )
            .sinks
        };
        for (unit, crc, bytes) in sinks.into_iter().flat_map(|sink| sink.hashes) {
            if let Some(known) = known_crcs.get_mut(unit) {
                *known = Some((crc, bytes));
            }
        }
        // etcd hashes the bucket's name before its records.
        let mut hash = crc32c::crc32c(&self.bucket.raw_name);
        for (crc, bytes) in known_crcs.into_iter().flatten() {
            hash = append_crc(hash, crc, bytes);
        }
        HashKv {
            hash,
            revision,
            compact_revision,
        }
    }

    /// Returns a unit's CRC and byte count for the hash, if the first pass determines them.
    fn known_crc(
        &self,
        unit: usize,
        compact_revision: i64,
        revision: i64,
        has_live_keys: bool,
    ) -> Option<CrcAndBytes> {
        let tally = self.tallies.get(unit)?;
        let whole_unit = (tally.crc, tally.key_bytes + tally.value_bytes);
        // A unit without a span has no revisions, so the hash omits nothing from it.
        let Some(span) = self.spans.get(unit)?.as_ref() else {
            return Some(whole_unit);
        };
        // The hash ends at `revision`, and the first pass did not note where that is in the unit.
        if span.last_revision > revision {
            return None;
        }
        if span.first_revision > compact_revision {
            return Some(whole_unit);
        }
        // The hash also omits compacted deletions, which the `superseded` bitmap does not identify.
        if span.has_deletions || span.lacks_checkpoint {
            return None;
        }
        // etcd omits no compacted record from the hash if no key exists.
        if !has_live_keys {
            return Some(whole_unit);
        }
        let superseded = self.superseded.bits(unit);
        Some(crc_without(&span.checkpoints, &superseded, whole_unit))
    }
}

/// Returns a unit's CRC and byte count without the records in the bitmap `left_out`. `checkpoints` has the
/// running values after each compacted record, and those records come first. `end` has the final values.
/// To leave B out of the records A B C, it joins the ranges `start..after A` and `after B..end`.
fn crc_without(checkpoints: &[(u32, u32)], left_out: &[u64], end: CrcAndBytes) -> CrcAndBytes {
    let (mut kept_crc, mut kept_bytes) = (0, 0);
    let mut append_range = |(from_crc, from_bytes): CrcAndBytes,
                            (to_crc, to_bytes): CrcAndBytes| {
        let bytes = to_bytes.saturating_sub(from_bytes);
        // `append_crc` combines with XOR, so it also removes the bytes before the range from `to_crc`.
        let range_crc = append_crc(from_crc, to_crc, bytes);
        kept_crc = append_crc(kept_crc, range_crc, bytes);
        kept_bytes += bytes;
    };
    let mut kept_range_start = (0, 0);
    let mut before = (0, 0);
    for (record, &(crc, bytes)) in checkpoints.iter().enumerate() {
        let after = (crc, u64::from(bytes));
        let word = left_out.get(record / 64).copied().unwrap_or(0);
        if word & (1 << (record % 64)) != 0 {
            append_range(kept_range_start, before);
            kept_range_start = after;
        }
        before = after;
    }
    append_range(kept_range_start, end);
    (kept_crc, kept_bytes)
}

/// The range of revisions in a unit, and what is needed to derive its part of the hash.
#[derive(Clone)]
struct UnitSpan {
    unit: usize,
    first_revision: i64,
    last_revision: i64,
    has_deletions: bool,
    /// The running CRC and byte count after each compacted record, as far as memory allows.
    checkpoints: Vec<(u32, u32)>,
    /// Whether `checkpoints` lacks a compacted record.
    lacks_checkpoint: bool,
    /// Tracks the gaps in the unit's revisions after the file's compact revision.
    sequence: Option<Sequence>,
}

/// Finds each key's newest record up to the revision `up_to`, and marks the older ones in `superseded`.
struct LatestSink<'a> {
    latest: &'a LatestRecords,
    superseded: &'a SupersededRecords,
    up_to: i64,
    unit: usize,
    record_index: u32,
}

impl<'a> LatestSink<'a> {
    fn new(latest: &'a LatestRecords, superseded: &'a SupersededRecords, up_to: i64) -> Self {
        Self {
            latest,
            superseded,
            up_to,
            unit: 0,
            record_index: 0,
        }
    }

    fn track_newest(&mut self, revision: Revision, key: &[u8]) {
        if revision.main <= self.up_to {
            let position = RecordPosition::new(self.unit, self.record_index, revision.is_tombstone);
            if let Some(older) = self.latest.put(key, position) {
                self.superseded.add(older);
            }
        }
    }
}

impl Sink for LatestSink<'_> {
    fn begin_unit(&mut self, index: usize) {
        self.unit = index;
        self.record_index = 0;
    }

    fn record(&mut self, key: &[u8], head: &[u8], value_bytes: u64) -> Option<FaultKind> {
        if let Some((revision, kv)) = Revision::parse(key).zip(KeyValue::parse(head, value_bytes)) {
            self.track_newest(revision, kv.key);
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
    spans: Vec<UnitSpan>,
    limits: RevisionLimits,
    /// Whether the hash treats the current record as compacted.
    is_compacted: bool,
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
            is_compacted: false,
            checkpoints_left: max_checkpoints,
            latest: LatestSink::new(latest, superseded, limits.up_to),
            prefixes: PrefixTally::default(),
            deletions: 0,
            has_revision_bump: false,
            spans: Vec::new(),
        }
    }

    /// Adds a record to the statistics and to its unit's span. Returns the record's fault, if any. `head` is
    /// the value, or only the start of a very large one.
    fn check(&mut self, key: &[u8], head: &[u8], value_bytes: u64) -> Option<FaultKind> {
        let Some(revision) = Revision::parse(key) else {
            return Some(FaultKind::NotARevision {
                bytes: key.len() as u64,
            });
        };
        self.deletions += u64::from(revision.is_tombstone);
        let unit = self.latest.unit;
        self.is_compacted = revision.main <= self.limits.hash_compact_revision;
        let has_deletions = revision.is_tombstone;
        match self.spans.last_mut().filter(|span| span.unit == unit) {
            Some(span) => {
                span.first_revision = span.first_revision.min(revision.main);
                span.last_revision = span.last_revision.max(revision.main);
                span.has_deletions |= has_deletions;
            }
            None => self.spans.push(UnitSpan {
                unit,
                first_revision: revision.main,
                last_revision: revision.main,
                has_deletions,
                checkpoints: Vec::new(),
                lacks_checkpoint: false,
                sequence: None,
            }),
        }
        let is_revision_bump = value_bytes == 0 && revision.sub == 0 && !revision.is_tombstone;
        if revision.main > self.limits.file_compact_revision
            && let Some(span) = self.spans.last_mut()
        {
            let next = Sequence::from_record(revision, is_revision_bump);
            match &mut span.sequence {
                Some(sequence) => sequence.append(&next),
                None => span.sequence = Some(next),
            }
        }
        let Some(kv) = KeyValue::parse(head, value_bytes) else {
            return Some(FaultKind::NotAKeyValue);
        };
        self.latest.track_newest(revision, kv.key);
        // `snapshot restore --bump-revision` (etcd 3.4.27, 3.5.10, 3.6) writes an empty record at
        // the new revision (`modifyLatestRevision` in etcdutl/snapshot/v3_snapshot.go). etcd treats
        // it as a key with an empty name, so it survives compaction and is hashed.
        if is_revision_bump {
            self.has_revision_bump |= revision.main <= self.latest.up_to;
            return None;
        }
        self.prefixes.add(kv.key, key.len() as u64 + value_bytes, 1);
        let found = kv.mod_revision;
        // A deletion's record holds only the key.
        (!revision.is_tombstone && found != revision.main).then_some(FaultKind::RecordRevision {
            found,
            expected: revision.main,
        })
    }
}

impl Sink for KeySink<'_> {
    fn begin_unit(&mut self, index: usize) {
        self.latest.begin_unit(index);
    }

    fn record(&mut self, key: &[u8], head: &[u8], value_bytes: u64) -> Option<FaultKind> {
        let fault = self.check(key, head, value_bytes);
        self.latest.record_index = self.latest.record_index.saturating_add(1);
        fault
    }

    /// Saves a checkpoint after a compacted record, or sets `lacks_checkpoint` if a limit is reached.
    fn end_record(&mut self, crc: u32, bytes: u64) {
        if self.is_compacted
            && let Some(span) = self.spans.last_mut()
        {
            self.is_compacted = false;
            match u32::try_from(bytes) {
                Ok(bytes) if self.checkpoints_left > 0 && !span.lacks_checkpoint => {
                    self.checkpoints_left -= 1;
                    span.checkpoints.push((crc, bytes));
                }
                _ => span.lacks_checkpoint = true,
            }
        }
    }
}
