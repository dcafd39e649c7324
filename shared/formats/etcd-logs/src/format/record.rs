// SPDX-License-Identifier: Apache-2.0

//! Splits a log line into its message, source and zap fields.

use std::borrow::Cow;
use std::fmt::Write as _;

use super::json::{for_each_field, unescape};
use super::{Header, is_source_location};
use crate::line::{Format, sanitize};

/// Fields after this many are ignored. etcd's start line has about 60.
const MAX_FIELDS: usize = 256;
const USUAL_FIELDS: usize = 12;

/// The fields that [`Record::summary`] shows: who, where and how long.
const SHOWN_FIELDS: &[&str] = &[
    "remote-peer-id",
    "peer-id",
    "remote-member-id",
    "remote-peer-id-from",
    "from",
    "to",
    "removed-member-id",
    "remote-peer-server-name",
    "remote-peer-cluster-id",
    "local-member-cluster-id",
    "address",
    "remote-addr",
    "alarm",
    "took",
    "exceeded-duration",
    "clock-drift",
    "path",
    "filename",
    "environment-variable",
];

/// A parsed line that borrows from the log.
#[derive(Debug)]
pub(crate) struct Record<'l> {
    pub(crate) header: Header,
    pub(crate) message: Cow<'l, str>,
    /// Whether the line's JSON is incomplete.
    pub(crate) truncated: bool,
    /// The package (capnslog, Go log) or caller (zap).
    pub(crate) source: Option<&'l str>,
    /// The names and values of zap's fields. Values are still escaped, because few of them are ever read.
    pub(crate) fields: Vec<(&'l str, &'l str)>,
    /// It is not among the fields, because its function names read like errors.
    pub(crate) stacktrace: &'l str,
}

impl<'l> Record<'l> {
    /// Parses the text after `header`. Only the zap formats and their fragments have fields.
    #[inline]
    pub(crate) fn parse(line: &'l str, header: Header) -> Self {
        let after_header = line.get(header.body_offset..).unwrap_or_default();
        let body = after_header.trim_ascii_start();
        let mut record = Self {
            header,
            message: body.into(),
            truncated: false,
            source: None,
            fields: Vec::new(),
            stacktrace: "",
        };
        match header.format {
            Format::ZapJson => {
                record.message = "".into();
                record.read_fields(body);
                // zap always writes `msg`, so a record without a message is incomplete.
                record.truncated |= record.message.is_empty();
            }
            Format::ZapConsole => {
                // A line without fields is read as if it ended with an empty object.
                let (columns, fields) = body.split_once("\t{").unwrap_or((body, "}"));
                record.source = columns.split('\t').find(|text| is_source_location(text));
                record.message = columns.rsplit('\t').next().unwrap_or_default().into();
                record.read_fields(fields);
            }
            // The body is `PACKAGE: MESSAGE`, or only a message.
            Format::Capnslog => {
                if let Some(space) = memchr::memchr(b' ', body.as_bytes())
                    && let (word, message) = body.split_at(space)
                    && let Some(package) = word.strip_suffix(':')
                {
                    record.source = Some(package);
                    record.message = message.trim_ascii_start().into();
                }
            }
            Format::GoLog => record.source = line.starts_with("raft").then_some("raft"),
            // A zap record that lost its start still has the fields after its message.
            Format::Plain => {
                if let Some(start) = body.find(r#""msg":""#) {
                    record.read_fields(&body[start..]);
                    (record.message, record.truncated) = (body.into(), false);
                }
            }
            Format::GoPanic | Format::GoTrace => {}
        }
        record
    }

    fn read_fields(&mut self, text: &'l str) {
        self.fields.reserve_exact(USUAL_FIELDS);
        let complete = for_each_field(
            text,
            #[inline(always)]
            |name, value| match name {
                "msg" => self.message = unescape(value),
                "caller" => self.source = Some(value),
                "stacktrace" => self.stacktrace = value,
                _ if self.fields.len() < MAX_FIELDS => self.fields.push((name, value)),
                _ => {}
            },
        );
        self.truncated = complete.is_none();
    }

    /// The value of a field, unless it is missing or empty.
    #[inline]
    pub(crate) fn field(&self, name: &str) -> Option<Cow<'l, str>> {
        let mut fields = self.fields.iter();
        let (_, value) = fields.find(|(key, value)| *key == name && !value.is_empty())?;
        Some(unescape(value))
    }

    /// The message, then the value of each field.
    pub(crate) fn texts(&self) -> impl Iterator<Item = Cow<'_, str>> {
        std::iter::once(Cow::Borrowed(&*self.message))
            .chain(self.fields.iter().map(|(_, value)| unescape(value)))
    }

    /// The line as printable evidence: `message: error (field=value)`.
    pub(crate) fn summary(&self) -> String {
        // The message of a fragment already includes its fields.
        if self.header.format == Format::Plain {
            return sanitize(&self.message);
        }
        let mut text = self.message.to_string();
        if let Some(error) = self.field("error").or_else(|| self.field("panic")) {
            let _ = write!(text, ": {error}");
        }
        let details: Vec<String> = SHOWN_FIELDS
            .iter()
            .filter_map(|name| Some(format!("{name}={}", self.field(name)?)))
            .collect();
        if !details.is_empty() {
            let _ = write!(text, " ({})", details.join(", "));
        }
        sanitize(&text)
    }
}
