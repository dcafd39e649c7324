// SPDX-License-Identifier: Apache-2.0

//! Detects a line's log format, level and time without parsing its message.
//! etcd logs with capnslog (plain text) up to 3.4, and with zap (JSON or tab-separated columns) after that.

use jiff::Timestamp;

use super::go_crash::{is_crash, is_trace};
use super::time::{parse_epoch_seconds, split_leading_time};
use crate::line::{Format, Level};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Header {
    pub(crate) format: Format,
    pub(crate) level: Option<Level>,
    pub(crate) time: Option<Timestamp>,
    /// The offset of what follows the level and time.
    pub(super) body_offset: usize,
}

impl Header {
    pub(crate) const PLAIN: Self = Self {
        format: Format::Plain,
        level: None,
        time: None,
        body_offset: 0,
    };

    /// Parses the header of a log record or Go crash that starts at the first byte of `line`.
    #[inline]
    pub(crate) fn parse(line: &str) -> Option<Self> {
        let bytes = line.as_bytes();
        match bytes {
            [b'{', ..] => parse_zap_json(bytes),
            // A date such as `2021-07-30`.
            [b'0'..=b'9', _, _, _, b'-', ..] => parse_capnslog_or_console(bytes),
            _ if is_crash(line) => Some(Self {
                format: Format::GoPanic,
                level: Some(Level::Panic),
                ..Self::PLAIN
            }),
            _ => parse_go_log(bytes),
        }
    }

    /// Classifies a line that contains no record.
    pub(crate) fn for_unstructured(line: &str) -> Self {
        let format = if is_trace(line) {
            Format::GoTrace
        } else {
            Format::Plain
        };
        Self {
            format,
            ..Self::PLAIN
        }
    }

    /// Whether the process exits after this line.
    pub(crate) fn is_fatal(self) -> bool {
        self.level >= Some(Level::Panic)
    }
}

/// Parses `{"level":"warn","ts":"2026-11-22T07:32:27.101Z",…`. Objects that a tool has reordered or
/// reformatted give `None`, which leaves them to the reader of JSON exports from log stores.
#[inline]
fn parse_zap_json(line: &[u8]) -> Option<Header> {
    let (level, rest) = split_zap_level(line.strip_prefix(br#"{"level":""#)?)?;
    let rest = rest.strip_prefix(br#"","#)?;
    let (time, rest) = match rest.strip_prefix(br#""ts":"#) {
        Some([b'"', text @ ..]) => match split_leading_time(text) {
            Some((time, [b'"', rest @ ..])) => (Some(time), rest),
            _ => (None, rest),
        },
        Some(number) => {
            let (number, rest) = number.split_at(memchr::memchr(b',', number)?);
            (parse_epoch_seconds(number), rest)
        }
        // Without a time, another of zap's fields must show that this is not just any JSON.
        None if rest.starts_with(br#""msg":"#) || rest.starts_with(br#""caller":"#) => (None, rest),
        None => return None,
    };
    Some(Header {
        format: Format::ZapJson,
        level: Some(level),
        time,
        body_offset: line.len() - rest.len(),
    })
}

/// Parses `2021-07-30 06:56:50.766417 E | rafthttp: …`, or zap's `<time>\t<level>\t…`.
#[inline]
fn parse_capnslog_or_console(line: &[u8]) -> Option<Header> {
    let (time, rest) = split_leading_time(line)?;
    let (format, level, rest) = match rest {
        [b' ', letter, b' ', b'|', rest @ ..] => {
            let level = match letter {
                b'C' => Level::Fatal,
                b'E' => Level::Error,
                b'W' => Level::Warning,
                b'N' => Level::Notice,
                b'I' => Level::Info,
                b'D' | b'T' => Level::Debug,
                _ => return None,
            };
            (Format::Capnslog, level, rest)
        }
        [b'\t', rest @ ..] => match split_zap_level(rest)? {
            // If JSON or a second date follows, a log store put this time and level before the real record.
            (level, [b'\t', rest @ ..])
                if !matches!(rest, [b'{', ..] | [b'2', _, _, _, b'-', ..]) =>
            {
                (Format::ZapConsole, level, rest)
            }
            _ => return None,
        },
        _ => return None,
    };
    Some(Header {
        format,
        level: Some(level),
        time: Some(time),
        body_offset: line.len() - rest.len(),
    })
}

/// Parses the lines of Go's log package: `raft2026/11/22 07:32:27 INFO: …` (raft in 3.4),
/// `WARNING: 2026/11/22 10:14:32 …` (gRPC) and `2026/11/22 10:14:32 http: …` (net/http).
fn parse_go_log(line: &[u8]) -> Option<Header> {
    let (level_before_time, rest) = split_go_level(line);
    let rest = rest.trim_prefix(b"raft");
    // Go's date has a slash after the four digits of the year.
    if rest.get(4) != Some(&b'/') {
        return None;
    }
    let (time, rest) = split_leading_time(rest)?;
    let (level_after_time, rest) = split_go_level(rest.strip_prefix(b" ")?);
    // If JSON follows, the time is only a prefix to the real record.
    if rest.starts_with(b"{\"") {
        return None;
    }
    Some(Header {
        format: Format::GoLog,
        level: level_before_time.or(level_after_time),
        time: Some(time),
        body_offset: line.len() - rest.len(),
    })
}

#[inline]
fn split_zap_level(text: &[u8]) -> Option<(Level, &[u8])> {
    Some(match text {
        [b'i', ..] => (Level::Info, text.strip_prefix(b"info")?),
        [b'w', ..] => (Level::Warning, text.strip_prefix(b"warn")?),
        [b'e', ..] => (Level::Error, text.strip_prefix(b"error")?),
        [b'f', ..] => (Level::Fatal, text.strip_prefix(b"fatal")?),
        [b'p', ..] => (Level::Panic, text.strip_prefix(b"panic")?),
        [b'd', b'p', ..] => (Level::Panic, text.strip_prefix(b"dpanic")?),
        _ => (Level::Debug, text.strip_prefix(b"debug")?),
    })
}

fn split_go_level(text: &[u8]) -> (Option<Level>, &[u8]) {
    [
        ("DEBUG: ", Level::Debug),
        ("INFO: ", Level::Info),
        ("WARN: ", Level::Warning),
        ("WARNING: ", Level::Warning),
        ("ERROR: ", Level::Error),
        ("FATAL: ", Level::Fatal),
        ("PANIC: ", Level::Panic),
    ]
    .into_iter()
    .find_map(|(word, level)| Some((Some(level), text.strip_prefix(word.as_bytes())?)))
    .unwrap_or((None, text))
}
