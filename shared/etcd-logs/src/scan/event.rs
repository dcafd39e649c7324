// SPDX-License-Identifier: Apache-2.0

use super::matches::{captured, find};
use super::run::Run;
use super::scanner::{OtherMember, Scanner};
use super::tally::Tally;
use super::types::{Line, Writer};
use crate::catalogue::{Candidate, Event, EventKind, OverWhen, version_numbers};
use crate::format::Record;
use crate::line::{Format, sanitize};

impl Scanner<'_> {
    /// Whether a candidate is a routine event that has been seen before and has nothing to resolve.
    #[inline]
    pub(super) fn changes_nothing(&self, candidate: Candidate) -> bool {
        let Candidate::Event(event, _) = candidate else {
            return false;
        };
        self.catalogue
            .event(event)
            .is_some_and(|event| event.event == EventKind::Consistent)
            && self.run.active.0.is_empty()
            && self
                .run
                .events
                .iter()
                .any(|(event, _)| *event == OverWhen::Consistent)
    }

    /// The position of a line with these candidates among the lines of a successful start.
    pub(crate) fn startup_order(&self, candidates: &[Candidate]) -> Option<u8> {
        let orders = candidates.iter().filter_map(|candidate| match *candidate {
            Candidate::Event(event, _) => self.catalogue.event(event)?.startup_order(),
            _ => None,
        });
        orders.min()
    }

    /// Compares the member ID or name in a line with those of the previous lines.
    pub(super) fn other_member(
        &mut self,
        line: &Line<'_>,
        record: &Record<'_>,
    ) -> Option<OtherMember> {
        // etcd logs the ID 0 until it knows its own.
        if let Some(id) = record
            .field("local-member-id")
            .filter(|id| id != "0" && id.len() <= 16)
            && *self.run.member_id.get_or_insert_with(|| id.to_string()) != id
        {
            return Some(OtherMember::Id(id.into_owned()));
        }
        let known = self.identity.name.as_ref()?;
        line.candidates.iter().find_map(|candidate| {
            let Candidate::Event(event, text) = *candidate else {
                return None;
            };
            let event = self
                .catalogue
                .event(event)
                .filter(|event| matches!(event.event, EventKind::Start | EventKind::Identity))?;
            let name = captured(event.texts.get(text..=text)?, record).remove("name")?;
            (sanitize(&name) != *known).then_some(OtherMember::Name)
        })
    }

    /// Applies an event to the current run if `record` contains its text, and returns whether that
    /// explains the line.
    pub(super) fn apply_event(
        &mut self,
        event: usize,
        text: usize,
        line: &Line<'_>,
        record: &Record<'_>,
    ) -> bool {
        let catalogue = self.catalogue;
        let Some(event) = catalogue.event(event) else {
            return false;
        };
        let Some(text) = event
            .texts
            .get(text)
            .filter(|text| find(text, record, &mut |_, _| ()))
        else {
            return false;
        };
        if event.platform.is_some() {
            self.stats.platform = self.stats.platform.or(event.platform);
            return false;
        }
        let number = line.number;
        let values = captured(std::slice::from_ref(text), record);
        let peer = values.get("peer").map(String::as_str);
        self.bare_messages |= record.header.format == Format::Plain
            && text.pattern.find_whole(&record.message, &mut |_, _| ())
            && !line.meta.producer.is_second_hand()
            && event.event != EventKind::Datastore;
        match event.event {
            EventKind::Start => self.start(event.step, number, record),
            EventKind::Ready | EventKind::Datastore => {
                if event.event == EventKind::Datastore {
                    self.run.resolve(catalogue, OverWhen::Datastore, None);
                }
                self.run.resolve(catalogue, OverWhen::Ready, None);
                self.run.become_ready(number, self.time);
            }
            EventKind::ClientWorks => {
                self.run.resolve(catalogue, OverWhen::Ready, None);
                self.run.mark_working();
            }
            EventKind::Defragmented if has_freed_space(record) => {
                self.run.resolve(catalogue, OverWhen::Defragmented, None)
            }
            EventKind::Consistent => {
                self.run.resolve(catalogue, OverWhen::Consistent, None);
                self.run.mark_working();
            }
            EventKind::Leader => {
                self.run.resolve(catalogue, OverWhen::Leader, None);
                self.run.mark_working();
            }
            // A member that shuts down gives up its leader.
            EventKind::Leaderless if self.run.summary.signal.is_none() => {
                let tally = self.run.active.0.entry(catalogue.no_quorum);
                tally
                    .or_insert_with(|| Tally::new(line, self.time, self.file.clone()))
                    .add(line, self.time, 0, None);
            }
            EventKind::Exit if !self.run.crashed() => {
                self.record_failure(number, record, &[], Writer::Supervisor)
            }
            EventKind::PeerActive | EventKind::PeerRemoved => {
                if let Some(peer) = peer {
                    self.run.connect(peer, self.time);
                }
                // If the ID was cut off, assume any peer. The prober reports those that are still down.
                self.run.resolve(
                    catalogue,
                    OverWhen::Peer,
                    peer.or((!record.truncated).then_some("")),
                );
            }
            EventKind::Disarmed => self.run.resolve(catalogue, OverWhen::Disarm, None),
            EventKind::Shutdown if self.run.summary.signal.is_none() => {
                let signal = values.get("signal").map_or("unknown", String::as_str);
                self.run.summary.signal = Some(sanitize(signal));
                self.run.summary.served_seconds = self
                    .time
                    .zip(self.run.ready_time)
                    .map(|(now, ready)| now.duration_since(ready).as_secs());
            }
            _ => {}
        }
        if matches!(event.event, EventKind::Start | EventKind::Identity) {
            let identity = &mut self.identity;
            for (name, slot) in [
                ("name", &mut identity.name),
                ("member", &mut identity.member_id),
                ("cluster", &mut identity.cluster_id),
                ("data_dir", &mut identity.data_dir),
                ("version", &mut identity.version),
            ] {
                if let Some(value) = values.get(name) {
                    *slot = Some(sanitize(value));
                }
            }
            if let Some(version) = values.get("version").and_then(|v| version_numbers(v)) {
                self.run.version = Some(version);
            }
        }
        true
    }

    /// Continues the start that is in progress, or begins a new run.
    fn start(&mut self, step: u8, number: u64, record: &Record<'_>) {
        self.is_hosted |= step == Event::HOST_STEP;
        if !self.run.continues_with(step) {
            if self.stats.starts == 0 {
                self.first_step = step;
            }
            self.stats.starts += 1;
            let mut old = std::mem::replace(&mut self.run, Run::new(self.stats.starts, number));
            self.run.inherit_alarms(self.catalogue, &mut old);
            if step == Event::HOST_STEP || !self.is_hosted {
                self.run.start = Some(self.evidence(number, record));
            }
            self.archive_run(old);
        }
        self.run.step = step;
    }
}

/// Whether a defragmentation shrank the database by about a tenth or more.
fn has_freed_space(record: &Record<'_>) -> bool {
    let bytes = |name| record.field(name)?.parse::<i64>().ok();
    bytes("current-db-size-bytes-diff")
        .zip(bytes("current-db-size-bytes"))
        .is_some_and(|(change, size)| change < size / -10)
}
