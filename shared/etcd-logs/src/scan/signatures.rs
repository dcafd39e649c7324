// SPDX-License-Identifier: Apache-2.0

//! Counts the signatures (known problems) in each log line, and records the line with which a
//! process exits. A *run* is the part of the log from one start of etcd to the next.
//!
//! A line's *producer* is the program that wrote it. `Client` is a Kubernetes component, `Supervisor` is
//! systemd, and `Rancher` stands for k3s and RKE2. A signature's *texts* are the patterns of its messages.

use std::borrow::Cow;

use jiff::{SignedDuration, Timestamp};

use super::matches::{PEER_FIELDS, captured_values, matches_fragment, matches_record};
use super::run::PEER_GROUP;
use super::scanner::Scanner;
use super::tally::Tally;
use super::types::{Evidence, ExitReporter, Failure, Line, PanicTrace, SignatureMatch};
use crate::catalogue::{
    Candidate, NO_LEADER, Platform, ResolvingEvent, Severity, Signature, TextKind,
};
use crate::format::Record;
use crate::line::{Format, Level, sanitize};
use crate::wrapper::Producer;

/// The catalogue gives the problems that always end etcd a `rank` up to this, whatever their log level.
const LAST_FATAL_RANK: u8 = 20;
/// The catalogue's group of signatures about member and cluster IDs.
const IDENTITY_GROUP: char = 'E';
/// The catalogue's group of signatures about TLS, the network and the operating system.
const NETWORK_GROUP: char = 'I';
/// The number of panics that are kept for each run.
const MAX_PANICS: usize = 4;
/// How long after one defragmentation the NOSPACE alarm may stay active without being a problem.
const DISARM_DELAY: SignedDuration = SignedDuration::from_mins(5);

impl Scanner<'_> {
    /// Counts the signatures in a line, and returns whether there are any.
    pub(super) fn match_signatures(&mut self, line: &Line<'_>, record: &Record<'_>) -> bool {
        let mut matches = std::mem::take(&mut self.line_matches);
        matches.clear();
        let mut peer = None;
        let producer = line.meta.producer;
        // An old API server panics like this when etcd does not answer.
        let is_client = producer == Producer::Client
            || self.stats.starts == 0 && record.message == "panic: context deadline exceeded";
        // Only k3s runs the Kubernetes components in etcd's process.
        let is_fatal = record.header.is_fatal()
            && (!is_client || self.stats.platform == Some(Platform::Rancher));
        let mut ends_process = is_fatal;
        let mut is_expected = false;

        // Try the patterns that the quick search for their literal text has selected.
        for candidate in line.candidates {
            let Candidate::Signature(signature, text_index) = *candidate else {
                continue;
            };
            let entry = &self.catalogue.signatures()[signature];
            // A client's fatal problem, or an OS error with which k3s or RKE2 exits, is not etcd's.
            let is_not_about_etcd = match producer {
                Producer::Client => entry.severity == Severity::Fatal,
                Producer::RancherExit => entry.texts[text_index].kind == TextKind::Os,
                _ => false,
            };
            let mut capture = |name, value: &str| {
                if name == "peer" {
                    peer = Some(Cow::Owned(value.to_owned()));
                }
            };
            let is_match = matches_record(&entry.texts[text_index], record, &mut capture)
                || matches_fragment(&entry.texts[text_index], record);
            if is_not_about_etcd || !is_match {
                continue;
            }
            if self.is_pending_disarm(entry, record) {
                is_expected = true;
                continue;
            }
            ends_process |= entry.severity == Severity::Fatal && entry.rank <= LAST_FATAL_RANK;
            let wrapper = entry.texts[text_index].wrapper;
            match matches
                .iter_mut()
                .find(|known| known.signature == signature)
            {
                Some(known) => known.wrapper &= wrapper,
                None => matches.push(SignatureMatch {
                    signature,
                    text: text_index,
                    wrapper,
                }),
            }
        }
        // Drop the generic messages (wrappers) if the line also matched a specific reason.
        if matches.len() > 1 && matches.iter().any(|matched| !matched.wrapper) {
            matches.retain(|matched| !matched.wrapper);
        }

        // Record the exit and count the matches, except for the errors that are expected during a shutdown.
        if self.run.summary.signal.is_none() || is_fatal {
            if ends_process {
                let writer = match producer {
                    Producer::Supervisor => ExitReporter::Supervisor,
                    _ if producer.is_other_program_about_etcd() => ExitReporter::Host,
                    _ => ExitReporter::Etcd,
                };
                self.record_failure(line.number, record, &matches, writer);
            } else {
                self.run.continued_after_failure |= record.header.format.is_structured();
            }
            if peer.is_none() && record.header.format.is_zap() {
                peer = PEER_FIELDS.iter().find_map(|name| record.field(name));
            }
            self.count_matches(line, record, &matches, peer.as_deref());
        }
        self.line_matches = matches;
        is_expected || !self.line_matches.is_empty()
    }

    /// Whether a line reports NOSPACE shortly after a defragmentation. The alarm stays active until
    /// every member is defragmented, so such a line does not show that the repair failed.
    fn is_pending_disarm(&self, signature: &Signature, record: &Record<'_>) -> bool {
        let is_recent =
            |(now, then): (Timestamp, Timestamp)| now.duration_since(then) < DISARM_DELAY;
        let defragmented_at = || self.run.resolution_time(ResolvingEvent::Defragmented);
        self.run.summary.alarm_unconfirmed
            && signature.over_when.contains(&ResolvingEvent::Defragmented)
            && !record.message.contains("raising alarm")
            && self.time.zip(defragmented_at()).is_some_and(is_recent)
    }

    pub(super) fn evidence(&self, line_number: u64, record: &Record<'_>) -> Evidence {
        Evidence {
            file: self.file.clone(),
            line: line_number,
            time: self.time,
            text: record.summary(),
        }
    }

    /// Records a line after which the process exits. `matches` holds the signatures in that line.
    /// Consecutive fatal lines form one failure, whose evidence is the first of them.
    pub(super) fn record_failure(
        &mut self,
        line_number: u64,
        record: &Record<'_>,
        matches: &[SignatureMatch],
        writer: ExitReporter,
    ) {
        let header = record.header;
        let evidence = self.evidence(line_number, record);
        // systemd can log an exit before etcd's last lines, so forget a failure without a reason.
        let lacks_reason = |known: &mut Failure| {
            known.evidence.text.is_empty()
                || known.writer == ExitReporter::Supervisor && known.ids.is_empty()
        };
        self.run.summary.failure.take_if(lacks_reason);
        if header.format == Format::GoPanic {
            self.is_in_stack_trace = true;
            if self.run.panics.len() < MAX_PANICS {
                self.run.panics.push(PanicTrace {
                    evidence: evidence.clone(),
                    functions: Vec::new(),
                });
            }
        }
        // The process outlived any earlier fatal line, so this line begins a new failure.
        if self.run.continued_after_failure {
            self.run.continued_after_failure = false;
            // etcd 3.5.30 logs "listener failed" after it learns that it was removed. Within a run, an
            // unexplained failure does not replace an explained one.
            let explained = |existing: &Failure| !existing.ids.is_empty() && matches.is_empty();
            if !self.run.summary.failure.as_ref().is_some_and(explained) {
                self.run.summary.failure = None;
            }
        }
        // etcd 3.4 logs a fatal error without a level, so use the line before systemd's exit line.
        let (line_count, message) = &self.last_bare_message;
        let follows_message =
            writer == ExitReporter::Supervisor && line_count + 1 == self.stats.lines;
        let last_message = Some(message.into()).filter(|_| follows_message && !message.is_empty());
        let error = record.field("error").or(last_message);
        let failure = self.run.summary.failure.get_or_insert_with(|| Failure {
            evidence: evidence.clone(),
            error: error.map(|error| sanitize(&error)),
            writer,
            panicked: false,
            fatal: false,
            ids: Vec::new(),
        });
        failure.panicked |= header.format == Format::GoPanic;
        failure.fatal |= header.level == Some(Level::Fatal);
        for matched in matches {
            let id = &self.catalogue.signatures()[matched.signature].id;
            if !failure.ids.contains(id) {
                failure.ids.push(id.clone());
            }
        }
    }

    /// Counts a line for each signature that it matched, and notes the IDs, peers and clients that it names.
    fn count_matches(
        &mut self,
        line: &Line<'_>,
        record: &Record<'_>,
        matches: &[SignatureMatch],
        peer: Option<&str>,
    ) {
        let all_signatures = self.catalogue.signatures();
        let signatures = || matches.iter().map(|it| &all_signatures[it.signature]);
        // etcd probes its peers periodically. A failed probe is stale, and counts as resolved, if
        // it may have run before the peer reconnected.
        let is_stale_for =
            |peer: &str| signatures().any(|s| self.run.is_stale_probe(s, peer, self.time));
        let is_stale_probe = match peer {
            Some(peer) => is_stale_for(peer),
            // The peer's ID may have been cut off, so any peer that just connected counts.
            None => record.truncated && self.run.connected.keys().any(|peer| is_stale_for(peer)),
        };
        // A problem with a peer, other than a periodic probe, means that it is no longer connected.
        if let Some(peer) = peer
            && signatures().any(|s| s.group == PEER_GROUP && s.repeats_seconds.is_none())
        {
            self.run.connected.remove(peer);
        }
        for (matched, signature) in matches.iter().zip(signatures()) {
            if signature.id == NO_LEADER {
                self.run.leadership.mark_leaderless(self.time);
            }
            if signature.group == IDENTITY_GROUP {
                self.record_member_and_cluster_ids(signature, record);
            }
            let tallies = if is_stale_probe {
                &mut self.run.resolved
            } else {
                &mut self.run.active
            };
            let tally = tallies
                .0
                .entry(matched.signature)
                .or_insert_with(|| Tally::new(line, self.time, self.file.clone()));
            tally.add(line, self.time, matched.text, peer);
            if signature.group == NETWORK_GROUP
                && let Some(host) = rejected_host(record)
            {
                tally.note_client(&host);
            }
            // Kubernetes components log no year, so their lines have no time. Use the last known time.
            if line.meta.producer == Producer::Client
                && self.time.is_none()
                && let Some(time) = self.stats.last_time
            {
                tally.note_time(time);
            }
            let indexes = matches.iter().map(|other| other.signature);
            let others = indexes.filter(|other| *other != matched.signature);
            tally.co_occurring.extend(others);
        }
    }

    /// Stores the IDs from a line about a cluster ID mismatch or a removed member.
    fn record_member_and_cluster_ids(&mut self, signature: &Signature, record: &Record<'_>) {
        let values = || captured_values(&signature.texts, record);
        let update = |slot: &mut Option<String>, value: Option<&String>| {
            if value.is_some() && slot.as_ref() != value {
                *slot = value.map(|value| sanitize(value));
            }
        };
        let identity = &mut self.identity;
        match signature.id.as_str() {
            "cluster-id-mismatch" => {
                let values = values();
                update(&mut identity.cluster_id, values.get("local_cluster"));
                if let Some(cluster) = values.get("remote_cluster") {
                    identity.note_foreign_cluster(cluster);
                }
            }
            "removed-stream" => update(&mut identity.removed_member_id, values().get("peer")),
            "member-removed" => update(
                &mut identity.removed_member_id,
                values().get("member").or(identity.member_id.as_ref()),
            ),
            _ => {}
        }
    }
}

/// Returns the remote host of a rejected connection.
fn rejected_host(record: &Record<'_>) -> Option<String> {
    let in_message = || {
        let (_, rest) = record.message.split_once(" from ")?;
        Some(rest.split(' ').next()?.trim_matches(['"', ':']).into())
    };
    let address = record.field("remote-addr").or_else(in_message)?;
    Some(address.rsplit_once(':')?.0.to_owned())
}
