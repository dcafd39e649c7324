// SPDX-License-Identifier: Apache-2.0

//! Matches a parsed log record against the catalogue of signatures (known problems).
//!
//! A text is the pattern of one log message, and a gap is a placeholder in it, such as `{peer:hex}`.
//! etcd's old logger, capnslog, writes values into the message. Its successor, zap, puts them in fields.

use std::collections::BTreeMap;

use crate::catalogue::{Catalogue, MessagePattern, Signature, TextKind};
use crate::format::Record;
use crate::line::{Format, LogLine, truncate};
use crate::matching::Capture;
use crate::wrapper::unwrap_line;

const MAX_VALUE_BYTES: usize = 2048;

/// The zap fields that name the member a line is about.
pub(super) const PEER_FIELDS: &[&str] = &[
    "remote-peer-id",
    "peer-id",
    "remote-member-id",
    "remote-peer-id-from",
    "from",
    "removed-remote-peer-id",
    "removed-member-id",
    "remote-peer-server-name",
];

/// The name of each gap in capnslog's messages, and the zap fields that hold the same value.
const GAP_FIELDS: &[(&str, &[&str])] = &[
    ("peer", PEER_FIELDS),
    ("member", &["local-member-id"]),
    ("cluster", &["cluster-id"]),
    ("remote_cluster", &["remote-peer-cluster-id"]),
    ("local_cluster", &["local-member-cluster-id"]),
    ("name", &["name"]),
    ("data_dir", &["data-dir"]),
    ("client_urls", &["advertise-client-urls"]),
    (
        "version",
        &[
            "etcd-version",
            "local-server-version",
            "local-member-server-version",
        ],
    ),
    ("signal", &["signal"]),
    ("alarm", &["alarm"]),
    ("took", &["took", "time spent"]),
    ("drift", &["clock-drift"]),
    ("path", &["path"]),
    ("url", &["address"]),
    ("reason", &["error"]),
];

/// Whether the conditions of `text` rule `record` out.
#[inline]
fn is_excluded(text: &MessagePattern, record: &Record<'_>) -> bool {
    let has_one_of = |words: &[String]| {
        let mut haystacks = record.texts();
        haystacks.any(|haystack| words.iter().any(|word| haystack.contains(word.as_str())))
    };
    let lacks_error = |needed: &String| match record.field("error") {
        Some(error) => !error.contains(needed.as_str()),
        // A record without an `error` field passes, unless it is truncated and may have lost that field.
        None => record.truncated,
    };
    let lacks_needed_word = || !text.needs.is_empty() && !has_one_of(&text.needs);
    let is_trace_of_other_steps =
        || !text.steps.is_empty() && !record.is_mostly_spent_in_steps(&text.steps);
    text.fatal_only && !record.header.is_fatal()
        || text.when_error.as_ref().is_some_and(lacks_error)
        || !text.except.is_empty() && has_one_of(&text.except)
        || text
            .except_values
            .iter()
            .any(|it| record.fields.iter().any(|(_, value)| value == it))
        || lacks_needed_word()
        || text.needs_error && (record.truncated || record.field("error").is_none())
        || is_trace_of_other_steps()
}

/// Matches `text` against the message in a fragment: a zap record that lost its start or its tabs. Use this
/// only for signatures, because matching normal events in fragments could make a garbled log look healthy.
pub(super) fn matches_fragment(text: &MessagePattern, record: &Record<'_>) -> bool {
    let is_message = |piece: &str| {
        // Drop everything up to the end of a source location such as `server.go:123`.
        let piece = piece.rsplit_once(".go:").map_or(piece, |(_, after)| {
            after.trim_start_matches(|c: char| c.is_ascii_digit())
        });
        text.pattern.matches_whole(piece.trim(), &mut |_, _| ())
    };
    text.kind == TextKind::ZapMsg
        && record.header.format == Format::Plain
        && (record.message.contains(".go:") || record.message.contains(r#""msg":""#))
        // A fragment may have no parsed `error` field, so `is_excluded` cannot check this.
        && (text.when_error.iter()).all(|error| record.message.contains(error.as_str()))
        && !is_excluded(text, record)
        && record.message.split(['"', '{', '\t']).any(is_message)
}

/// Whether an intact `record` matches `text`. `capture` receives the values of its gaps.
pub(super) fn matches_record<'p>(
    text: &'p MessagePattern,
    record: &Record<'_>,
    capture: Capture<'_, 'p>,
) -> bool {
    if is_excluded(text, record) {
        return false;
    }
    let mut matches_in = |haystack: &str| {
        // zap's messages have no variable parts, so the pattern must match the whole message.
        if text.whole || text.kind == TextKind::ZapMsg {
            let bare = haystack
                .strip_prefix("panic: ")
                .or_else(|| haystack.strip_prefix("Error: "));
            text.pattern
                .matches_whole(bare.unwrap_or(haystack), capture)
        } else {
            text.pattern.find(haystack, capture)
        }
    };
    match (text.kind, record.header.format) {
        (_, Format::GoTrace) => false,
        // These lines quote a client's keys and values, which can contain any words.
        (TextKind::Os, _) if record.message.contains(" took too long") => false,
        (TextKind::Any | TextKind::Os, _) => record.texts().any(|haystack| matches_in(&haystack)),
        // A panic repeats zap's message.
        (TextKind::ZapMsg, format) => {
            (format.is_zap() || format == Format::GoPanic) && matches_in(&record.message)
        }
        (TextKind::Capnslog, format) => !format.is_zap() && matches_in(&record.message),
        (TextKind::Plain, format) => !format.is_structured() && matches_in(&record.message),
    }
}

impl Catalogue {
    /// Returns the signature and index of every text that matches `line`, without choosing among them.
    pub fn matching_texts(&self, line: &LogLine) -> Vec<(&Signature, usize)> {
        let unwrapped = unwrap_line(&line.raw);
        let record = Record::parse(&unwrapped.text, unwrapped.meta.header);
        let mut matching = Vec::new();
        for signature in self.signatures() {
            for (index, text) in signature.texts.iter().enumerate() {
                if matches_record(text, &record, &mut |_, _| ()) {
                    matching.push((signature, index));
                }
            }
        }
        matching
    }
}

/// Returns the values of the gaps and of the equivalent zap fields, by name. A gap overrides a field.
pub(super) fn captured_values<'p>(
    texts: &'p [MessagePattern],
    record: &Record<'_>,
) -> BTreeMap<&'p str, String> {
    let mut values = BTreeMap::new();
    let mut keep = |name, value: &str| {
        values.insert(name, truncate(value, MAX_VALUE_BYTES).to_owned());
    };
    for (name, fields) in GAP_FIELDS {
        if let Some(value) = fields.iter().find_map(|field| record.field(field)) {
            keep(*name, &value);
        }
    }
    for text in texts {
        matches_record(text, record, &mut keep);
    }
    values
}
