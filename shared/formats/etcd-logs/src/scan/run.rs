// SPDX-License-Identifier: Apache-2.0

//! Tracks which problems are active and which are resolved during one run of the etcd process.
//!
//! A signature is a known problem in the catalogue, and its tally counts the log lines that show it. A
//! tally is active until an event resolves it: an election resolves "no leader", for example.
//!
//! One run can be spread over several segments of a log, such as rotated files. Each segment is scanned
//! alone, and [`Run::append`] joins the results.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::raft::Leadership;
use super::tally::{MAX_PEERS, Tallies};
use super::types::{Evidence, PanicTrace, RunSummary};
use super::unknown_errors::UnknownErrors;
use crate::catalogue::{Catalogue, ResolvingEvent, Signature};

/// The maximum age of a probe result when etcd logs it. etcd probes a peer every four seconds, and the
/// response takes some time too.
const PROBE_LAG: SignedDuration = SignedDuration::from_secs(6);

/// The letter of the catalogue's group of signatures about performance and peers.
pub(super) const PEER_GROUP: char = 'H';
/// The limit on `Run::resolutions`. It has room for one per peer, and for the events that name no peer.
const MAX_RESOLUTIONS: usize = 2 * MAX_PEERS;

/// The events that can end an alarm. `Datastore` means that k3s or RKE2 accepted its member, and
/// `Consistent` that a hash check or a compaction succeeded.
const ALARM_EVENTS: [ResolvingEvent; 4] = [
    ResolvingEvent::Disarm,
    ResolvingEvent::Datastore,
    ResolvingEvent::Defragmented,
    ResolvingEvent::Consistent,
];

/// The peers whose problems an event resolves. Every scope includes the problems that name no peer.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum PeerScope {
    All,
    One(String),
}

impl PeerScope {
    /// Only the problems that name no peer, because no peer has an empty ID.
    pub(super) const UNNAMED: Self = Self::One(String::new());
}

/// The latest occurrence of an event that resolves problems.
#[derive(Clone, Debug)]
pub(super) struct Resolution {
    pub(super) event: ResolvingEvent,
    pub(super) peers: PeerScope,
    pub(super) time: Option<Timestamp>,
}

/// The scanner's state for one run of the process, from its start to its exit.
#[derive(Clone, Debug, Default)]
pub(super) struct Run {
    pub(super) summary: RunSummary,
    /// The first line. `None` if the log lacks the start, or if k3s or RKE2 only restarted etcd.
    pub(super) start: Option<Evidence>,
    /// etcd prints its start messages in a fixed order, and a step is a position in that order. This is the
    /// latest step that `Scanner::apply_start` saw, or 0 before any.
    pub(super) start_step: u8,
    pub(super) first_start_step: u8,
    pub(super) active: Tallies,
    pub(super) resolved: Tallies,
    pub(super) panics: Vec<PanicTrace>,
    /// The scanner saw a routine line after the last fatal line, so the next fatal line is a new failure.
    pub(super) continued_after_failure: bool,
    pub(super) version: Option<[u16; 3]>,
    /// The `local-member-id` in the run's lines.
    pub(super) member_id: Option<String>,
    /// Whether etcd announced a start without a WAL.
    pub(super) has_started_empty: bool,
    pub(super) ready_time: Option<Timestamp>,
    /// The events that resolved problems. They also apply to other segments of the same run.
    pub(super) resolutions: Vec<Resolution>,
    pub(super) leadership: Leadership,
    pub(super) unknown_errors: UnknownErrors,
    /// When each peer was last connected, unless it was lost since.
    pub(super) connected: BTreeMap<String, Timestamp>,
}

impl Run {
    pub(super) fn new(number: u64, line: u64) -> Self {
        Self {
            summary: RunSummary {
                number,
                first_line: line,
                last_line: line,
                ..RunSummary::default()
            },
            ..Self::default()
        }
    }

    pub(super) fn crashed(&self) -> bool {
        self.summary.failure.is_some()
    }

    pub(super) fn has_start_ended(&self) -> bool {
        self.summary.ready_line.is_some() || self.crashed()
    }

    /// Whether a start message at `step` continues this run's start, instead of beginning a new run.
    pub(super) fn is_starting_before_step(&self, step: u8) -> bool {
        self.start_step > 0 && step > self.start_step && !self.has_start_ended()
    }

    /// Notes that the member serves clients, which implies a leader and clears any earlier failure.
    pub(super) fn mark_ready(&mut self, line: u64, time: Option<Timestamp>) {
        self.summary.ready_line = Some(line);
        self.summary.failure = None;
        self.summary.unreadable_warnings = 0;
        self.ready_time = time;
        self.unknown_errors.resolve_all_but_membership();
        self.leadership.has_leader = Some(true);
        self.mark_working();
    }

    pub(super) fn mark_working(&mut self) {
        self.summary.works = true;
        self.summary.has_client_panic = false;
        self.summary.unmatched_warnings = 0;
        self.summary.unmatched_error = None;
    }

    /// Records that the member had a leader at `time`, and resolves the problems of having none.
    pub(super) fn mark_leader_seen(&mut self, catalogue: &Catalogue, time: Option<Timestamp>) {
        if self.leadership.is_leaderless() {
            self.resolve(catalogue, ResolvingEvent::Leader, time);
        }
        (self.leadership.has_leader, self.leadership.leader_seen_at) = (Some(true), time);
    }

    pub(super) fn resolution(&self, event: ResolvingEvent) -> Option<&Resolution> {
        self.resolutions.iter().find(|known| known.event == event)
    }

    /// Takes over the alarms of an earlier run, because alarms survive a restart. If an event in this run
    /// ended an alarm, that alarm is resolved in `earlier` instead.
    pub(super) fn inherit_alarms(&mut self, catalogue: &Catalogue, earlier: &mut Self) {
        for event in ALARM_EVENTS {
            if let Some(resolution) = self.resolution(event) {
                earlier.resolve(catalogue, event, resolution.time);
            } else if let Some(resolution) = earlier.resolution(event) {
                // Keep the event. It may end an alarm of a still older run, whose segment is joined later.
                self.resolutions.push(resolution.clone());
            }
        }
        let is_alarm = |index: &usize| catalogue.signatures()[*index].is_alarm();
        let (alarms, rest) = std::mem::take(&mut earlier.active.by_signature)
            .into_iter()
            .partition(|(index, _)| is_alarm(index));
        earlier.active.by_signature = rest;
        let newer_tallies = std::mem::replace(
            &mut self.active,
            Tallies {
                by_signature: alarms,
            },
        );
        self.active.absorb(newer_tallies);
        // If the earlier run freed space but logged no disarm, its NOSPACE alarm may still be active too.
        self.summary.awaits_disarm |= earlier.summary.awaits_disarm;
    }

    /// Adds a later segment of the same run. `overlaps` means that it starts before this one ends.
    pub(super) fn append(&mut self, catalogue: &Catalogue, mut later: Self, overlaps: bool) {
        // The events of `later` apply to this segment's problems. If the segments overlap in time, this
        // segment's events apply to `later` too, and no event resolves a problem that was logged after it.
        for resolution in &self.resolutions {
            if overlaps && resolution.time.is_some() {
                later.resolve_until(catalogue, resolution, resolution.time);
            }
        }
        for resolution in &later.resolutions {
            self.record_resolution(resolution);
            let until = if overlaps { resolution.time } else { None };
            self.resolve_until(catalogue, resolution, until);
        }

        // Take over the signs that the member works.
        if later.leadership.leader_seen_at > self.leadership.leaderless_at {
            self.mark_leader_seen(catalogue, later.leadership.leader_seen_at);
        }
        if let Some(line) = later.summary.ready_line {
            self.mark_ready(line, later.ready_time);
        }
        if later.summary.works {
            self.mark_working();
        }

        self.summary.awaits_disarm |= later.summary.awaits_disarm;
        self.summary.has_client_panic |= later.summary.has_client_panic;
        // Take over the problems, unless they are the expected ones of a shutdown: this segment logged a
        // signal, and `later` neither became ready nor crashed.
        if self.summary.signal.is_none() || later.has_start_ended() {
            self.active.absorb(later.active);
            self.unknown_errors.append(later.unknown_errors);
            self.resolved.absorb(later.resolved);
            self.summary.unreadable_warnings += later.summary.unreadable_warnings;
            self.summary.unmatched_warnings += later.summary.unmatched_warnings;
            let earlier_error = self.summary.unmatched_error.take();
            self.summary.unmatched_error = later.summary.unmatched_error.or(earlier_error);
            self.summary.signal = later.summary.signal;
            self.summary.served_seconds = later.summary.served_seconds;
        }

        // Take over the exit.
        match (&mut self.summary.failure, later.summary.failure) {
            // A failure that matches no signature does not replace an earlier failure.
            (Some(failure), Some(next)) if next.ids.is_empty() => failure.panicked |= next.panicked,
            (failure, Some(next)) => *failure = Some(next),
            (_, None) => {}
        }
        if !later.panics.is_empty() {
            self.panics = later.panics;
        }

        // Where the times overlap, raft's terms show whether the last election succeeded.
        self.leadership.merge(later.leadership);
        if overlaps && self.leadership.last_election_succeeded() {
            let seen_at = self.leadership.leader_seen_at;
            self.resolve(catalogue, ResolvingEvent::Leader, seen_at);
        }
        self.summary.last_line = later.summary.last_line;
        self.member_id = later.member_id.or(self.member_id.take());
    }

    /// Whether this etcd logs alarms, as releases up to 3.5 do. If the version is unknown, an active
    /// `alarm-raised` problem is the proof.
    fn logs_alarms(&self, catalogue: &Catalogue) -> bool {
        let mut active = self.active.signature_indexes();
        match self.version {
            Some(version) => version < [3, 6, 0],
            None => active.any(|index| catalogue.signatures()[index].id == "alarm-raised"),
        }
    }

    pub(super) fn mark_peer_connected(&mut self, peer: &str, time: Option<Timestamp>) {
        if let Some(time) = time
            && (self.connected.len() < MAX_PEERS || self.connected.contains_key(peer))
        {
            self.connected.insert(peer.to_owned(), time);
        }
    }

    /// Whether a line of `signature` may report a probe from before `peer` connected.
    pub(super) fn is_stale_probe(
        &self,
        signature: &Signature,
        peer: &str,
        time: Option<Timestamp>,
    ) -> bool {
        // No field marks probes, so any periodic signature of this group counts, such as `peer-unhealthy`.
        let is_probe = signature.group == PEER_GROUP && signature.repeats_seconds.is_some();
        let times = self.connected.get(peer).zip(time);
        is_probe && times.is_some_and(|(since, time)| time.duration_since(*since) <= PROBE_LAG)
    }

    /// Resolves the problems that `event` ends, whichever peer they name.
    pub(super) fn resolve(
        &mut self,
        catalogue: &Catalogue,
        event: ResolvingEvent,
        time: Option<Timestamp>,
    ) {
        let peers = PeerScope::All;
        self.apply_resolution(catalogue, &Resolution { event, peers, time });
    }

    pub(super) fn apply_resolution(&mut self, catalogue: &Catalogue, resolution: &Resolution) {
        self.record_resolution(resolution);
        self.resolve_until(catalogue, resolution, /* until */ None);
    }

    fn record_resolution(&mut self, new: &Resolution) {
        let is_same = |it: &&mut Resolution| it.event == new.event && it.peers == new.peers;
        if let Some(known) = self.resolutions.iter_mut().find(is_same) {
            known.time = known.time.max(new.time);
        } else if self.resolutions.len() < MAX_RESOLUTIONS {
            self.resolutions.push(new.clone());
        }
    }

    /// Resolves the problems that `resolution` ends, except those that were logged after `until`.
    fn resolve_until(
        &mut self,
        catalogue: &Catalogue,
        resolution: &Resolution,
        until: Option<Timestamp>,
    ) {
        let event = resolution.event;
        match event {
            ResolvingEvent::Disarm | ResolvingEvent::Datastore => {
                self.summary.awaits_disarm = false
            }
            // Forget unknown errors when a peer returns, because etcd 3.4 logs the broken streams of a
            // restarting peer as errors.
            ResolvingEvent::Peer => {
                self.summary.unmatched_error = None;
                self.unknown_errors.resolve_peer_errors();
            }
            // These events only suggest that an alarm has ended. If etcd logs alarms, wait for it to say so.
            ResolvingEvent::Defragmented | ResolvingEvent::Consistent
                if self.logs_alarms(catalogue) =>
            {
                return;
            }
            _ => {}
        }
        let mut ended = Vec::new();
        for (&index, tally) in &mut self.active.by_signature {
            let signature = &catalogue.signatures()[index];
            let is_ended_by_event = signature.resolved_by.contains(&event) && !signature.persists;
            let has_recurred = until.is_some() && tally.last_time() > until;
            if !is_ended_by_event || has_recurred {
                continue;
            }
            let has_ended_for_all_peers = match &resolution.peers {
                PeerScope::All => true,
                PeerScope::One(id) => tally.resolve_peer(id),
            };
            if has_ended_for_all_peers {
                ended.push(index);
            }
        }
        for index in ended {
            if let Some(tally) = self.active.by_signature.remove(&index) {
                self.resolved.merge(index, tally);
                // Freed space does not prove that the NOSPACE alarm was disarmed.
                self.summary.awaits_disarm |= event == ResolvingEvent::Defragmented;
            }
        }
    }
}

impl Tallies {
    pub(super) fn absorb_run(&mut self, run: Option<Run>) {
        if let Some(run) = run {
            self.absorb(run.resolved);
            self.absorb(run.active);
        }
    }
}
