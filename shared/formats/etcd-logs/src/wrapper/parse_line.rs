// SPDX-License-Identifier: Apache-2.0

//! Parses a single log line into an owned [`LogLine`].

use super::unwrap_line;
use crate::format::Record;
use crate::format::json::unescape;
use crate::line::LogLine;

/// Parses one line, after removing what a runtime or journal put around it. Invalid UTF-8 is replaced.
pub fn parse_line(raw: &[u8]) -> LogLine {
    let raw = String::from_utf8_lossy(raw);
    let raw = raw.trim_end_matches(['\r', '\n']);
    let unwrapped = unwrap_line(raw);
    let record = Record::parse(&unwrapped.text, unwrapped.meta.header);
    LogLine {
        raw: raw.to_owned(),
        time: unwrapped.meta.time(),
        level: record.header.level,
        source: record.source.map(str::to_owned),
        message: record.message.into_owned(),
        fields: record
            .fields
            .iter()
            .map(|(name, value)| ((*name).to_owned(), unescape(value).into_owned()))
            .collect(),
        format: record.header.format,
        wrapper: unwrapped.meta.wrapper,
    }
}
