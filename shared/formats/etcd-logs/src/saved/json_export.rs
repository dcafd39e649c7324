// SPDX-License-Identifier: Apache-2.0

//! Finds log lines in JSON of any layout. It reads line by line, because an export can be larger than
//! memory, incomplete, or surrounded by other text.
//!
//! Each open object collects an [`Entry`]: a log line (`message`) and its pod or host (`label`). Several
//! fields can offer either value, and the offer with the lowest rank wins.

use std::fmt::Write as _;

use super::export::Entry;
use crate::error::{LogError, MAX_NESTING};
use crate::format::json::{split_string, unescape};
use crate::line::truncate;
use crate::matching::MAX_SEARCHED_BYTES;

/// Arrays whose strings are log lines: a bare array, Ansible's results and Loki's API.
const LINE_ARRAYS: &[&str] = &["", "msg", "values", "log", "logs"];

const BEST_RANK: usize = 0;
const WORST_RANK: usize = usize::MAX;

type Sink<'s> = &'s mut dyn FnMut(Entry) -> Result<(), LogError>;

/// An open object or array.
#[derive(Debug, Default)]
struct Container {
    is_array: bool,
    /// The key under which the nearest enclosing object holds this container.
    name: String,
    /// The key that was just read, until its value is read too.
    key: Option<String>,
    entry: Entry,
    // The object may be a zap record that a tool has reformatted. `close_container` rebuilds it from these
    // three fields. `time` and `fields` hold JSON in the form `,"name":value`, with `msg` first in `fields`.
    level: String,
    time: String,
    fields: String,
}

#[derive(Debug, Default)]
pub(super) struct JsonExport {
    /// The containers that are not closed yet, outermost first.
    stack: Vec<Container>,
    /// The pod or host that is named in front of the document.
    label: String,
    has_log_lines: bool,
}

impl JsonExport {
    pub(super) fn is_open(&self) -> bool {
        !self.stack.is_empty()
    }

    /// Returns the offset at which a JSON document starts in a line that is not in a structured log format.
    pub(super) fn find_start(line: &str) -> Option<usize> {
        match line.strip_prefix(['{', '[']).map(str::trim_ascii_start) {
            Some(rest) => (rest.is_empty() || rest.starts_with(['"', '{', '['])).then_some(0),
            // Ansible prints `ok: [HOST] => {`.
            None => line.ends_with("=> {").then(|| line.len() - 1),
        }
    }

    /// Whether a line can be part of the open document.
    pub(super) fn continues_with(&self, line: &str) -> bool {
        let innermost = self.stack.last();
        let expects_key = innermost.is_some_and(|it| !it.is_array && it.key.is_none());
        match line.trim_ascii().as_bytes() {
            [b'{' | b'[', ..] => !expects_key,
            [] | [b'"' | b'}' | b']' | b',', ..] => true,
            // A JSON number or literal has no spaces, so a line with a space is text outside the document.
            word => !word.contains(&b' '),
        }
    }

    pub(super) fn begin(&mut self, label: String) {
        (self.label, self.has_log_lines) = (label, false);
    }

    /// Reads one line of the document, and passes each completed entry to `sink`.
    pub(super) fn read(&mut self, mut text: &str, sink: Sink<'_>) -> Result<(), LogError> {
        loop {
            text = text.trim_start_matches([' ', '\t', ',', ':']);
            let mut chars = text.chars();
            let Some(first) = chars.next() else {
                return Ok(());
            };
            let mut rest = chars.as_str();
            match first {
                '{' | '[' => self.open_container(first == '[')?,
                '}' | ']' => self.close_container(sink)?,
                '"' => {
                    let Some((string, after)) = split_string(rest) else {
                        // The string was cut off. Keep its start, and end the document.
                        self.read_scalar(rest, /* quote */ "\"", sink)?;
                        return self.close(sink);
                    };
                    self.read_scalar(string, /* quote */ "\"", sink)?;
                    rest = after;
                }
                _ => {
                    let word;
                    (word, rest) = text.split_at(text.find([',', '}', ']']).unwrap_or(text.len()));
                    self.read_scalar(word, /* quote */ "", sink)?;
                }
            }
            text = rest;
        }
    }

    /// Ends an incomplete document.
    pub(super) fn close(&mut self, sink: Sink<'_>) -> Result<(), LogError> {
        while self.is_open() {
            self.close_container(sink)?;
        }
        Ok(())
    }

    fn open_container(&mut self, is_array: bool) -> Result<(), LogError> {
        if self.stack.len() == MAX_NESTING {
            return Err(LogError::NestedTooDeeply);
        }
        let parent = self.stack.last_mut();
        let name = parent.map(|parent| parent.key.take().unwrap_or_else(|| parent.name.clone()));
        self.stack.push(Container {
            is_array,
            name: name.unwrap_or_default(),
            ..Container::default()
        });
        Ok(())
    }

    /// Reads a key or a value. `quote` is `"` for a string, and empty for a number or a literal.
    fn read_scalar(&mut self, value: &str, quote: &str, sink: Sink<'_>) -> Result<(), LogError> {
        let Some(container) = self.stack.last_mut() else {
            return Ok(());
        };
        if container.is_array {
            let holds_lines =
                LINE_ARRAYS.contains(&container.name.as_str()) || container.name.ends_with("lines");
            // Skip values that have only digits: they are the timestamps that Loki puts beside each line.
            if holds_lines && !value.bytes().all(|b| b.is_ascii_digit()) {
                let mut entry = Entry::default();
                entry.message.offer(BEST_RANK, &unescape(value));
                return self.emit(entry, sink);
            }
            return Ok(());
        }
        let Some(key) = container.key.take() else {
            container.key = Some(truncate(value, 256).to_owned());
            return Ok(());
        };
        // `"pod": {"name": "x"}` is read as `"pod": "x"`.
        let name = if key == "name" { &container.name } else { &key };
        // A value this long is a whole log. Emit it at once, because storing one in each open container would
        // take too much memory.
        if value.len() > MAX_SEARCHED_BYTES {
            let mut entry = Entry::default();
            entry.add_field(name, &unescape(value));
            if entry.message.get().is_some() {
                self.emit(entry, sink)?;
            }
            return Ok(());
        }
        container.entry.add_field(name, &unescape(value));
        // The object may itself be one of etcd's records, so keep a bounded copy of its fields.
        match key.as_str() {
            "level" => container.level = truncate(value, 16).to_ascii_lowercase(),
            "ts" => container.time = format!(",\"ts\":{quote}{}{quote}", truncate(value, 64)),
            "msg" if container.fields.len() < MAX_SEARCHED_BYTES => container
                .fields
                .insert_str(0, &format!(",\"msg\":\"{value}\"")),
            _ if container.fields.len() + value.len() < MAX_SEARCHED_BYTES / 4 => {
                let _ = write!(container.fields, ",\"{key}\":{quote}{value}{quote}");
            }
            _ => {}
        }
        Ok(())
    }

    /// Closes the innermost container. Its entry is merged into a parent object, or else emitted.
    fn close_container(&mut self, sink: Sink<'_>) -> Result<(), LogError> {
        let Some(closed) = self.stack.pop() else {
            return Ok(());
        };
        let (level, time, fields) = (closed.level, closed.time, closed.fields);
        let mut entry = closed.entry;
        if !level.is_empty() && fields.starts_with(",\"msg\":") {
            let record = format!("{{\"level\":\"{level}\"{time}{fields}}}");
            entry.message.offer(BEST_RANK, &record);
        }
        match self.stack.last_mut() {
            // The label and the message are often in different objects of the same entry.
            Some(parent) if !parent.is_array => {
                parent.entry.message.merge(&entry.message);
                parent.entry.label.merge(&entry.label);
                parent.entry.time = parent.entry.time.or(entry.time);
                parent.entry.object = parent.entry.object.take().or(entry.object);
                Ok(())
            }
            _ if entry.message.get().is_some() => self.emit(entry, sink),
            // A document without log lines counts as one unrecognized line.
            None if !self.has_log_lines => {
                entry.message.offer(BEST_RANK, "{}");
                self.emit(entry, sink)
            }
            _ => Ok(()),
        }
    }

    /// Passes `entry` to `sink`, with the best pod or host label from it or its surroundings.
    fn emit(&mut self, mut entry: Entry, sink: Sink<'_>) -> Result<(), LogError> {
        self.has_log_lines = true;
        // The messages in a Kubernetes object's status and settings are not log lines.
        if self
            .stack
            .iter()
            .any(|it| matches!(it.name.as_str(), "status" | "spec"))
            || entry.object.as_ref().is_some_and(|it| !it.contains("etcd"))
        {
            return Ok(());
        }
        for outer in self.stack.iter().rev() {
            entry.label.merge(&outer.entry.label);
        }
        entry.label.offer(WORST_RANK, &self.label);
        sink(entry)
    }
}
