// SPDX-License-Identifier: Apache-2.0

//! Counts the lines that match each signature (a known problem), and keeps a few of them as evidence.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use jiff::{SignedDuration, Timestamp};

use super::matches::captured_values;
use super::start_error::unquote;
use super::types::{Evidence, Hit, Line};
use crate::catalogue::{Catalogue, START_GROUP, Signature};
use crate::format::{Header, Record};
use crate::line::{hide_user_info, sanitize, truncate};

/// The most peers, and the most clients, that a tally remembers.
pub(super) const MAX_PEERS: usize = 32;
const MAX_RECENT_TIMES: usize = 8;
/// Lines are frequent if [`MAX_RECENT_TIMES`] of them fall within this time.
const FREQUENT_WITHIN_SECONDS: i64 = 3600;
/// Five times the duration from which etcd logs a request.
const FAR_TOO_SLOW: SignedDuration = SignedDuration::from_millis(500);
const MAX_SAMPLE_BYTES: usize = 8 * 1024;

/// A copy of a line. An incident repeats a message millions of times, so evidence and captured values
/// are extracted only from the few lines that are still kept at the end.
#[derive(Clone, Debug)]
struct Sample {
    file: Option<String>,
    number: u64,
    time: Option<Timestamp>,
    header: Header,
    text: String,
}

impl Sample {
    fn record(&self) -> Record<'_> {
        Record::parse(&self.text, self.header)
    }

    fn evidence(&self) -> Evidence {
        Evidence {
            file: self.file.clone(),
            line: self.number,
            time: self.time,
            text: self.record().summary(),
        }
    }
}

/// The lines that matched one signature between a start of etcd and its exit.
#[derive(Clone, Debug)]
pub(super) struct Tally {
    pub(super) count: u64,
    first: Sample,
    /// The last line that each of the signature's patterns matched, with the pattern's index,
    /// oldest first. One is kept for each pattern, because they capture different values.
    latest: Vec<(usize, Sample)>,
    peers: BTreeSet<String>,
    clients: BTreeSet<String>,
    has_lines_without_peer: bool,
    /// The indexes of other signatures that matched the same lines.
    pub(super) co_occurring: BTreeSet<usize>,
    recent: VecDeque<Timestamp>,
    serious_at: Option<Timestamp>,
}

impl Tally {
    /// Forgets these peers, and returns whether any line is about another.
    pub(super) fn remains_without(&mut self, peers: &[u64]) -> bool {
        self.peers
            .retain(|it| !u64::from_str_radix(it, 16).is_ok_and(|id| peers.contains(&id)));
        self.has_lines_without_peer || !self.peers.is_empty()
    }

    /// Starts a tally with `line` as its first evidence. Call [`Self::add`] to count that line.
    pub(super) fn new(line: &Line<'_>, time: Option<Timestamp>, file: Option<String>) -> Self {
        Self {
            count: 0,
            first: Sample {
                file,
                number: line.number,
                time,
                header: line.meta.header,
                text: truncate(line.text, MAX_SAMPLE_BYTES).to_owned(),
            },
            latest: Vec::new(),
            peers: BTreeSet::new(),
            clients: BTreeSet::new(),
            has_lines_without_peer: false,
            co_occurring: BTreeSet::new(),
            recent: VecDeque::new(),
            serious_at: None,
        }
    }

    /// Counts a line that matched the signature's pattern at `pattern_index`.
    pub(super) fn add(
        &mut self,
        line: &Line<'_>,
        time: Option<Timestamp>,
        pattern_index: usize,
        peer: Option<&str>,
    ) {
        self.count += 1;
        if let Some(time) = time {
            self.note_time(time);
        }
        // This pattern's sample must be the last in `latest`, where it is overwritten to reuse its memory.
        // A new sample starts as a copy of `first`, of which only the file name remains.
        let last_sample = self.latest.last();
        if last_sample.is_none_or(|(last, _)| *last != pattern_index) {
            self.set_latest_sample(pattern_index, self.first.clone());
        }
        if let Some((_, sample)) = self.latest.last_mut() {
            (sample.number, sample.time, sample.header) = (line.number, time, line.meta.header);
            truncate(line.text, MAX_SAMPLE_BYTES).clone_into(&mut sample.text);
        }
        match peer {
            Some(peer) => self.note_peer(peer),
            None => self.has_lines_without_peer = true,
        }
    }

    fn set_latest_sample(&mut self, pattern_index: usize, sample: Sample) {
        self.latest.retain(|(known, _)| *known != pattern_index);
        self.latest.push((pattern_index, sample));
    }

    pub(super) fn note_time(&mut self, time: Timestamp) {
        if self.recent.len() == MAX_RECENT_TIMES {
            self.recent.pop_front();
        }
        self.recent.push_back(time);
        self.note_frequency();
    }

    fn note_frequency(&mut self) {
        if let Some(last) = self.recent.get(MAX_RECENT_TIMES - 1)
            && last.as_second() - self.recent[0].as_second() <= FREQUENT_WITHIN_SECONDS
        {
            self.serious_at = Some(*last);
        }
    }

    /// Judges the slow request that was just added. A duration that was cut off may have been long.
    pub(super) fn note_duration(&mut self, signature: &Signature, record: &Record<'_>) {
        // This spares the parsing during an incident, when the lines are frequent anyway.
        if self.serious_at == self.last_time() {
            return;
        }
        let took = captured_values(&signature.texts, record).remove("took");
        let took = took.map(Into::into).or_else(|| record.field("duration"));
        let took = took.and_then(|it| it.parse::<SignedDuration>().ok());
        if took.is_none_or(|took| took >= FAR_TOO_SLOW) {
            self.serious_at = self.last_time();
        }
    }

    fn note_peer(&mut self, peer: &str) {
        if self.peers.len() < MAX_PEERS && !self.peers.contains(peer) {
            self.peers.insert(sanitize(peer));
        }
    }

    /// Notes that `peer` is reachable again. Returns whether that resolves the problem: no other peer is
    /// left, and some line named either this peer or none.
    pub(super) fn resolve_peer(&mut self, peer: &str) -> bool {
        if self.peers.iter().any(|other| other != peer) {
            self.peers.remove(peer);
            return false;
        }
        // The last peer is kept, because the resolved finding should still name it.
        self.peers.contains(peer) || self.has_lines_without_peer
    }

    pub(super) fn note_client(&mut self, host: &str) {
        if self.clients.len() < MAX_PEERS && !self.clients.contains(host) {
            self.clients.insert(sanitize(host));
        }
    }

    pub(super) fn last_time(&self) -> Option<Timestamp> {
        self.recent.back().copied()
    }

    pub(super) fn first_time(&self) -> Option<Timestamp> {
        self.first.time
    }

    fn merge(&mut self, mut later: Self) {
        // Parts of a log can overlap in time. The tally that ends last supplies the latest samples.
        if later.last_time().is_some() && later.last_time() < self.last_time() {
            std::mem::swap(self, &mut later);
        }
        if later.first_time().is_some() && later.first_time() < self.first_time() {
            self.first = later.first;
        }
        later.clients.iter().for_each(|host| self.note_client(host));
        self.count += later.count;
        self.has_lines_without_peer |= later.has_lines_without_peer;
        self.co_occurring.extend(later.co_occurring);
        for (pattern_index, sample) in later.latest {
            self.set_latest_sample(pattern_index, sample);
        }
        later.peers.iter().for_each(|peer| self.note_peer(peer));
        self.recent.extend(later.recent);
        self.recent.make_contiguous().sort_unstable();
        self.recent
            .drain(..self.recent.len().saturating_sub(MAX_RECENT_TIMES));
        self.serious_at = self.serious_at.max(later.serious_at);
        self.note_frequency();
    }

    /// Converts the tally to a `Hit`, its form in the scan's result. Returns `None` if it counted no line.
    fn into_hit(
        mut self,
        catalogue: &Catalogue,
        signature: usize,
        is_resolved: bool,
    ) -> Option<Hit> {
        let signatures = catalogue.signatures();
        let signature = signatures.get(signature)?;
        // Remove passwords from URLs before capturing values. A password is recognized by the `@` after it,
        // and a captured value may end before that `@`.
        for (_, sample) in &mut self.latest {
            sample.text = hide_user_info(&sample.text);
        }
        let records = self.latest.iter().map(|(_, sample)| sample.record());
        let values = records.flat_map(|record| captured_values(&signature.texts, &record));
        let co_occurring = self.co_occurring.iter();
        let is_generic = |index: usize| signature.texts.get(index).is_some_and(|it| it.is_generic);
        let lacks_reason = self.latest.iter().all(|(index, _)| is_generic(*index));
        Some(Hit {
            id: signature.id.clone(),
            count: self.count,
            first: self.first.evidence(),
            last: self.latest.last().map(|(_, sample)| sample.evidence())?,
            captured: values
                .map(|(name, value)| match signature.group {
                    START_GROUP => (name.to_owned(), sanitize(unquote(&value))),
                    _ => (name.to_owned(), sanitize(&value)),
                })
                .collect(),
            peers: self.peers.into_iter().collect(),
            clients: self.clients.into_iter().collect(),
            together_with: co_occurring.map(|&it| signatures[it].id.clone()).collect(),
            is_resolved,
            recent: self.recent.into(),
            serious_at: self.serious_at,
            lacks_reason,
        })
    }
}

/// Tallies by the index of their signature in the catalogue.
#[derive(Clone, Debug, Default)]
pub(super) struct Tallies {
    pub(super) by_signature: BTreeMap<usize, Tally>,
}

impl Tallies {
    pub(super) fn merge(&mut self, signature: usize, tally: Tally) {
        match self.by_signature.get_mut(&signature) {
            Some(known) => known.merge(tally),
            None => {
                self.by_signature.insert(signature, tally);
            }
        }
    }

    pub(super) fn absorb(&mut self, later: Self) {
        for (signature, tally) in later.by_signature {
            self.merge(signature, tally);
        }
    }

    pub(super) fn into_hits(
        self,
        catalogue: &Catalogue,
        is_resolved: bool,
    ) -> impl Iterator<Item = Hit> {
        self.by_signature
            .into_iter()
            .filter_map(move |(signature, tally)| tally.into_hit(catalogue, signature, is_resolved))
    }

    pub(super) fn signature_indexes(&self) -> impl Iterator<Item = usize> {
        self.by_signature.keys().copied()
    }

    pub(super) fn last_time(&self) -> Option<Timestamp> {
        self.by_signature
            .values()
            .filter_map(Tally::last_time)
            .max()
    }
}
