// SPDX-License-Identifier: Apache-2.0

//! Applies events, such as a start or an election, to the scanner's current run.
//!
//! A run lasts from one start of the process to its exit. An event's texts are its message patterns, and a
//! candidate is a pattern that may match a line. A problem is `active` until an event *resolves* it.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::join::JITTER_SECONDS;
use super::matches::{captured_values, matches_record};
use super::raft::{leading_member_id, parse_term};
use super::run::{PeerScope, Resolution, Run};
use super::scanner::{OtherMember, Scanner};
use super::tally::Tally;
use super::types::{ExitReporter, Line};
use crate::catalogue::{Candidate, Event, EventKind, ResolvingEvent, parse_version_numbers};
use crate::error::MAX_MEMBERS;
use crate::format::Record;
use crate::line::{Format, sanitize};
use crate::wrapper::Producer;

impl Scanner<'_> {
    /// Whether the scanner can skip this candidate. A healthy member keeps logging successful hash checks and
    /// compactions (`Consistent`). After the first, they matter only if there is a problem to resolve.
    #[inline]
    pub(super) fn can_skip(&self, candidate: Candidate) -> bool {
        let Candidate::Event { index, .. } = candidate else {
            return false;
        };
        let event = self.catalogue.event(index);
        event.is_some_and(|event| event.event == EventKind::Consistent)
            && self.run.active.by_signature.is_empty()
            && self.run.resolution(ResolvingEvent::Consistent).is_some()
    }

    /// If the candidates include a startup message, returns its position in the order that etcd logs them.
    pub(crate) fn startup_order(&self, candidates: &[Candidate]) -> Option<u8> {
        let orders = candidates.iter().filter_map(|candidate| match *candidate {
            Candidate::Event { index, .. } => self.catalogue.event(index)?.startup_order(),
            _ => None,
        });
        orders.min()
    }

    /// Detects a member ID or name that differs from earlier lines. Also records each run's first ID.
    pub(super) fn detect_other_member(
        &mut self,
        line: &Line<'_>,
        record: &Record<'_>,
    ) -> Option<OtherMember> {
        let id_in_message = || leading_member_id(&record.message).map(Into::into);
        let line_id = record.field("local-member-id").or_else(id_in_message);
        // etcd logs the ID 0 until it knows its own, which has at most 16 hexadecimal digits.
        if let Some(id) = line_id.filter(|id| id != "0" && id.len() <= 16) {
            let first_id = self.run.member_id.get_or_insert_with(|| id.to_string());
            if *first_id != id {
                return Some(OtherMember::Id(id.into_owned()));
            }
        }
        let current_name = self.identity.name.as_ref()?;
        for candidate in line.candidates {
            if let Candidate::Event { index, text_index } = *candidate
                && let Some(event) = self.catalogue.event(index)
                && matches!(event.event, EventKind::Start | EventKind::Identity)
                && let Some(text) = event.texts.get(text_index)
                && let Some(name) = captured_values(std::slice::from_ref(text), record).get("name")
                && sanitize(name) != *current_name
            {
                return Some(OtherMember::Name);
            }
        }
        None
    }

    /// Applies an event to the current run if `record` contains its text. Returns whether the event explains
    /// the line, which then counts as recognized and never as an unknown error. A hint at the platform or at
    /// a leader is recorded, but does not explain its line.
    pub(super) fn apply_event(
        &mut self,
        event_index: usize,
        text_index: usize,
        line: &Line<'_>,
        record: &Record<'_>,
    ) -> bool {
        let catalogue = self.catalogue;
        let Some(event) = catalogue.event(event_index) else {
            return false;
        };
        let text = &event.texts[text_index];
        if !matches_record(text, record, &mut |_, _| ()) {
            return false;
        }
        // These do not explain their line, so that a healthy kubelet's log is not taken for a member's.
        if matches!(
            event.event,
            EventKind::KubeletStarted | EventKind::PodStarting
        ) {
            if line.meta.producer == Producer::Starter {
                self.update_run(event, &BTreeMap::new(), line, record);
            }
            return false;
        }
        if event.platform.is_some() {
            self.stats.platform = self.stats.platform.or(event.platform);
            return false;
        }
        if event.event == EventKind::LeaderActivity {
            self.run.mark_leader_seen(catalogue, self.time);
            return false;
        }
        let values = captured_values(std::slice::from_ref(text), record);
        // If one of etcd's own messages appears without a time and level, this log is known to omit both.
        // k3s and RKE2 write the `Datastore` messages, and Talos the `Configured` ones.
        self.has_bare_messages |= record.header.format == Format::Plain
            && text.pattern.matches_whole(&record.message, &mut |_, _| ())
            && !line.meta.producer.is_other_program_about_etcd()
            && !matches!(event.event, EventKind::Datastore | EventKind::Configured);
        self.update_run(event, &values, line, record);
        if event.event == EventKind::Identity
            && let Some(id) = values.get("member")
            // With a write-ahead log, etcd says "restarting" instead.
&& (record.message.starts_with("starting member ") || record.message.starts_with("starting local member"))
        {
            self.note_empty_start(id);
        }
        if matches!(event.event, EventKind::Start | EventKind::Identity) {
            self.update_identity(&values);
        }
        true
    }

    /// Makes the change that `event` reports. `values` are those captured from its line, by name.
    fn update_run(
        &mut self,
        event: &Event,
        values: &BTreeMap<&str, String>,
        line: &Line<'_>,
        record: &Record<'_>,
    ) {
        let (catalogue, line_number, time) = (self.catalogue, line.number, self.time);
        match event.event {
            EventKind::Start => self.apply_start(event.step, line_number, record),
            // `Datastore` means that k3s or RKE2 accepted its member, which must therefore be ready.
            EventKind::Ready | EventKind::Datastore => {
                if event.event == EventKind::Datastore {
                    self.resolve(ResolvingEvent::Datastore);
                }
                self.resolve(ResolvingEvent::Ready);
                self.run.mark_ready(line_number, time);
            }
            EventKind::ClientWorks => {
                self.resolve(ResolvingEvent::Ready);
                self.run.mark_working();
            }
            EventKind::Defragmented if has_freed_space(record) => {
                self.resolve(ResolvingEvent::Defragmented)
            }
            EventKind::Consistent => {
                self.resolve(ResolvingEvent::Consistent);
                self.run.mark_working();
                self.check_signs_of_work(line.text);
            }
            EventKind::Leader if !self.is_outdated(record, self.run.leadership.leaderless_at) => {
                // Every leader is a voter, so a list without it comes from before a gap in the log.
                if let Some(Ok(leader)) = values.get("leader").map(|it| u64::from_str_radix(it, 16))
                    && !self.voters.contains(&leader)
                {
                    self.voters.clear();
                }
                self.resolve(ResolvingEvent::Leader);
                self.run.mark_leader_seen(catalogue, time);
                self.run.leadership.elected_term = parse_term(&record.message);
                self.run.mark_working();
            }
            EventKind::Leaderless => self.count_leaderless(line, record),
            // A member fails to publish (register itself) if it has no leader, but also if it is far behind
            // its leader. The timeout therefore counts only if no leader is known.
            EventKind::PublishTimeout if self.run.leadership.has_leader != Some(true) => {
                self.count_leaderless(line, record)
            }
            EventKind::SnapshotApplied => self.resolve(ResolvingEvent::Applied),
            EventKind::Configured => self.resolve(ResolvingEvent::Configured),
            EventKind::KubeletStarted => self.resolve(ResolvingEvent::Kubelet),
            EventKind::PodStarting => self.resolve(ResolvingEvent::Pod),
            EventKind::Voters => {
                let ids = values.get("voters").map_or("", String::as_str).split(' ');
                let ids = ids.filter_map(|id| id.parse::<u64>().ok());
                self.voters = ids.take(MAX_MEMBERS).collect();
                let (signatures, voters) = (self.catalogue.signatures(), &self.voters);
                self.run.active.by_signature.retain(|index, tally| {
                    signatures[*index].id != "zombie-members" || tally.remains_without(voters)
                });
            }
            EventKind::Exit if !self.run.crashed() && !self.is_server_stopping() => {
                // The supervisor gives no reason, so the list of matched signatures is empty.
                self.record_failure(line_number, record, &[], ExitReporter::Supervisor)
            }
            EventKind::PeerActive | EventKind::PeerRemoved => {
                let peers = match values.get("peer") {
                    Some(peer) => {
                        self.run.mark_peer_connected(peer, time);
                        PeerScope::One(peer.clone())
                    }
                    // The ID was cut off. Resolve all peers' problems: etcd will repeat any that remain.
                    None if record.truncated => PeerScope::All,
                    None => PeerScope::UNNAMED,
                };
                let event = ResolvingEvent::Peer;
                let resolution = Resolution { event, peers, time };
                self.run.apply_resolution(catalogue, &resolution);
            }
            EventKind::Disarmed => self.resolve(ResolvingEvent::Disarm),
            // Ignore k3s and RKE2, which use `--force-new-cluster` on a temporary copy at every start.
            EventKind::EntriesDiscarded if !self.has_rancher_starts => {
                self.identity.has_discarded_entries = true;
            }
            EventKind::Shutdown if self.run.summary.signal.is_none() => {
                // Drop a "no quorum" problem that has only just begun. A leader that stops hands over its role,
                // so the unfinished election does not show a lost quorum.
                let active = &mut self.run.active.by_signature;
                let no_quorum = self.catalogue.no_quorum_index;
                if let Some(since) = active.get(&no_quorum).and_then(Tally::first_time)
                    && let Some(now) = self.time
                    && self.run.leadership.leader_seen_at.is_some()
                    && now.duration_since(since).as_secs() < JITTER_SECONDS
                {
                    active.remove(&no_quorum);
                }
                if record.message.starts_with("Stopping ") {
                    self.forget_exit_before_stop();
                }
                let signal = values.get("signal").map_or("unknown", String::as_str);
                self.run.summary.signal = Some(sanitize(signal));
                let uptime = self.time_since(self.run.ready_time);
                self.run.summary.served_seconds = uptime.map(|uptime| uptime.as_secs());
            }
            _ => {}
        }
    }

    /// Records a start without data. If an earlier run had the same ID, the member was wiped: removing it and
    /// adding it again would have given it a new ID.
    fn note_empty_start(&mut self, id: &str) {
        // Some log collectors store each line twice.
        if std::mem::replace(&mut self.run.has_started_empty, true) {
            return;
        }
        let earlier_runs = self.previous_run.iter().chain(&self.run_before_start);
        let mut earlier_ids = earlier_runs.flat_map(|run| &run.member_id);
        if earlier_ids.any(|it| it == id) || self.identity.member_id.as_deref() == Some(id) {
            self.identity.wiped_member_id = Some(sanitize(id));
        }
        self.identity.empty_start_id = Some(sanitize(id));
        self.identity.has_discarded_entries = false;
    }

    /// systemd logs a stop after it has sent the signal, so k3s can report its exit first. It logs no stop of a
    /// process that has exited by itself.
    fn forget_exit_before_stop(&mut self) {
        const LEASE_LOST: &str = "lease-lost";
        let failure = &mut self.run.summary.failure;
        if failure
            .take_if(|it| {
                it.reporter != ExitReporter::Supervisor && it.ids.iter().all(|id| id == LEASE_LOST)
            })
            .is_some()
        {
            let signatures = self.catalogue.signatures();
            self.run
                .active
                .by_signature
                .retain(|index, _| signatures[*index].id != LEASE_LOST);
        }
    }

    fn update_identity(&mut self, values: &BTreeMap<&str, String>) {
        let identity = &mut self.identity;
        for (name, slot) in [
            ("name", &mut identity.name),
            ("member", &mut identity.member_id),
            ("cluster", &mut identity.cluster_id),
            ("data_dir", &mut identity.data_dir),
            ("client_urls", &mut identity.client_urls),
            ("version", &mut identity.version),
        ] {
            if let Some(value) = values.get(name) {
                // etcd logs the ids as 0 if its write-ahead log is empty.
                let is_no_id = matches!(name, "member" | "cluster") && value == "0";
                *slot = (!is_no_id).then(|| sanitize(value));
            }
        }
        if let Some(version) = values.get("version").and_then(|v| parse_version_numbers(v)) {
            self.run.version = Some(version);
        }
    }

    fn resolve(&mut self, event: ResolvingEvent) {
        self.run.resolve(self.catalogue, event, self.time);
    }

    /// Whether the line is slightly older than `time`, and was therefore logged out of order. Only
    /// zap's times are precise enough to compare.
    fn is_outdated(&self, record: &Record<'_>, time: Option<Timestamp>) -> bool {
        let is_within_jitter = |(line_time, other): (Timestamp, Timestamp)| {
            line_time < other && other.duration_since(line_time).as_secs() <= JITTER_SECONDS
        };
        record.header.format.is_zap() && self.time.zip(time).is_some_and(is_within_jitter)
    }

    /// Counts a line that shows no leader as "no quorum", unless it is out of order or follows a shutdown.
    fn count_leaderless(&mut self, line: &Line<'_>, record: &Record<'_>) {
        // A member that shuts down gives up its leader.
        if self.run.summary.signal.is_some()
            || self.is_outdated(record, self.run.leadership.leader_seen_at)
        {
            return;
        }
        let leadership = &mut self.run.leadership;
        leadership.mark_leaderless(self.time);
        // Record the term as leaderless, except from a `MsgVote`, which may elect a leader for its term.
        if let Some(term) = parse_term(&record.message)
            && !record.message.contains("MsgVote")
        {
            leadership.leaderless_term = leadership.leaderless_term.max(Some(term));
        }
        let active = &mut self.run.active.by_signature;
        let time = self.time;
        let entry = active.entry(self.catalogue.no_quorum_index);
        let tally = entry.or_insert_with(|| Tally::new(line, time, self.file.clone()));
        tally.add(line, time, /* text_index */ 0, /* peer */ None);
    }

    /// Continues the start that is in progress, or begins a new run. `step` is the position of the message
    /// among those that one start prints.
    fn apply_start(&mut self, step: u8, line_number: u64, record: &Record<'_>) {
        self.has_rancher_starts |= step == Event::RANCHER_START_STEP;
        if !self.run.is_starting_before_step(step) {
            if self.stats.starts == 0 {
                self.first_start_step = step;
            }
            self.stats.starts += 1;
            let mut previous_run =
                std::mem::replace(&mut self.run, Run::new(self.stats.starts, line_number));
            self.run.first_start_step = step;
            self.run.inherit_alarms(self.catalogue, &mut previous_run);
            // k3s and RKE2 can restart etcd without exiting. In their logs, only a start of k3s or RKE2
            // itself counts towards a restart loop.
            if step == Event::RANCHER_START_STEP || !self.has_rancher_starts {
                self.run.start = Some(self.evidence(line_number, record));
            }
            self.archive_run(previous_run);
        }
        self.run.start_step = step;
    }
}

/// Whether a defragmentation freed more than a tenth of the new size. The logged change is then negative.
fn has_freed_space(record: &Record<'_>) -> bool {
    let bytes = |name| record.field(name)?.parse::<i64>().ok();
    bytes("current-db-size-bytes-diff")
        .zip(bytes("current-db-size-bytes"))
        .is_some_and(|(change, size)| change < -(size / 10))
}
