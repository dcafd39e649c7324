// SPDX-License-Identifier: Apache-2.0

//! Counts the signatures (known problems) in each log line, and records the line with which a
//! process exits. A *run* is the part of the log from one start of etcd to the next.
//!
//! A signature's *texts* are the patterns of its messages. A *failure* is an abnormal exit of the process.

use crate::catalogue::Role;
use std::borrow::Cow;

use jiff::SignedDuration;

use super::matches::{PEER_FIELDS, captured_values, matches_fragment, matches_record};
use super::run::PEER_GROUP;
use super::scanner::{MAX_FRAMES_PER_PANIC, Scanner};
use super::tally::Tally;
use super::types::{Evidence, ExitReporter, Failure, Line, PanicTrace, SignatureMatch};
use crate::catalogue::Writers;
use crate::catalogue::{
    Candidate, NO_LEADER, Platform, ResolvingEvent, START_GROUP, Severity, Signature, TextKind,
};
use crate::format::Record;
use crate::format::json::unescape;
use crate::line::{Format, Level, sanitize};
use crate::wrapper::{Producer, concerns_start, is_etcd_source, names_etcd, names_other_pod};

/// The catalogue's group of signatures about TLS, the network and the operating system.
const NETWORK_GROUP: char = 'I';
const MAX_PANICS_PER_RUN: usize = 4;
/// How long after one defragmentation the NOSPACE alarm may stay active without being a problem.
const DISARM_DELAY: SignedDuration = SignedDuration::from_mins(5);

/// What the search for signatures shows about a line, apart from the matches to count.
#[derive(Default)]
struct LineFacts {
    /// The member ID that a pattern captured.
    peer: Option<String>,
    has_problem_that_ends_etcd: bool,
    /// The line reports an alarm that is being repaired, which is not counted.
    has_expected_alarm: bool,
}

impl Scanner<'_> {
    /// Records the problems and the exit that a line reports. Returns whether the line matched a
    /// signature, even one that was expected and therefore not counted.
    pub(super) fn apply_signatures(&mut self, line: &Line<'_>, record: &Record<'_>) -> bool {
        let mut matches = std::mem::take(&mut self.line_matches);
        let facts = self.find_matches(line, record, &mut matches);
        // An old API server panics like this when etcd does not answer. If the log has a start of etcd,
        // the panic is taken to be etcd's own.
        // etcd returns an `etcdserver:` error to a client, which may panic with it.
        let is_from_kubernetes = line.meta.producer == Producer::Kubernetes
            || !self.has_own_records
                && !self.has_bare_messages
                && record.message.starts_with("panic: etcdserver: ")
            || self.stats.starts == 0 && record.message == "panic: context deadline exceeded";
        // A Kubernetes component's exit ends etcd only on k3s (`Rancher`), which runs both in one process.
        let shares_process = self.stats.platform == Some(Platform::Rancher);
        let announces_exit = record.header.is_fatal() && (!is_from_kubernetes || shares_process);
        // Errors are expected during the shutdown that follows a signal.
        let is_orderly_shutdown = self.run.summary.signal.is_some()
            && (!announces_exit || self.is_server_stopping() && !facts.has_problem_that_ends_etcd)
            && line.meta.producer != Producer::Starter;
        if !is_orderly_shutdown {
            if announces_exit || facts.has_problem_that_ends_etcd {
                let reporter = match line.meta.producer {
                    Producer::SystemdExit => ExitReporter::Supervisor,
                    program if program.is_other_program_about_etcd() => ExitReporter::Host,
                    _ => ExitReporter::Etcd,
                };
                self.record_failure(line.number, record, &matches, reporter);
            } else {
                self.run.continued_after_failure |= record.header.format.is_structured();
                self.run.summary.has_client_panic |= record.header.format == Format::GoPanic;
            }
            let peer = facts.peer.map(Cow::Owned).or_else(|| peer_field(record));
            self.count_matches(line, record, &matches, peer.as_deref());
        }
        self.line_matches = matches;
        facts.has_expected_alarm || !self.line_matches.is_empty()
    }

    /// When older releases of k3s are stopped, they exit with the error of whichever part notices it first.
    pub(super) fn is_server_stopping(&self) -> bool {
        self.run.summary.signal.is_some() && self.stats.platform == Some(Platform::Rancher)
    }

    /// Replaces the contents of `matches` with one entry for each signature to count in the line.
    fn find_matches(
        &self,
        line: &Line<'_>,
        record: &Record<'_>,
        matches: &mut Vec<SignatureMatch>,
    ) -> LineFacts {
        matches.clear();
        let mut facts = LineFacts::default();
        // Try the patterns that the quick search for their literal text has selected.
        for candidate in line.candidates {
            let Candidate::Signature { index, text_index } = *candidate else {
                continue;
            };
            let signature = &self.catalogue.signatures()[index];
            let text = &signature.texts[text_index];
            // Two kinds of match are not about etcd: a fatal problem in a Kubernetes component's line, and an
            // OS error with which k3s or RKE2 exits.
            let is_about_etcd = match line.meta.producer {
                Producer::Starter => signature.group == START_GROUP,
                _ if signature.group == START_GROUP => concerns_start(line.text),
                Producer::Kubernetes => signature.severity != Severity::Fatal,
                Producer::RancherExit => text.kind != TextKind::Os,
                _ => true,
            };
            let mut capture = |name, value: &str| {
                if name == "peer" {
                    facts.peer = Some(value.to_owned());
                }
            };
            let is_match =
                matches_record(text, record, &mut capture) || matches_fragment(text, record);
            if !is_match || !is_about_etcd {
                continue;
            }
            if self.is_expected_alarm(signature, record) {
                facts.has_expected_alarm = true;
                continue;
            }
            facts.has_problem_that_ends_etcd |=
                signature.severity == Severity::Fatal && signature.role == Role::Member;
            match matches.iter_mut().find(|it| it.signature_index == index) {
                Some(known) if known.is_generic && !text.is_generic => {
                    (known.text_index, known.is_generic) = (text_index, false);
                }
                Some(_) => {}
                None => matches.push(SignatureMatch {
                    signature_index: index,
                    text_index,
                    is_generic: text.is_generic,
                }),
            }
        }
        if !record.header.is_fatal() && !matches.iter().any(|it| it.is_generic) {
            let signatures = self.catalogue.signatures();
            matches.retain(|it| !signatures[it.signature_index].texts[it.text_index].is_detail);
        }
        if !matches.is_empty() && !self.is_evidence(line, record, matches) {
            matches.clear();
            facts.has_problem_that_ends_etcd = false;
        }
        // A start error can quote others, such as a failed lookup of the registry. The first is most specific.
        let indexes = matches.iter().map(|it| it.signature_index);
        let start_errors =
            indexes.filter(|it| self.catalogue.signatures()[*it].group == START_GROUP);
        if let Some(first) = start_errors.min() {
            matches.retain(|it| it.signature_index == first);
        }
        // A generic message only introduces another error, so drop it if that error matched too.
        if matches.len() > 1 && matches.iter().any(|matched| !matched.is_generic) {
            matches.retain(|matched| !matched.is_generic);
        }
        facts
    }

    /// Whether the line's writer is one that its signatures accept.
    fn is_evidence(
        &self,
        line: &Line<'_>,
        record: &Record<'_>,
        matches: &[SignatureMatch],
    ) -> bool {
        let (format, text) = (record.header.format, line.text);
        if matches
            .iter()
            .any(|it| self.catalogue.signatures()[it.signature_index].writers == Writers::Any)
        {
            return format != Format::Plain || !names_other_pod(text);
        }
        let is_own = match (line.meta.producer, format) {
            (Producer::Etcd | Producer::Rancher, _) => true,
            // Its other lines were selected by their topic.
            (Producer::Kubernetes, _) => !record.header.is_fatal(),
            // etcdctl exits with `Error: `, and a fragment of a record keeps its source location.
            (_, Format::Plain) => {
                self.has_bare_messages
                    || (text.starts_with("Error: ")
                        || text.ends_with(" Error: context deadline exceeded"))
                    || text
                        .split(['"', ' ', '\t'])
                        .any(|it| it.contains(".go:") && is_etcd_source(it))
            }
            (_, Format::GoLog) => {
                record.header.level.is_some() || record.message.starts_with("http")
            }
            _ => record.source.is_none_or(is_etcd_source),
        };
        is_own || names_etcd(text)
    }

    /// Whether a line reports NOSPACE shortly after a defragmentation. The alarm stays active until
    /// every member is defragmented, so such a line does not show that the repair failed.
    fn is_expected_alarm(&self, signature: &Signature, record: &Record<'_>) -> bool {
        let defrag = ResolvingEvent::Defragmented;
        if !self.run.summary.awaits_disarm || !signature.resolved_by.contains(&defrag) {
            return false;
        }
        let since_defrag = self.time_since(self.run.resolution(defrag).and_then(|it| it.time));
        let is_recent = since_defrag.is_some_and(|elapsed| elapsed < DISARM_DELAY);
        // "raising alarm" is a new alarm, so the database is full again.
        is_recent && !record.message.contains("raising alarm")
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
    /// Consecutive lines of this kind form one failure, whose evidence is the first of them.
    pub(super) fn record_failure(
        &mut self,
        line_number: u64,
        record: &Record<'_>,
        matches: &[SignatureMatch],
        reporter: ExitReporter,
    ) {
        let header = record.header;
        let evidence = self.evidence(line_number, record);
        if header.format == Format::GoPanic {
            self.is_in_stack_trace = true;
            if self.run.panics.len() < MAX_PANICS_PER_RUN {
                self.run.panics.push(PanicTrace {
                    evidence: evidence.clone(),
                    functions: Vec::new(),
                });
            }
        }
        // etcd's scheduler catches a panic of its jobs, and logs it with a message of its own.
        let caught = record.field("panic");
        if caught.is_some() && self.run.panics.len() < MAX_PANICS_PER_RUN {
            let stacktrace = unescape(record.stacktrace);
            // zap lists the functions innermost first, each followed by an indented line.
            let functions = stacktrace.lines().filter(|line| !line.starts_with('\t'));
            let functions = functions.take(MAX_FRAMES_PER_PANIC);
            self.run.panics.push(PanicTrace {
                evidence: evidence.clone(),
                functions: functions.map(sanitize).collect(),
            });
        }
        let has_panicked = header.format == Format::GoPanic || caught.is_some();
        self.forget_superseded_failure(matches);
        // Under systemd, etcd 3.4 logs its fatal error without a level. When systemd reports the exit, the
        // bare message on the previous line is therefore taken as the error.
        let message = &self.last_bare_message;
        let follows_message =
            reporter == ExitReporter::Supervisor && self.last_bare_line + 1 == self.stats.lines;
        let last_message = (follows_message && !message.is_empty()).then(|| Cow::from(message));
        let error = record.field("error").or(caught).or(last_message);
        let failure = self.run.summary.failure.get_or_insert_with(|| Failure {
            evidence: evidence.clone(),
            error: error.map(|error| sanitize(&error)),
            reporter,
            panicked: false,
            has_fatal_level: false,
            ids: Vec::new(),
        });
        failure.panicked |= has_panicked;
        failure.has_fatal_level |= header.level == Some(Level::Fatal);
        for matched in matches {
            let id = &self.catalogue.signatures()[matched.signature_index].id;
            if !failure.ids.contains(id) {
                failure.ids.push(id.clone());
            }
        }
    }

    /// Forgets the recorded failure if a new line with these `matches` describes the exit better.
    fn forget_superseded_failure(&mut self, matches: &[SignatureMatch]) {
        // If the process outlived the recorded failure, this line begins a new one.
        let was_outlived = std::mem::take(&mut self.run.continued_after_failure);
        let Some(recorded) = &self.run.summary.failure else {
            return;
        };
        // systemd can log an exit before etcd's last lines, which give the reason.
        let lacks_reason = recorded.evidence.text.is_empty()
            || (recorded.reporter == ExitReporter::Supervisor && recorded.ids.is_empty());
        // A failure that matched a signature says more than a line that matches none. For example, etcd
        // 3.5.30 logs "listener failed" after it learns that it was removed.
        let recorded_explains_more = !recorded.ids.is_empty() && matches.is_empty();
        if lacks_reason || (was_outlived && !recorded_explains_more) {
            self.run.summary.failure = None;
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
        let signatures = || matches.iter().map(|it| &all_signatures[it.signature_index]);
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
            if signature.is_about_identity() {
                self.record_member_and_cluster_ids(signature, record);
            }
            let tallies = if is_stale_probe {
                &mut self.run.resolved
            } else {
                &mut self.run.active
            };
            let tally = tallies
                .by_signature
                .entry(matched.signature_index)
                .or_insert_with(|| Tally::new(line, self.time, self.file.clone()));
            tally.add(line, self.time, matched.text_index, peer);
            if signature.is_slow_request() {
                tally.note_duration(signature, record);
            }
            if signature.group == NETWORK_GROUP
                && let Some(host) = rejected_host(record)
            {
                tally.note_client(&host);
            }
            // Kubernetes components log no year, so their lines have no time. Use the last known time.
            if line.meta.producer == Producer::Kubernetes
                && self.time.is_none()
                && let Some(time) = self.stats.last_time
            {
                tally.note_time(time);
            }
            let indexes = matches.iter().map(|other| other.signature_index);
            let others = indexes.filter(|other| *other != matched.signature_index);
            tally.co_occurring.extend(others);
        }
    }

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

#[inline]
fn peer_field<'l>(record: &Record<'l>) -> Option<Cow<'l, str>> {
    // Most lines name no peer. One pass over the fields rules them out before the look-ups by name.
    let mut fields = record.fields.iter();
    if !fields.any(|(name, _)| PEER_FIELDS.contains(name)) {
        return None;
    }
    PEER_FIELDS.iter().find_map(|name| record.field(name))
}

fn rejected_host(record: &Record<'_>) -> Option<String> {
    let in_message = || {
        let (_, rest) = record.message.split_once(" from ")?;
        Some(rest.split(' ').next()?.trim_matches(['"', ':']).into())
    };
    let address = record.field("remote-addr").or_else(in_message)?;
    Some(address.rsplit_once(':')?.0.to_owned())
}
