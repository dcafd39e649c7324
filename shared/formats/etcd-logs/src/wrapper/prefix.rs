// SPDX-License-Identifier: Apache-2.0

//! Strips what log viewers, grep and editors put in front of a line. Each `strip_` function returns the
//! remaining text with a `label` (the pod or host that the prefix names), or `None` if its prefix is absent.

use std::borrow::Cow;
use std::net::IpAddr;

use super::{Unwrapped, runtime};
use crate::format::json::{split_string, unescape};
use crate::format::{Header, parse_rfc3339, time_of_day};
use crate::line::{Wrapper, truncate};

/// The longest prefix that is recognized before a *record*, which is the text that the logger itself wrote.
const MAX_PREFIX_BYTES: usize = 1024;

/// Strips `[pod/NAME/CONTAINER] ` from `kubectl logs --prefix`, and `NAME  | ` from Docker Compose.
pub(super) fn strip_source_name(line: &str) -> Option<Unwrapped<'_>> {
    let (first, rest) = line.split_once(' ')?;
    let (name, text) = match first.strip_prefix("[pod/") {
        Some(path) => (path.split_once('/')?.0, rest),
        None if first.starts_with(char::is_alphabetic) => {
            (first, rest.trim_ascii_start().strip_prefix("| ")?)
        }
        None => return None,
    };
    Some(Unwrapped {
        label: name.into(),
        ..Unwrapped::new(Wrapper::Prefix, text)
    })
}

/// Strips the time that `--timestamps` adds.
pub(super) fn strip_timestamp(line: &str) -> Option<Unwrapped<'_>> {
    let (time, text) = line.split_once(' ')?;
    let mut unwrapped = Unwrapped::new(Wrapper::Prefix, text);
    unwrapped.meta.wrapper_time = Some(parse_rfc3339(time)?);
    Some(unwrapped)
}

/// Strips any text before the first match of [`starts_record`], or extracts and unescapes a quoted record.
pub(super) fn strip_unknown_prefix(line: &str) -> Option<Unwrapped<'_>> {
    // A line that starts as JSON has no prefix. A log collector's JSON is unwrapped elsewhere.
    if matches!(line.get(..2), Some("{\"" | "[{" | "[\"")) {
        return None;
    }
    // Try each position at which a word or a punctuation mark starts.
    let mut in_word = false;
    for (offset, c) in truncate(line, MAX_PREFIX_BYTES).char_indices() {
        let was_in_word = std::mem::replace(&mut in_word, c.is_alphanumeric());
        if (was_in_word && in_word) || c == ' ' {
            continue;
        }
        let (before, rest) = line.split_at(offset);
        // A zap record may be quoted in a JSON string (`\"`) or in a CSV cell (`""`).
        let text: Cow<'_, str> = if rest.starts_with(r#"{\"level\""#) {
            unescape(split_string(rest).map_or(rest, |(content, _)| content))
        } else if rest.starts_with(r#"{""level"""#) {
            rest.replace("\"\"", "\"").into()
        } else if offset > 0 && starts_record(rest) {
            rest.into()
        } else {
            continue;
        };
        return Some(Unwrapped {
            label: member_label_in_prefix(before).into(),
            prefix_words: before.split_ascii_whitespace().count(),
            ..Unwrapped::new(Wrapper::Prefix, text)
        });
    }
    None
}

/// Whether `text` starts with a log record, a Go crash or a wrapper: a JSON envelope, logrus (`time="`), CRI
/// or klog. This runs at every word of a line, so the searches are bounded. A CRI header fits in 64 bytes.
fn starts_record(text: &str) -> bool {
    // An envelope is a JSON object with log lines in a field. `_lines` matches Ansible's `stdout_lines`.
    let is_envelope = || {
        text.starts_with("{\"")
            && ["\"log\"", "\"message\"", "\"msg\"", "_lines\""]
                .iter()
                .any(|key| truncate(text, 4 * MAX_PREFIX_BYTES).contains(key))
    };
    Header::parse(text).is_some()
        || is_envelope()
        || text.starts_with("time=\"")
        || runtime::is_logrus_on_terminal(text)
        || runtime::strip_cri(truncate(text, 64)).is_some()
        || runtime::klog_clock(text).is_some()
}

/// Strips the `>` of a quoted email, and the line numbers of `grep -n` and `cat -n`.
pub(super) fn strip_decoration(line: &str) -> Option<Unwrapped<'_>> {
    let line = line.trim_ascii_start();
    let rest = line.trim_start_matches(|c: char| c.is_ascii_digit());
    let has_line_number = rest.len() < line.len();
    let text = match has_line_number {
        true => rest.strip_prefix([':', '\t']).or(rest.strip_prefix("  "))?,
        false => line.strip_prefix('>')?,
    };
    Some(Unwrapped::new(Wrapper::Prefix, text))
}

/// Returns the words of a prefix that identify a member. Dates, levels and counters change from line to
/// line, so they are left out.
pub(crate) fn member_label_in_prefix(prefix: &str) -> String {
    // The program, its streams, log levels and Ansible's results (`ok`, `changed`) name no member.
    const IGNORED_WORDS: &[&str] = &[
        "etcd", "stderr", "stdout", "debug", "info", "notice", "warn", "warning", "error",
        "critical", "fatal", "panic", "unknown", "ok", "changed",
    ];
    let bytes = prefix.as_bytes();
    let has_time = bytes.windows(8).any(|window| time_of_day(window).is_some());
    let mut label = String::new();
    for word in prefix.split(|c: char| c.is_whitespace() || ",;|\"[]{}<>".contains(c)) {
        let word = word.trim_end_matches(':');
        let is_address =
            word.starts_with(|c: char| c.is_ascii_hexdigit()) && word.parse::<IpAddr>().is_ok();
        // Reduce `FILE:LINE` to the file and `KEY=VALUE` to the value. An IPv6 address keeps its colons.
        let before_colon = word.split(':').next().unwrap_or(word);
        let word = if is_address { word } else { before_colon };
        let word = word.rsplit('=').next().unwrap_or(word);
        let is_name = word.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/' || c == '.');
        // Next to a time, a short word is taken for a month, a weekday or a zone.
        let is_date =
            has_time && word.chars().count() <= 4 && word.chars().all(char::is_alphabetic);
        // A UUID or a trace ID differs on every line. The range leaves out container IDs (12 or 64 digits).
        let is_event_id = (20..=40).contains(&word.len())
            && word.bytes().all(|b| b.is_ascii_hexdigit() || b == b'-');
        let equals_word = |ignored: &&str| ignored.eq_ignore_ascii_case(word);
        if is_address
            || is_name && !is_event_id && !is_date && !IGNORED_WORDS.iter().any(equals_word)
        {
            if !label.is_empty() {
                label.push(' ');
            }
            label.push_str(log_stem(word));
        }
    }
    label
}

/// The part of a path that stays the same when a log is rotated or its container restarts.
pub(crate) fn log_stem(path: &str) -> &str {
    // A file in /var/log/containers is `POD_NAMESPACE_CONTAINER-ID.log`. A collector's tag has `.` for `/`.
    for directory in ["containers/", "containers."] {
        if let Some((_, file)) = path.split_once(directory)
            && let Some((pod, _)) = file.split_once('_')
        {
            return pod;
        }
    }
    // Rancher's log collector and must-gather save the previous container's log under these names.
    for suffix in ["-previous", "/previous.log", "/current.log"] {
        if let Some(stem) = path.strip_suffix(suffix) {
            return stem;
        }
    }
    let name_start = path.rfind(['/', '\\']).map_or(0, |offset| offset + 1);
    let (directory, name) = path.split_at(name_start);
    match name.split_once(".log") {
        // The kubelet numbers the files of one container.
        Some((number, _)) if number.parse::<u32>().is_ok() && directory.ends_with("etcd/") => {
            directory
        }
        Some((stem, _)) => truncate(path, name_start + stem.len()),
        None => path,
    }
}

#[cfg(test)]
mod tests {
    use super::member_label_in_prefix;

    #[test]
    fn uuids_and_trace_ids_are_left_out_of_the_label() {
        assert_eq!(
            member_label_in_prefix("f81d4fae-7dec-11d0-a765-00a0c91e6bf6 cp1 "),
            "cp1"
        );
        assert_eq!(
            member_label_in_prefix("cp1 trace=abf92f3577b34da6a3ce929d0e0e4736 "),
            "cp1"
        );
        assert_eq!(member_label_in_prefix("abf92f3577b3 "), "abf92f3577b3");
    }
}
