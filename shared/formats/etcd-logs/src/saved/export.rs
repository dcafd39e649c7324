// SPDX-License-Identifier: Apache-2.0

//! Parses log exports (CSV, TSV and the journal's), which store each line as an entry with named fields.

use jiff::Timestamp;

use crate::format::{Header, parse_rfc3339};
use crate::line::truncate;

/// Fields that hold the log line, best first.
const MESSAGE_FIELDS: &[&str] = &[
    "log",
    "line",
    "message",
    "textpayload",
    "raw",
    "body",
    "content",
    "msg",
];
/// Fields that identify the member, best first.
const LABEL_FIELDS: &[&str] = &[
    "pod_name",
    "podname",
    "pod",
    "hostname",
    "host",
    "node_name",
    "node",
    "instance",
    "logstreamname",
    "container_name",
    "container",
];

const MAX_NAME_BYTES: usize = 256;

#[derive(Clone, Debug, Default)]
pub(super) struct Entry {
    pub(super) message: RankedValue,
    /// The pod, host or container that wrote the line.
    pub(super) label: RankedValue,
    pub(super) program: String,
    /// The Kubernetes object that an Event is about.
    pub(super) object: Option<String>,
    pub(super) time: Option<Timestamp>,
}

/// A value that several fields can supply. The one with the lowest rank (index in the lists above) is kept.
#[derive(Clone, Debug, Default)]
pub(super) struct RankedValue(Option<(usize, String)>);

impl RankedValue {
    pub(super) fn offer(&mut self, rank: usize, value: &str) {
        if self.0.as_ref().is_none_or(|(best, _)| rank < *best) {
            self.0 = Some((rank, value.to_owned()));
        }
    }

    pub(super) fn merge(&mut self, other: &Self) {
        if let Some((rank, value)) = &other.0 {
            self.offer(*rank, value);
        }
    }

    pub(super) fn get(&self) -> Option<&str> {
        self.0.as_ref().map(|(_, value)| value.as_str())
    }
}

impl Entry {
    /// Records a field such as `MESSAGE`, `@timestamp` or `kubernetes.pod.name`.
    pub(super) fn add_field(&mut self, name: &str, value: &str) {
        let name = name.trim_suffix(".name");
        let name = name.rsplit('.').next().unwrap_or(name);
        let name = name.trim_start_matches(['_', '@']);
        let rank = |names: &[&str]| names.iter().position(|it| it.eq_ignore_ascii_case(name));
        if let Some(rank) = rank(MESSAGE_FIELDS) {
            self.message.offer(rank, value);
        } else if let Some(rank) = rank(LABEL_FIELDS) {
            self.label.offer(rank, truncate(value, MAX_NAME_BYTES));
        } else if rank(&["timestamp", "time", "date"]).is_some() {
            self.time = self.time.or_else(|| parse_rfc3339(value));
        } else if name == "involvedObject" || name == "regarding" {
            self.object = Some(truncate(value, MAX_NAME_BYTES).to_owned());
        } else if name == "REALTIME_TIMESTAMP" {
            let micros = value.parse::<i64>().ok();
            self.time = micros.and_then(|micros| Timestamp::from_microsecond(micros).ok());
        } else if name == "SYSLOG_IDENTIFIER" || (name == "SYSTEMD_UNIT" && self.program.is_empty())
        {
            truncate(value, MAX_NAME_BYTES).clone_into(&mut self.program);
        } else if Header::parse(value).is_some_and(|header| header.format.is_structured())
            && !name.starts_with("std")
        {
            // Any other field that holds a log record has the worst rank. `stdout` and `stderr` are
            // skipped, because Ansible repeats them as arrays of lines.
            self.message.offer(MESSAGE_FIELDS.len(), value);
        }
    }
}

/// Whether a line starts an entry of `journalctl -o verbose` or `-o export`.
pub(super) fn starts_journal_entry(line: &str) -> bool {
    line.starts_with("__CURSOR=") || line.ends_with(']') && line.contains(" [s=")
}

/// The name and value in `    _HOSTNAME=cp1`.
pub(super) fn journal_field(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.trim_ascii_start().split_once('=')?;
    let is_name_byte = |byte: u8| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_');
    name.bytes().all(is_name_byte).then_some((name, value))
}

/// The header of a CSV or TSV export.
#[derive(Debug)]
pub(super) struct CsvHeader {
    separator: char,
    columns: Vec<String>,
}

impl CsvHeader {
    /// Parses `line` as column names. Returns `None` unless one of the columns holds log lines.
    pub(super) fn parse(line: &str) -> Option<Self> {
        // A very long line, or one with JSON or a time, is not a list of column names.
        if line.len() > 16 * 1024 || line.contains(['{', ':']) {
            return None;
        }
        let separator = line.chars().find(|c| [',', ';', '\t'].contains(c))?;
        let header = Self {
            separator,
            columns: split_cells(line, separator).collect(),
        };
        // Read as a row, the header yields an entry only if it names a message column.
        header.parse_row(line).is_some().then_some(header)
    }

    pub(super) fn parse_row(&self, row: &str) -> Option<Entry> {
        let mut entry = Entry::default();
        for (name, value) in self.columns.iter().zip(split_cells(row, self.separator)) {
            entry.add_field(name, &value);
        }
        entry.message.get().is_some().then_some(entry)
    }
}

fn split_cells(row: &str, separator: char) -> impl Iterator<Item = String> {
    let mut quoted = false;
    row.split(move |c| {
        quoted ^= c == '"';
        c == separator && !quoted
    })
    .map(|cell| match cell.strip_prefix('"') {
        Some(rest) => rest.trim_suffix('"').replace("\"\"", "\""),
        None => cell.to_owned(),
    })
}
