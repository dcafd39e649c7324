// SPDX-License-Identifier: Apache-2.0

//! Reads one saved log file. `FileReader` restores the lines as they were logged, and `Router` groups
//! them by the pod, host or container that wrote them.
//!
//! - A *row* is the part of a line that fits the width of the terminal from which it was copied.
//! - An *export* is JSON, CSV or journal output. Each *entry* has named fields, and one holds log lines.
//! - A *record* is a line in a structured log format, such as zap's JSON. Other lines are *plain text*.
//! - A *wrapper* is what a runtime or supervisor put around a line. Its *label* is a pod, host or container.
//! - A *timeline* scans the lines of one label in time order, and yields a *segment* for each member.
//! - A *candidate* is a catalogue pattern that a quick text search suggests for a line.

use std::io::Read;
use std::num::NonZeroU32;

use super::Section;
use super::clues::{Clue, Clues};
use super::compose::ContainerExit;
use super::export::{CsvHeader, Entry, journal_field, starts_journal_entry};
use super::foreign::{Joined, Mention, RecordJoiner, is_known_message};
use super::input::{BlockFilter, normalize_text, read_blocks};
use super::json_export::JsonExport;
use super::kills::{Kill, Kills};
use super::layout::{Layout, find_next_record, is_continuation, strip_border, width};
use super::node_events::NodeEvent;
use super::segment::{Segment, join_by_member};
use super::timeline::Timeline;
use super::unit_status::UnitStatus;
use crate::catalogue::{Candidate, Catalogue};
use crate::error::{LogError, MAX_LINE_BYTES, MAX_MEMBERS};
use crate::format::Header;
use crate::line::{Format, Wrapper, truncate};
use crate::scan::{Line, Scanner};
use crate::wrapper::{
    Producer, SplitLineJoiner, Unwrapped, concerns_start, member_label_in_prefix, producer_of,
    unwrap_line,
};

const CSV_HEADER_SEARCH_LINES: u64 = 5;
/// A text that someone pasted is shorter than this.
const MENTION_SEARCH_LINES: u64 = 5000;
const MAX_LABEL_BYTES: usize = 1024;

/// The members in some files.
#[derive(Default)]
pub(super) struct Members<'c> {
    pub(super) main: Vec<Segment<'c>>,
    /// These count only if `main` has no line that etcd wrote.
    pub(super) fallback: Vec<Segment<'c>>,
    pub(super) node_events: Vec<NodeEvent>,
    pub(super) clues: Vec<Clue>,
}

impl<'c> Members<'c> {
    pub(super) fn has_member_log(&self) -> bool {
        self.main
            .iter()
            .any(|it| it.scanner.stats.recognized_lines > it.scanner.stats.second_hand_lines)
    }

    pub(super) fn into_segments(mut self) -> Vec<Segment<'c>> {
        if !self.has_member_log() {
            self.main.append(&mut self.fallback);
        }
        self.main
    }
}

/// Returns one segment for each member in the file, and adds its `clues` even if it has none. `template` is an empty scanner, cloned for each label.
pub(super) fn read_file<'c>(
    catalogue: &'c Catalogue,
    template: Scanner<'c>,
    section: Section,
    input: &mut dyn Read,
    filter: BlockFilter<'_>,
    clues: &mut Vec<Clue>,
) -> Result<Members<'c>, LogError> {
    let mut reader = FileReader {
        router: Router {
            catalogue,
            template,
            is_node_log: matches!(section, Section::System | Section::NodeEvents),
            section,
            finished: Members::default(),
            unrecognized_lines: 0,
            node_event: None,
            timelines: Vec::new(),
            timeline_index: 0,
            line_number: 0,
            prefix_words: 0,
            joiner: SplitLineJoiner::default(),
            records: RecordJoiner::default(),
            clues: Clues::default(),
            kills: Kills::default(),
            status: UnitStatus::default(),
            mention: Mention::default(),
            embedder: None,
        },
        lines: 0,
        layout: None,
        joined_rows: String::new(),
        json: JsonExport::default(),
        journal_entry: None,
        csv_header: None,
    };
    let bytes = read_blocks(input, filter, &mut |block| reader.read_block(block))?;
    reader.flush()?;
    reader.router.begin_section(Section::Unknown)?;
    reader.router.fall_back_to_mention();
    let (mut members, lines) = (reader.router.finished, reader.lines);
    clues.extend(reader.router.clues.finish());
    let has_one_member = members.main.len() + members.fallback.len() == 1;
    // Lines that belong to no member are counted in the first member's statistics.
    let Some(first) = members.main.iter_mut().chain(&mut members.fallback).next() else {
        return if members.node_events.is_empty() {
            Err(LogError::NotALog { lines })
        } else {
            Ok(members)
        };
    };
    let stats = &mut first.scanner.stats;
    stats.unrecognized_lines += reader.router.unrecognized_lines;
    if has_one_member {
        (stats.lines, stats.bytes) = (lines, bytes);
    }
    Ok(members)
}

/// Restores the logged lines, by joining terminal rows and unpacking exports.
struct FileReader<'c> {
    router: Router<'c>,
    lines: u64,
    /// How a terminal changed long lines. It is detected from the first block.
    layout: Option<Layout>,
    /// The rows read so far of a line that a terminal broke at its width.
    joined_rows: String,
    json: JsonExport,
    journal_entry: Option<Entry>,
    csv_header: Option<CsvHeader>,
}

impl FileReader<'_> {
    /// Searches the whole block for candidates once, and then reads each line with its candidates.
    fn read_block(&mut self, block: &str) -> Result<(), LogError> {
        if self.router.is_node_log {
            self.router.note_event(block);
        }
        let layout = *self.layout.get_or_insert_with(|| Layout::detect(block));
        let catalogue = self.router.catalogue;
        let occurrences = catalogue.prefilter.search(block.as_bytes());
        let mut occurrences = occurrences.into_iter().peekable();
        let mut candidates = Vec::new();
        let mut start = 0;
        while start < block.len() {
            let end = memchr::memchr(b'\n', &block.as_bytes()[start..])
                .map_or(block.len(), |offset| start + offset);
            let line = &block[start..end];
            let line = strip_border(line.trim_suffix('\r'));
            let line_start = std::mem::replace(&mut start, end + 1);
            self.lines += 1;
            if matches!(line.as_bytes(), [b'=' | b'*', ..])
                && let Some(section) = Section::after(line.trim_ascii_end())
            {
                self.flush()?;
                self.router.begin_section(section)?;
                continue;
            }
            match self.router.section {
                Section::Unrelated => continue,
                Section::System if !self.router.is_node_log && !line.starts_with("  ") => {
                    self.router.note_event(line)
                }
                _ => {}
            }
            if let Layout::Wrapped(columns) = layout
                && self.router.section != Section::NodeEvents
            {
                self.read_terminal_row(line, columns)?;
                continue;
            }
            candidates.clear();
            while let Some(occurrence) = occurrences.next_if(|occurrence| occurrence.end < end) {
                if occurrence.end >= line_start {
                    catalogue.add_candidate(occurrence, &mut candidates);
                }
            }
            self.router.line_number = self.lines;
            if self.router.section == Section::NodeEvents {
                if !candidates.is_empty() {
                    self.router.read_clues(&unwrap_line(line), &candidates);
                }
                continue;
            }
            let truncated = matches!(layout, Layout::Truncated(columns) if width(line) == columns);
            self.read_line(line, &candidates, truncated)?;
        }
        Ok(())
    }

    /// Adds a terminal row to the pending line. A row that is not full ends the line.
    fn read_terminal_row(&mut self, row: &str, columns: usize) -> Result<(), LogError> {
        if self.joined_rows.is_empty() || !is_continuation(row) {
            self.read_joined_rows()?;
            self.router.line_number = self.lines;
        }
        self.joined_rows.push_str(row);
        if self.joined_rows.len() > MAX_LINE_BYTES {
            return Err(LogError::LineTooLong);
        }
        let unused_columns = columns.checked_sub(width(row));
        match unused_columns {
            Some(0) => {}
            // Terminals drop a space in the last column when text is copied.
            Some(1) => self.joined_rows.push(' '),
            _ => self.read_joined_rows()?,
        }
        Ok(())
    }

    fn read_joined_rows(&mut self) -> Result<(), LogError> {
        let line = std::mem::take(&mut self.joined_rows);
        let candidates = self.router.catalogue.candidates(&line);
        self.read_line(&line, &candidates, /* truncated */ false)
    }

    /// Passes a line to an export or to the router. `truncated` means that a terminal cut it off.
    #[inline]
    fn read_line(
        &mut self,
        line: &str,
        candidates: &[Candidate],
        truncated: bool,
    ) -> Result<(), LogError> {
        let in_export =
            self.json.is_open() || self.journal_entry.is_some() || self.csv_header.is_some();
        if line.is_empty() || in_export && self.continue_export(line)? {
            return Ok(());
        }
        let mut unwrapped = unwrap_line(line);
        // Do not mark a JSON record as truncated by its width. Parsing it shows whether it is complete.
        unwrapped.meta.truncated = truncated && unwrapped.meta.header.format != Format::ZapJson;
        if self.router.joiner.needs_joining(&unwrapped) {
            return self.router.join_and_route(line, unwrapped);
        }
        if unwrapped.meta.header.format == Format::Plain && !unwrapped.meta.is_irrelevant() {
            // A message can end with JSON that is no export, or that is cut short.
            let has_prefix = unwrapped.prefix_words > 0 || !unwrapped.text.starts_with(['{', '"']);
            if has_prefix && unwrapped.text.contains("{\"") {
                self.router.read_clues(&unwrapped, candidates);
                self.router.consider_mention(&unwrapped);
            }
            if self.start_export(line, &unwrapped)? {
                return Ok(());
            }
            unwrapped = self.router.strip_plain_text_prefix(unwrapped);
        }
        self.router.route(&unwrapped, candidates)
    }

    /// Begins to read a JSON, journal or CSV export if `line` starts one, and returns whether it does.
    fn start_export(&mut self, line: &str, unwrapped: &Unwrapped<'_>) -> Result<bool, LogError> {
        if let Some(offset) = JsonExport::find_start(&unwrapped.text) {
            let (before, json) = unwrapped.text.split_at(offset);
            self.json.begin(if unwrapped.label.is_empty() {
                member_label_in_prefix(before)
            } else {
                unwrapped.label.to_string()
            });
            self.json
                .read(json, &mut |entry| self.router.route_entry(&entry))?;
        } else if starts_journal_entry(line) {
            self.journal_entry = Some(Entry::default());
        } else if self.lines <= CSV_HEADER_SEARCH_LINES
            && let Some(csv_header) = CsvHeader::parse(line)
        {
            self.csv_header = Some(csv_header);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Returns whether the line belongs to the export that is being read.
    fn continue_export(&mut self, line: &str) -> Result<bool, LogError> {
        if self.json.is_open() && self.json.continues_with(line) {
            self.json
                .read(line, &mut |entry| self.router.route_entry(&entry))?;
        } else if let Some(entry) = &mut self.journal_entry
            && !starts_journal_entry(line)
            && let Some((name, value)) = journal_field(line)
        {
            entry.add_field(name, value);
        } else if let Some(header) = &self.csv_header
            && let Some(entry) = header.parse_row(line)
        {
            self.router.route_entry(&entry)?;
        } else {
            self.end_export()?;
            return Ok(false);
        }
        Ok(true)
    }

    fn end_export(&mut self) -> Result<(), LogError> {
        self.json
            .close(&mut |entry| self.router.route_entry(&entry))?;
        let last_entry = self.journal_entry.take();
        last_entry.map_or(Ok(()), |entry| self.router.route_entry(&entry))
    }

    fn flush(&mut self) -> Result<(), LogError> {
        self.read_joined_rows()?;
        self.end_export()?;
        let unfinished_line = self.router.joiner.flush();
        unfinished_line.map_or(Ok(()), |line| self.router.join_and_route("", line))
    }
}

/// Sends each line to the timeline of its label.
struct Router<'c> {
    catalogue: &'c Catalogue,
    template: Scanner<'c>,
    section: Section,
    /// Whether the whole file is a node's log.
    is_node_log: bool,
    /// The members of the earlier sections.
    finished: Members<'c>,
    unrecognized_lines: u64,
    node_event: Option<NodeEvent>,
    timelines: Vec<Timeline<'c>>,
    /// The timeline of the previous line.
    timeline_index: usize,
    line_number: u64,
    /// The number of words in the previous record's prefix, such as a time and a host.
    prefix_words: usize,
    joiner: SplitLineJoiner,
    records: RecordJoiner,
    clues: Clues,
    kills: Kills,
    status: UnitStatus,
    mention: Mention,
    /// The program with an unfamiliar name that last wrote a record of etcd. Its panic ends etcd too.
    embedder: Option<NonZeroU32>,
}

impl Router<'_> {
    #[inline]
    fn read_clues(&mut self, line: &Unwrapped<'_>, candidates: &[Candidate]) {
        self.clues
            .read(self.catalogue, line, self.line_number, candidates);
    }

    fn consider_mention(&mut self, line: &Unwrapped<'_>) {
        if self.template.file().is_none() && self.line_number <= MENTION_SEARCH_LINES {
            self.mention.consider(line, self.line_number);
        }
    }

    /// Makes a member of the line that tells of a failure of etcd, if a single file has no other.
    fn fall_back_to_mention(&mut self) {
        let has_members = !self.finished.main.is_empty() || !self.finished.fallback.is_empty();
        let Some((number, mut line)) = self.mention.take().filter(|_| !has_members) else {
            return;
        };
        line.meta.producer = Producer::Kubernetes;
        let mut scanner = self.template.empty_clone();
        scanner.scan_mention(&Line {
            number,
            text: &line.text,
            meta: &line.meta,
            candidates: &self.catalogue.candidates(&line.text),
        });
        self.unrecognized_lines = self.unrecognized_lines.saturating_sub(1);
        self.finished.main.push(Segment {
            label: line.label.into_owned(),
            files: Vec::new(),
            scanner,
        });
    }

    fn note_event(&mut self, lines: &str) {
        self.node_event = NodeEvent::last_in(lines).or(self.node_event.take());
    }

    /// Ends the current section. Each gets its own timelines, because a restarted container has two in any order.
    fn begin_section(&mut self, next: Section) -> Result<(), LogError> {
        for kill in self.kills.finish() {
            self.route_delayed(kill)?;
        }
        if let Some(exit) = self.status.take("") {
            self.route_delayed(exit)?;
        }
        // A dump begins with Kubernetes objects, before any header.
        let is_preamble = self.section == Section::Unknown && next != Section::Unknown;
        let is_other = matches!(self.section, Section::OtherEtcd(_) | Section::System);
        let is_fallback = is_other || is_preamble;
        let members = if is_fallback {
            &mut self.finished.fallback
        } else {
            &mut self.finished.main
        };
        for timeline in self.timelines.drain(..) {
            for mut segment in timeline.finish()? {
                segment.scanner.stats.is_of_application =
                    matches!(self.section, Section::OtherEtcd(_));
                match segment.scanner.stats.recognized_lines {
                    0 if is_fallback => {}
                    // The label names another service, such as an application in Docker Compose.
                    0 if !segment.label.is_empty() && !segment.label.contains("etcd") => {}
                    0 => self.unrecognized_lines += segment.scanner.stats.unrecognized_lines,
                    _ => members.push(segment),
                }
            }
        }
        *members = join_by_member(std::mem::take(members))?;
        (self.section, self.prefix_words) = (next, 0);
        self.finished.node_events.extend(self.node_event.take());
        self.finished.node_events.truncate(MAX_MEMBERS);
        Ok(())
    }

    /// Routes each line of an export's entry. The entry's fields supply the label, time and program.
    fn route_entry(&mut self, entry: &Entry) -> Result<(), LogError> {
        for line in normalize_text(entry.message.get().unwrap_or_default()).lines() {
            let mut unwrapped = unwrap_line(line);
            if let Some(label) = entry.label.get().filter(|label| !label.is_empty()) {
                unwrapped.label = label.into();
            }
            let meta = &mut unwrapped.meta;
            meta.wrapper.get_or_insert(Wrapper::Export);
            meta.wrapper_time = meta.wrapper_time.or(entry.time);
            let producer = producer_of(&entry.program, line);
            meta.note_program(&entry.program, producer, line);
            // A producer that the line's own wrapper names wins, unless the entry's program rules out etcd.
            if meta.producer == Producer::MaybeEtcd || producer == Producer::Irrelevant {
                meta.producer = producer;
            }
            if producer == Producer::Unfamiliar {
                unwrapped.judge_unfamiliar();
            }
            self.join_and_route(line, unwrapped)?;
        }
        Ok(())
    }

    /// Routes a line, or keeps it until the rest arrives if a container runtime split it. `raw` is the line
    /// with its wrapper. It may be empty unless `unwrapped` is part of a split line.
    fn join_and_route(&mut self, raw: &str, unwrapped: Unwrapped<'_>) -> Result<(), LogError> {
        let Some(line) = self.joiner.join(raw, unwrapped) else {
            return Ok(());
        };
        // Joined or unpacked text differs from the block that was searched, so search it again.
        self.route(&line, &self.catalogue.candidates(&line.text))
    }

    /// Strips the prefix from a line of plain text. Nothing marks where such a prefix ends, so it is assumed
    /// to have as many words as the previous record's prefix. For example, after
    /// `10:00:01 node1 {"level":…}`, the line `10:00:02 node1 some text` becomes `some text` with the label
    /// `node1`.
    fn strip_plain_text_prefix<'l>(&self, line: Unwrapped<'l>) -> Unwrapped<'l> {
        let mut rest = &*line.text;
        for _ in 0..self.prefix_words {
            let word_and_rest = rest.split_once([' ', '\t']);
            rest = word_and_rest.map_or("", |(_, rest)| rest.trim_ascii_start());
        }
        let before = truncate(&line.text, line.text.len() - rest.len());
        let label = member_label_in_prefix(truncate(before, MAX_LABEL_BYTES));
        let is_prefix = match label.as_str() {
            // Words that name no member are a prefix only if they start like a time or a number.
            "" => line.meta.wrapper.is_none() && before.starts_with(|c: char| c.is_ascii_digit()),
            label => self.timelines.iter().any(|it| it.label == label),
        };
        if !is_prefix {
            return line;
        }
        let mut stripped = unwrap_line(rest).into_owned();
        stripped.label = label.into();
        // Keep what an already removed wrapper supplied, such as the time from `docker logs -t`.
        stripped.with_outer_wrapper(line)
    }

    /// Adds a line to the timeline of its label. Lines that do not concern etcd are dropped.
    #[inline]
    fn route(&mut self, line: &Unwrapped<'_>, candidates: &[Candidate]) -> Result<(), LogError> {
        if !line.meta.header.format.is_structured() {
            match self.records.add(line) {
                Joined::Unrelated => {}
                Joined::Incomplete => return Ok(()),
                Joined::Complete(record) => {
                    return self.route(&record, &self.catalogue.candidates(&record.text));
                }
            }
            self.consider_mention(line);
            if line.meta.wrapper.is_none()
                && let Some(exit) = ContainerExit::parse(&line.text)
                && let Some(Timeline { label, .. }) = (self.timelines.iter())
                    .find(|it| it.has_prefixed_etcd_record && exit.is_of(&it.label))
            {
                return self.route_delayed((exit.to_line(line, label), self.line_number));
            }
            let may_match = !candidates.is_empty();
            if line.meta.wrapper.is_none() && self.status.keep(line, self.line_number, may_match) {
                return Ok(());
            }
        }
        if line.meta.wrapper.is_some()
            && let Some(exit) = self.status.take(&line.label)
        {
            self.route_delayed(exit)?;
        }
        self.read_clues(line, candidates);
        if let Some(kill) = self.kills.follow(line) {
            self.route_delayed(kill)?;
        }
        // If the kill was not the member's, it still counts as an event of the node.
        if !candidates.is_empty() && self.kills.keep_if_in_doubt(line, self.line_number) {
            self.finished.node_events.truncate(MAX_MEMBERS);
            self.finished.node_events.push(NodeEvent::of(line));
            return Ok(());
        }
        self.add_to_timeline(line, candidates)
    }

    #[cold]
    fn route_delayed(&mut self, (line, number): Kill) -> Result<(), LogError> {
        let current = std::mem::replace(&mut self.line_number, number);
        let result = self.add_to_timeline(&line, &self.catalogue.candidates(&line.text));
        self.line_number = current;
        result
    }

    #[inline]
    fn add_to_timeline(
        &mut self,
        line: &Unwrapped<'_>,
        candidates: &[Candidate],
    ) -> Result<(), LogError> {
        let (program, format) = (line.meta.unfamiliar_program, line.meta.header.format);
        if program.is_some() && format.is_structured() && !line.meta.is_irrelevant() {
            self.embedder = program;
        }
        let is_crash_of_embedder = matches!(format, Format::GoPanic | Format::GoTrace)
            && program.is_some_and(|it| Some(it) == self.embedder);
        if line.meta.is_irrelevant()
            && (is_crash_of_embedder || is_known_message(self.catalogue, line, candidates))
        {
            let mut message = line.clone();
            message.meta.producer = Producer::MaybeEtcd;
            return self.route(&message, candidates);
        }
        if line.text.is_empty() || line.meta.is_irrelevant() {
            return Ok(());
        }
        let label = match &self.section {
            Section::Etcd(pod) | Section::OtherEtcd(pod) => pod,
            Section::System if !is_system_evidence(line) => return Ok(()),
            _ => &*line.label,
        };
        let (is_record, has_label) = (line.meta.header.format.is_structured(), !label.is_empty());
        if is_record {
            self.prefix_words = line.prefix_words;
        }
        let current = self.timelines.get(self.timeline_index);
        let is_same_timeline = current.is_some_and(|timeline| match label {
            // Unlabelled plain text, such as a stack trace, stays with the previous record.
            "" => timeline.label.is_empty() || !is_record,
            label => timeline.label == label,
        });
        if !is_same_timeline {
            let label = truncate(label, MAX_LABEL_BYTES).to_owned();
            let existing_index = self.timelines.iter().position(|it| it.label == label);
            self.timeline_index = existing_index.unwrap_or(self.timelines.len());
            if self.timeline_index == MAX_MEMBERS {
                return Err(LogError::TooManyMembers);
            }
            if existing_index.is_none() {
                let scanner = self.template.empty_clone();
                self.timelines.push(Timeline::new(label, scanner));
            }
        }
        let timeline = &mut self.timelines[self.timeline_index];
        if !timeline.has_prefixed_etcd_record && is_record && has_label {
            timeline.has_prefixed_etcd_record =
                line.is_etcd_record() && !line.is_report_about_etcd();
        }
        if is_record && has_lost_line_break(&line.text, candidates) {
            return self.route_each_record(line);
        }
        self.timelines[self.timeline_index].push(&Line {
            number: self.line_number,
            text: &line.text,
            meta: &line.meta,
            candidates,
        })
    }

    #[cold]
    fn route_each_record(&mut self, line: &Unwrapped<'_>) -> Result<(), LogError> {
        let (mut rest, mut meta) = (&*line.text, line.meta);
        while let Some(header) = Header::parse(rest) {
            let may_have_panic = header.format.is_structured();
            let end = find_next_record(rest, may_have_panic).unwrap_or(rest.len());
            let (text, following) = rest.split_at(end);
            rest = following;
            meta.header = header;
            self.timelines[self.timeline_index].push(&Line {
                number: self.line_number,
                text: text.trim_end(),
                meta: &meta,
                candidates: &self.catalogue.candidates(text),
            })?;
        }
        Ok(())
    }
}

/// Whether another record or a Go panic follows the record that starts `text`. For speed, a line
/// without candidates is not checked.
#[inline]
fn has_lost_line_break(text: &str, candidates: &[Candidate]) -> bool {
    // A line that contains the word "panic" always has `ParseTrigger` among its candidates.
    let may_have_panic = candidates.contains(&Candidate::ParseTrigger);
    !candidates.is_empty() && find_next_record(text, may_have_panic).is_some()
}

/// A journal names the program of each line. Any other line of a node's log has to concern etcd.
fn is_system_evidence(line: &Unwrapped<'_>) -> bool {
    let is_from_journal = !line.label.is_empty() && line.meta.undated_seconds.is_some();
    is_from_journal
        || line.meta.producer == Producer::Etcd
        || concerns_start(&line.text)
        || line.is_etcd_record()
        || line.is_report_about_etcd()
        || line.text.contains("Serving securely on ")
}
