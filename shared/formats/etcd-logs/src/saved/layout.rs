// SPDX-License-Identifier: Apache-2.0

//! Handles text that was copied from a terminal or a web form. It detects lines that were wrapped or cut at
//! the terminal's width, strips borders, and finds records (logged lines) that lost their line break.

use std::ops::RangeInclusive;

use super::export::{CsvHeader, starts_journal_entry};
use crate::format::{Header, Record};
use crate::line::Format;
use crate::wrapper::unwrap_line;

/// Plausible terminal widths.
const WIDTHS: RangeInclusive<usize> = 60..=1024;

/// How a terminal changed long lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    Intact,
    /// Long lines continue on the next line after this many characters.
    Wrapped(usize),
    /// Long lines end after this many characters.
    Truncated(usize),
}

impl Layout {
    /// Detects the layout from the widest of the first 2000 lines in `block`, which is the start of a file.
    pub(super) fn detect(block: &str) -> Self {
        let lines: Vec<&str> = block.lines().take(2000).map(strip_border).collect();
        let widest = lines.iter().map(|line| width(line)).max().unwrap_or(0);
        // Journal and CSV exports have their own line structure, which must not be mistaken for wrapping.
        let starts_export =
            |line: &str| starts_journal_entry(line) || CsvHeader::parse(line).is_some();
        let is_export = lines.iter().copied().take(5).any(starts_export);
        if is_export || !WIDTHS.contains(&widest) {
            return Self::Intact;
        }
        // Among the widest records, count those that continue on the next line and those that look cut off.
        let (mut full_width_lines, mut continued, mut incomplete) = (0, 0, 0);
        let mut non_json_prefixes = Vec::new();
        for (index, line) in lines.iter().enumerate() {
            if width(line) < widest || !starts_record(line) {
                continue;
            }
            full_width_lines += 1;
            let next_line = lines.get(index + 1);
            continued += usize::from(next_line.is_some_and(|next| is_continuation(next)));
            let unwrapped = unwrap_line(line);
            let record = Record::parse(&unwrapped.text, unwrapped.meta.header);
            if record.header.format == Format::ZapJson {
                incomplete += usize::from(record.truncated);
            } else {
                incomplete += usize::from(ends_abruptly(&record.message));
                // Repeats of one message start alike once their numbers and IDs are removed.
                let words = record.message.chars().filter(|c| !c.is_ascii_hexdigit());
                non_json_prefixes.push(words.take(12).collect::<String>());
            }
        }
        non_json_prefixes.sort_unstable();
        non_json_prefixes.dedup();
        // Three different messages rarely have the same width unless a terminal limited it. Repeats of one
        // message have the same width anyway, so they count once.
        let has_width_limit = incomplete > 0 || non_json_prefixes.len() > 2;
        let are_most_continued = continued * 2 > full_width_lines;
        // A cut JSON record is visibly incomplete. For other formats, continuations may be the only sign.
        let has_wrapped_non_json = continued > 1 && !non_json_prefixes.is_empty();
        if are_most_continued && (has_width_limit || has_wrapped_non_json) {
            Self::Wrapped(widest)
        } else if has_width_limit {
            Self::Truncated(widest)
        } else {
            Self::Intact
        }
    }
}

pub(super) fn width(line: &str) -> usize {
    line.chars().count()
}

/// A line without the border that k9s and similar tools draw around it.
#[inline(always)]
pub(super) fn strip_border(line: &str) -> &str {
    let Some(inner) = line.strip_prefix("│") else {
        return line;
    };
    let inner = inner.trim_prefix(' ');
    inner.trim_end().trim_end_matches('│').trim_end()
}

/// Whether a line can be the rest of the previous line.
pub(super) fn is_continuation(line: &str) -> bool {
    // Two messages start a new line although they have no time: the warning that etcd 3.4 prints when it
    // starts, and the error that etcdctl prints when it exits.
    !line.is_empty()
        && !line.contains("[WARNING] ")
        && !line.starts_with("Error: ")
        && !starts_record(line)
}

/// Returns the offset of a second log record in the line `text`, or of a Go panic if `may_have_panic` is set.
/// Web forms drop line breaks, and so does a power failure.
#[inline]
pub(super) fn find_next_record(text: &str, may_have_panic: bool) -> Option<usize> {
    /// The length of `2021-07-30 06:56:50.766417 E `.
    const BEFORE_BAR: usize = 29;
    // A zap record starts at a `{`, and a capnslog record starts `BEFORE_BAR` bytes before a `|`. The
    // search begins after the first record's own `{` or `|`.
    let skipped = BEFORE_BAR + 1;
    let rest = text.as_bytes().get(skipped..)?;
    let record_start = memchr::memchr2_iter(b'{', b'|', rest).find_map(|offset| {
        let start = skipped + offset - if rest[offset] == b'|' { BEFORE_BAR } else { 0 };
        Header::parse(text.get(start..)?).map(|_| start)
    });
    if !may_have_panic {
        return record_start;
    }
    // A Go panic can also follow the first record without a line break.
    let first_record = &text[..record_start.unwrap_or(text.len())];
    let marker = if first_record.starts_with('{') {
        "} panic: "
    } else {
        " panic: "
    };
    first_record
        .find(marker)
        .map(|offset| offset + marker.len() - "panic: ".len())
        .or(record_start)
}

/// Whether a line has a log header or a collector's time, so that it cannot continue the previous line.
fn starts_record(line: &str) -> bool {
    let meta = unwrap_line(line).meta;
    !matches!(meta.header.format, Format::Plain | Format::GoTrace)
        || meta.undated_seconds.is_some()
        || meta.wrapper_time.is_some()
}

/// Whether a message looks as if its end was cut off.
fn ends_abruptly(message: &str) -> bool {
    let count = |c: char| message.matches(c).count();
    let quotes = count('"') - message.matches("\\\"").count();
    let has_pager_mark = message.ends_with('…') || message.ends_with('>') && !message.contains('<');
    let is_unbalanced = count('(') > count(')') || quotes % 2 == 1;
    // gRPC's connection errors are the usual long lines of an API server. One is cut if it ends within the phrase.
    let is_cut_grpc_error = message.contains("createTransport")
        && message
            .split_once(" Err: ")
            .is_some_and(|(_, error)| "connection error: desc = ".starts_with(error));
    // etcd 3.4's long lines usually report slow requests. A complete one has "to execute" or "err is".
    let is_cut_request = message.contains("request \"")
        && !message.contains(" to execute")
        && !message.contains("err is");
    has_pager_mark || is_unbalanced || is_cut_grpc_error || is_cut_request
}
