// SPDX-License-Identifier: Apache-2.0

//! Scans one member's log line by line for signatures (known problems) and events (changes of state). The
//! sibling modules `signatures` and `event` apply the matches, and `finish` returns the [`Scan`] to diagnose.
//!
//! - A *run* is the lines from one start of etcd to the next. Run 0 precedes the first start.
//! - A *wrapper* is the prefix or JSON that a log collector puts around a line.
//! - A line's *producer* is the program that wrote it. If that is not etcd, the line is *second-hand*.

use jiff::{SignedDuration, Timestamp};

use super::crash_site;
use super::restarts::Restarts;
use super::run::Run;
use super::tally::Tallies;
use super::types::{Hit, Identity, Line, LogStats, Scan, SignatureMatch};
use crate::catalogue::{Candidate, Catalogue, Platform, Severity};
use crate::error::LogError;
use crate::format::{Header, Record, is_source_location};
use crate::line::{Format, Level, Wrapper, sanitize, truncate};
use crate::wrapper::{OPENS_SQLITE, Producer, SplitLineJoiner, unwrap_line};

pub(super) const MAX_FRAMES_PER_PANIC: usize = 8;
/// This many unknown warnings about failures count as an unknown error.
const REPEATED_WARNINGS: u64 = 5;
/// A member without a leader starts an election at least this often, with usual timeouts.
const ELECTION_INTERVAL: SignedDuration = SignedDuration::from_secs(10);
/// Routine messages that only a member with a leader writes. As catalogue events they would cause most of a
/// quiet log to be parsed, so `scan_line` searches for them only while the member's state is in doubt.
const SIGNS_OF_WORK: &[&str] = &[
    "compact tree index",
    "store.index: compact",
    "finished scheduled compaction",
    "saved snapshot",
    "/health OK",
];

impl Catalogue {
    /// Scans one member's lines in the order given, such as the tail of a container's log.
    ///
    /// # Errors
    /// If the lines are not an etcd log.
    pub fn scan<'l>(&self, lines: impl IntoIterator<Item = &'l str>) -> Result<Scan, LogError> {
        let mut scanner = Scanner::new(self, /* file */ None);
        let mut joiner = SplitLineJoiner::default();
        let (mut number, mut bytes) = (0, 0);
        for raw in lines {
            number += 1;
            bytes += raw.len() as u64 + 1;
            let Some(line) = joiner.join(raw, unwrap_line(raw)) else {
                continue;
            };
            // Also skip systemd's exit lines: a live check asks systemd for the exit status. That does not show a stop.
            let is_systemd_exit =
                line.meta.producer == Producer::SystemdExit && !line.text.starts_with("Stopping ");
            if line.meta.is_irrelevant() || is_systemd_exit || line.text.is_empty() {
                continue;
            }
            let line = Line {
                number,
                text: &line.text,
                meta: &line.meta,
                candidates: &self.candidates(&line.text),
            };
            scanner.scan_line(&line, /* reject_other_members */ false);
        }
        (scanner.stats.lines, scanner.stats.bytes) = (number, bytes);
        match (number, scanner.stats.recognized_lines) {
            (0, _) => Err(LogError::Empty),
            (lines, 0) => Err(LogError::NotALog { lines }),
            _ => Ok(scanner.finish()),
        }
    }
}

/// How a line shows that another member wrote it.
pub(crate) enum OtherMember {
    Name,
    Id(String),
}

/// Scans a segment: consecutive lines of one member's log, oldest first.
pub(crate) struct Scanner<'c> {
    pub(super) catalogue: &'c Catalogue,
    /// The file name for evidence, if there are several files.
    pub(super) file: Option<String>,
    pub(crate) stats: LogStats,
    pub(crate) identity: Identity,
    /// Run 0, once the first start has ended it. It may continue a run from an earlier segment.
    pub(super) run_before_start: Option<Run>,
    /// The position of the segment's first start message among the messages that one start prints.
    pub(super) first_start_step: u8,
    /// The matches in the runs before the previous one.
    pub(super) older_runs: Tallies,
    pub(super) previous_run: Option<Run>,
    pub(super) run: Run,
    pub(super) restarts: Restarts,
    pub(super) voters: Vec<u64>,
    /// Whether the log shows a start of k3s or RKE2. They restart etcd, so only their starts form a loop.
    pub(super) has_rancher_starts: bool,
    /// The time of the current line.
    pub(super) time: Option<Timestamp>,
    /// Whether wrapper times are ignored, because they show when the lines were collected, not written.
    ignores_wrapper_times: bool,
    /// Whether messages lack a time and level, as when systemd starts etcd 3.4.
    pub(super) has_bare_messages: bool,
    /// The last bare message that matched nothing. It may explain an exit that systemd reports next.
    pub(super) last_bare_message: String,
    /// The value of `stats.lines` at `last_bare_message`.
    pub(super) last_bare_line: u64,
    /// Whether the current lines are the stack trace of the last panic in `run.panics`.
    pub(super) is_in_stack_trace: bool,
    /// Whether a line so far was a record of etcd's server.
    pub(super) has_own_records: bool,
    /// The current line's matches. The buffer is reused.
    pub(super) line_matches: Vec<SignatureMatch>,
}

impl<'c> Scanner<'c> {
    pub(crate) fn new(catalogue: &'c Catalogue, file: Option<String>) -> Self {
        Self {
            catalogue,
            file,
            stats: LogStats::default(),
            identity: Identity::default(),
            run_before_start: None,
            first_start_step: 0,
            older_runs: Tallies::default(),
            previous_run: None,
            run: Run::new(/* number */ 0, /* line */ 1),
            restarts: Restarts::default(),
            voters: Vec::new(),
            has_rancher_starts: false,
            time: None,
            ignores_wrapper_times: false,
            has_bare_messages: false,
            last_bare_message: String::new(),
            last_bare_line: 0,
            is_in_stack_trace: false,
            has_own_records: false,
            line_matches: Vec::new(),
        }
    }

    /// Scans the next line and returns `None`. With `reject_other_members`, it skips a line of
    /// another member instead, and returns how that member differs.
    #[inline]
    pub(crate) fn scan_line(
        &mut self,
        line: &Line<'_>,
        reject_other_members: bool,
    ) -> Option<OtherMember> {
        let header = &line.meta.header;
        let is_complete = match header.format {
            Format::ZapJson => line.text.ends_with('}'),
            format => format.is_structured() && !line.meta.truncated,
        };
        let is_routine = header.level.is_some_and(|level| level < Level::Warning);
        // Fast path: a routine line is counted without parsing if no relevant catalogue pattern may match it.
        let mut candidates = line.candidates.iter();
        if is_complete && is_routine && candidates.all(|it| self.can_skip(*it)) {
            self.update_stats_and_time(line);
            self.stats.recognized_lines += 1;
            self.run.continued_after_failure = true;
            let run = &self.run.summary;
            let has_unknown_problem = run.unmatched_error.is_some() || run.unmatched_warnings > 0;
            if !run.works || has_unknown_problem || self.run.leadership.is_leaderless() {
                self.check_signs_of_work(line.text);
            }
            return None;
        }
        self.parse_and_match(line, reject_other_members)
    }

    /// The name of the file, if it is one of several.
    pub(crate) fn file(&self) -> Option<&str> {
        self.file.as_deref()
    }

    /// Scans another program's line that tells of a failure of etcd, and quotes it unless a signature matches.
    pub(crate) fn scan_mention(&mut self, line: &Line<'_>) {
        self.scan_line(line, /* reject_other_members */ false);
        (self.stats.recognized_lines, self.stats.second_hand_lines) = (1, 1);
        if self.run.active.by_signature.is_empty() && self.run.summary.failure.is_none() {
            self.run.summary.unmatched_error = Some(sanitize(line.text));
        }
    }

    /// Marks the member as working if `text` shows that. A new compaction also proves a leader.
    #[cold]
    pub(super) fn check_signs_of_work(&mut self, text: &str) {
        if SIGNS_OF_WORK.iter().any(|sign| text.contains(sign)) {
            self.run.mark_working();
        }
        // A compaction goes through raft, so it proves a leader, with two exceptions. A starting member
        // replays old compactions, and a running compaction can finish after the leader was lost.
        let is_starting = self.run.summary.number > 0 && self.run.summary.ready_line.is_none();
        let was_just_leaderless = || {
            let elapsed = self.time_since(self.run.leadership.leaderless_at);
            elapsed.is_some_and(|elapsed| elapsed <= ELECTION_INTERVAL)
        };
        let is_new_compaction = text.contains("compact tree index")
            || text.contains("store.index: compact")
            || (text.contains("finished scheduled compaction") && !was_just_leaderless());
        if is_new_compaction && !is_starting {
            self.run.mark_leader_seen(self.catalogue, self.time);
        }
    }

    pub(super) fn time_since(&self, earlier: Option<Timestamp>) -> Option<SignedDuration> {
        Some(self.time?.duration_since(earlier?))
    }

    /// The slow path of `scan_line`: parses the line, applies its events and counts its signatures.
    fn parse_and_match(
        &mut self,
        line: &Line<'_>,
        reject_other_members: bool,
    ) -> Option<OtherMember> {
        let record = Record::parse(line.text, line.meta.header);
        if let Some(other) = self.detect_other_member(line, &record)
            && reject_other_members
        {
            return Some(other);
        }
        self.update_stats_and_time(line);
        if line.text.contains(crate::PROBE_SERVER_NAME) || is_own_read(line.text) {
            self.stats.recognized_lines += 1;
            return None;
        }
        let producer = line.meta.producer;
        self.stats.is_snap |= line.meta.is_snap;
        self.stats.has_sqlite |= producer == Producer::Rancher && line.text.contains(OPENS_SQLITE);
        // On a terminal, k0s writes in the format of k3s, and adds this field.
        if producer == Producer::Rancher && line.text.contains(" component=etcd") {
            self.stats.platform = Some(Platform::K0s);
        } else if matches!(producer, Producer::Rancher | Producer::RancherExit) {
            self.stats.platform = Some(Platform::Rancher);
        } else if line.meta.wrapper == Some(Wrapper::K0s) && producer == Producer::Etcd {
            self.stats.platform = Some(Platform::K0s);
        }
        let mut matched = false;
        if record.header.format == Format::GoTrace {
            self.add_stack_frame(line.text);
            // The first line of a crash can be lost, or glued to a record that it interrupted.
            let run = &self.run.summary;
            let is_explained = run.failure.is_some() || run.has_client_panic;
            if line.text.starts_with("goroutine ") && !is_explained && run.unmatched_error.is_none()
            {
                self.run.summary.unmatched_error = Some(sanitize(line.text));
            }
        } else {
            for candidate in line.candidates {
                if let Candidate::Event { index, text_index } = *candidate {
                    matched |= self.apply_event(index, text_index, line, &record);
                }
            }
            self.run.summary.last_line = line.number;
            matched |= self.apply_signatures(line, &record);
        }
        if producer == Producer::Starter && !matched {
            return None;
        }
        if record.header.format == Format::Plain
            && let Some((level, message)) = split_setup_line(line.text)
        {
            self.stats.has_setup_lines = true;
            self.stats.recognized_lines += 1;
            if level == "ERROR" && !matched {
                self.run.summary.unmatched_error = Some(sanitize(message));
            }
            return None;
        }
        let recognized = matched || self.is_about_etcd(line, &record);
        self.stats.recognized_lines += u64::from(recognized);
        self.stats.unrecognized_lines += u64::from(!recognized);
        if self.is_second_hand(line, &record, matched) {
            self.stats.second_hand_lines += u64::from(recognized);
        } else if record.header.format == Format::Plain {
            self.check_signs_of_work(line.text);
        }
        let is_shutting_down = self.run.summary.signal.is_some();
        let is_unexplained = !matched && !is_shutting_down;
        if is_unexplained {
            self.record_unmatched_line(line.number, &record, producer);
        }
        // Count a line that has lost some of its text, and may therefore hide a problem.
        let Header { level, format, .. } = record.header;
        // `systemctl status` replaces the middle of a long line with dots.
        let is_mid_word = |(_, after): (&str, &str)| after.starts_with(|c| c != ' ');
        let is_ellipsized = is_unexplained
            && level >= Some(Level::Warning)
            && record.message.split_once("...").is_some_and(is_mid_word);
        if record.truncated || line.meta.truncated || is_ellipsized {
            self.stats.cut_lines += 1;
            let may_be_problem =
                level.is_none_or(|level| level >= Level::Warning) && format != Format::GoTrace;
            self.run.summary.unreadable_warnings += u64::from(may_be_problem && is_unexplained);
        }
        None
    }

    /// Whether a program other than etcd wrote the line. `matched` means that the catalogue knows it.
    fn is_second_hand(&self, line: &Line<'_>, record: &Record<'_>, matched: bool) -> bool {
        if record.header.format != Format::Plain {
            // etcd's client library writes this in the format of the server.
            return record.message.starts_with("retrying of ");
        }
        // etcd's own plain lines have a source location or start at zap's message, unless
        // `has_bare_messages` is set. Any other known message is an error that another program quotes.
        let is_own = line.text.contains(".go:") || line.text.starts_with(r#""msg":""#);
        let is_quoted_error = matched && !self.has_bare_messages && !is_own;
        line.meta.producer.is_other_program_about_etcd() || is_quoted_error
    }

    /// Whether the format or the producer of a line shows that it concerns etcd.
    #[inline]
    fn is_about_etcd(&self, line: &Line<'_>, record: &Record<'_>) -> bool {
        let producer = line.meta.producer;
        match record.header.format {
            Format::Plain => {
                let is_known = self.has_bare_messages
                    || producer == Producer::Etcd
                    || producer.is_other_program_about_etcd();
                let is_unknown_json = line.text.starts_with('{');
                is_known && !is_unknown_json
            }
            // Many programs write a date and text, so require a level or the prefix of Go's HTTP server.
            Format::GoLog => record.header.level.is_some() || record.message.starts_with("http"),
            _ => !record.message.is_empty(),
        }
    }

    /// Remembers a line that matches nothing in the catalogue, if it may show a problem or explain an exit.
    fn record_unmatched_line(&mut self, number: u64, record: &Record<'_>, producer: Producer) {
        let level = record.header.level;
        let reports_failure = || record.field("error").is_some_and(|it| !is_disconnect(&it));
        let is_failure_warning = level == Some(Level::Warning) && reports_failure();
        if is_failure_warning || level >= Some(Level::Error) {
            let evidence = self.evidence(number, record);
            self.run.unknown_errors.add(record, &evidence);
            let run = &mut self.run.summary;
            run.unmatched_warnings += u64::from(is_failure_warning);
            if !is_failure_warning || run.unmatched_warnings >= REPEATED_WARNINGS {
                run.unmatched_error = Some(evidence.text);
            }
        } else if producer == Producer::Etcd && record.header.format == Format::Plain {
            self.last_bare_line = self.stats.lines;
            truncate(&record.message, 1024).clone_into(&mut self.last_bare_message);
        }
    }

    /// Counts the line and sets `self.time`, ignoring wrapper times that only date the collection.
    #[inline]
    fn update_stats_and_time(&mut self, line: &Line<'_>) {
        let (meta, stats) = (line.meta, &mut self.stats);
        stats.lines += 1;
        stats.bytes += line.text.len() as u64 + 1;
        self.time = meta.time();
        if meta.wrapper.is_some() {
            stats.wrapper = stats.wrapper.or(meta.wrapper);
            // `meta.time()` returns the wrapper's time only if it agrees with etcd's, apart from the zone.
            if meta.header.time.is_some() {
                self.ignores_wrapper_times =
                    meta.wrapper_time.is_some() && self.time != meta.wrapper_time;
            } else if self.ignores_wrapper_times {
                self.time = None;
            }
        }
        if meta.header.format.is_structured() {
            self.is_in_stack_trace = false;
            self.has_own_records = self.has_own_records
                || meta.header.format != Format::GoLog && !line.text.contains("retrying of ");
            if stats.format.is_none() {
                stats.format = Some(meta.header.format);
                // Earlier lines may have been dated by the wrapper before its times proved unusable.
                stats.first_time = stats.first_time.filter(|_| !self.ignores_wrapper_times);
            }
        }
        if let Some(time) = self.time {
            stats.first_time.get_or_insert(time);
            stats.last_time = Some(time);
        }
    }

    /// Collects the functions of the goroutine that crashed.
    fn add_stack_frame(&mut self, text: &str) {
        let last_panic = self.run.panics.last_mut();
        let Some(panic) = last_panic.filter(|_| self.is_in_stack_trace) else {
            return;
        };
        if text.starts_with("goroutine ") {
            // The first goroutine is the one that crashed, so the second ends the collection.
            self.is_in_stack_trace = panic.functions.is_empty();
        } else if !is_source_location(text) && panic.functions.len() < MAX_FRAMES_PER_PANIC {
            let name = match text.strip_prefix("created by ") {
                Some(creator) => creator.split(' ').next(),
                None => text.rsplit_once('(').map(|(name, _)| name),
            };
            panic.functions.extend(name.map(sanitize));
        }
    }

    /// Stores a finished run as `previous_run`, and merges the run that it replaces into `older_runs`.
    pub(super) fn archive_run(&mut self, run: Run) {
        if run.summary.number == 0 {
            self.run_before_start = Some(run);
        } else {
            self.stats.crashes += u64::from(run.crashed());
            self.restarts.add(&run);
            self.older_runs.absorb_run(self.previous_run.replace(run));
        }
    }

    /// Takes the previous run if it crashed and the log ends before the last start shows a result.
    fn take_crash_before_restart(&mut self) -> Option<Run> {
        // Minor problems, and those that outlast a restart, do not show how the new start went. Nor does a
        // message that is normal in small numbers, such as an unknown peer while etcd replays its WAL.
        let mut problems = self.run.active.by_signature.iter();
        let is_inconclusive = problems.all(|(index, tally)| {
            let signature = &self.catalogue.signatures()[*index];
            signature.persists
                || signature.is_alarm()
                || signature.severity < Severity::Warning
                || tally.count < u64::from(signature.min_count)
        });
        if self.run.has_start_ended() || !is_inconclusive {
            return None;
        }
        let mut crashed_run = self.previous_run.take_if(|run| run.crashed())?;
        // The new run inherited the crashed run's alarms, so move them back. First clear the crashed run's
        // events, which are older and must not resolve those alarms.
        crashed_run.resolutions.clear();
        crashed_run.inherit_alarms(self.catalogue, &mut self.run);
        Some(crashed_run)
    }

    /// Chooses the run to diagnose. Its problems become `hits`, and those of older runs `earlier`.
    pub(crate) fn finish(mut self) -> Scan {
        let catalogue = self.catalogue;
        self.stats.crashes += u64::from(self.run.crashed())
            + u64::from(self.run_before_start.as_ref().is_some_and(Run::crashed));
        // With only one start, the lines before it are the end of the previous run.
        if self.stats.starts == 1 {
            self.previous_run = self.run_before_start.take();
        }
        self.restarts.add(&self.run);
        let crashed_run = self.take_crash_before_restart();
        let restarting = crashed_run.is_some();
        let mut run = crashed_run.unwrap_or(self.run);
        let is_serving = run.summary.ready_line.is_some() && run.summary.signal.is_none();
        let mut foreign_ids = Vec::new();
        // If the run crashed, report the cause of the crash instead of a restart loop.
        let inferred_hit = match &mut run.summary.failure {
            Some(failure) => {
                foreign_ids = crash_site::blame_program(failure, &run.panics, self.stats.platform);
                crash_site::attribute_panic(failure, &run.panics)
            }
            None => self.restarts.current_loop(self.stats.last_time, is_serving),
        };
        let mut earlier = Tallies::default();
        earlier.absorb_run(self.run_before_start);
        earlier.absorb(self.older_runs);
        earlier.absorb_run(self.previous_run);
        // Every start and every election begins without a leader, so that is not worth listing.
        earlier.by_signature.remove(&catalogue.no_quorum_index);
        run.resolved.by_signature.remove(&catalogue.no_quorum_index);
        let active = run.active.into_hits(catalogue, /* is_resolved */ false);
        let resolved = run.resolved.into_hits(catalogue, /* is_resolved */ true);
        let earlier = earlier.into_hits(catalogue, /* is_resolved */ true);
        let mut scan = Scan {
            run: run.summary,
            hits: Vec::from_iter(inferred_hit.into_iter().chain(active).chain(resolved)),
            earlier: earlier.collect(),
            panics: run.panics,
            unknown_errors: run.unknown_errors.recurring(self.stats.last_time),
            leader_seen_at: run.leadership.leader_seen_at,
            voters: self.voters,
            identity: self.identity,
            restarting,
            stats: self.stats,
        };
        scan.hits.retain(|hit| !foreign_ids.contains(&hit.id));
        // A snap is denied every path outside its own directories, whoever owns that path.
        let is_confined = |it: &&mut Hit| it.id == "perm" && !it.last.text.contains("/var/snap/");
        if scan.stats.is_snap
            && let Some(hit) = scan.hits.iter_mut().find(is_confined)
        {
            let in_exit = scan.run.failure.iter_mut().flat_map(|it| &mut it.ids);
            for id in in_exit.filter(|id| *id == "perm").chain([&mut hit.id]) {
                "confined".clone_into(id);
            }
        }
        scan
    }
}

/// Whether the line reports this tool's read of the key `health`. A check must not find its own traces.
fn is_own_read(text: &str) -> bool {
    // `etcdctl endpoint health` reads the same key without options. Its timeouts are real evidence.
    text.contains(r#"key:\"health\""#)
        && !text.contains("range_end:")
        && (text.contains("limit:1 ") && text.contains("keys_only:true")
            || text.contains("user name is empty"))
}

/// Returns the level and message of `etcd 07:32:27.10 INFO  ==> …`, which Bitnami's scripts write.
fn split_setup_line(text: &str) -> Option<(&str, &str)> {
    let (header, message) = text.split_once(" ==>")?;
    let mut words = header.split_ascii_whitespace().rev();
    let (level, _time, program) = (words.next()?, words.next()?, words.next()?);
    (program == "etcd" && matches!(level, "DEBUG" | "INFO" | "WARN" | "ERROR"))
        .then(|| (level, message.trim_ascii()))
}

/// Whether an error only says that the other side left, as clients and probes do all the time.
fn is_disconnect(error: &str) -> bool {
    [
        "cancel",
        "CANCEL",
        "EOF",
        "reset by peer",
        "broken pipe",
        "clos", // "closed" or "closing"
        "client disconnected",
    ]
    .iter()
    .any(|word| error.contains(word))
}
