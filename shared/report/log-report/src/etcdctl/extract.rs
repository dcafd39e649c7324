// SPDX-License-Identifier: Apache-2.0

//! Separates etcdctl's output from the text around it, and combines the results for each endpoint.

use diagnosis::saved::{Answer, EtcdctlOutput};
use etcd_logs::{LogError, MAX_MEMBERS, sanitize};
use memchr::memmem;
use model::{Alarm, MemberId};

use super::row::{Row, alarm_kind, parse_alarms};
use super::talos::Table;
use super::{json, text};

const NO_MEMBER: MemberId = MemberId(0);

/// Whether `text` may contain etcdctl's output. This quick test rules out almost every log.
pub(crate) fn may_be_etcdctl_output(text: &[u8]) -> bool {
    const MARKERS: &[&str] = &[
        // The status column of `member list`.
        "started, ",
        "started |",
        "started │",
        // The end of a size, such as `25 kB`, in `endpoint status`.
        "B, true",
        "B, false",
        "B |",
        "B │",
        " HEALTH ",
        "healthy: ",
        "status of endpoint",
        "memberID",
        "alarm:CORRUPT",
        "\"cluster_id\"",
        "\"health\"",
        "\"alarms\"",
        "\"peerURLs\"",
        // The tables of talosctl.
        "RAFT APPLIED INDEX",
        "PEER URLS",
        "  ALARM",
    ];
    // `{}` is an empty alarm list in JSON.
    text.trim_ascii() == b"{}"
        || MARKERS
            .iter()
            .any(|marker| memmem::find(text, marker.as_bytes()).is_some())
}

/// Adds etcdctl's results in `text` to `output`, and returns `text` with those lines blanked.
/// Returns `None` if there are no results or all failed, so that the whole text is read as a log.
pub(crate) fn extract(text: &str, output: &mut Option<EtcdctlOutput>) -> Option<String> {
    if !may_be_etcdctl_output(text.as_bytes()) {
        return None;
    }
    let (mut rows, mut retry_lines) = (Vec::new(), Vec::new());
    let mut has_json = false;
    let mut table = None;
    let (mut other_text, mut rest) = (String::new(), text);
    while let Some(raw_line) = rest.split_inclusive('\n').next() {
        let line = raw_line.trim();
        let mut consumed = raw_line;
        if let Some((json_rows, length)) = parse_json_document(line, rest) {
            rows.extend(json_rows);
            has_json = true;
            consumed = &rest[..length];
        } else if line.starts_with('{') && line.contains("retrying of unary invoker failed") {
            retry_lines.push(line);
        } else if let Some(header) = Table::from_header(line) {
            table = Some(header);
        } else if let Some(row) = table.as_ref().and_then(|it| it.parse_row(line)) {
            rows.push(row);
        } else if is_prompt_or_summary(line) {
            let changes_members = [
                "member add",
                "member remove",
                "member promote",
                "member update",
                "remove-member",
                "etcd leave",
            ]
            .iter()
            .any(|it| line.contains(it));
            rows.extend((!rows.is_empty()).then_some(Row::Command { changes_members }));
        } else if text::parse_line(line, &mut rows).is_none() {
            other_text.push_str(raw_line.trim_end_matches('\n'));
        }
        // Keep the line breaks, so that the report cites the right line numbers.
        other_text.extend(consumed.matches('\n'));
        rest = &rest[consumed.len()..];
    }
    // JSON without rows is still a result, such as an empty alarm list.
    let is_only_json = has_json && other_text.trim().is_empty();
    if rows.is_empty() && !is_only_json {
        return None;
    }
    let output = output.get_or_insert_default();
    output.is_from_talos |= table.is_some();
    for row in rows {
        add_row(output, row, &retry_lines);
    }
    end_member_list(output);
    output.reached_etcd().then_some(other_text)
}

/// Parses the output of `talosctl etcd status` or `members`.
pub fn parse_talos_tables(text: &str) -> EtcdctlOutput {
    let mut output = None;
    extract(text, &mut output);
    output.unwrap_or_default()
}

/// Parses the JSON document at the start of `text`, and returns its rows and its length.
fn parse_json_document(first_line: &str, text: &str) -> Option<(Vec<Row>, usize)> {
    let is_log_line = first_line.starts_with("{\"level\"");
    if !first_line.starts_with(['{', '[']) || is_log_line {
        return None;
    }
    let mut documents = serde_json::Deserializer::from_str(text).into_iter();
    let rows = json::parse_rows(&documents.next()?.ok()?)?;
    Some((rows, documents.byte_offset()))
}

/// Whether a line is a pasted etcdctl command, or the last line of a failed `endpoint health`.
fn is_prompt_or_summary(line: &str) -> bool {
    let is_prompt = |(before, _): (&str, &str)| before.is_empty() || before.contains(['$', '#']);
    line == "Error: unhealthy cluster"
        || ["etcdctl ", "talosctl "]
            .iter()
            .any(|it| line.split_once(it).is_some_and(is_prompt))
}

/// Returns the results for `endpoint`, and adds an empty entry if there is none.
fn answer_for(output: &mut EtcdctlOutput, endpoint: String) -> &mut Answer {
    let existing = output.answers.iter().position(|it| it.endpoint == endpoint);
    let position = existing.unwrap_or(output.answers.len());
    if existing.is_none() {
        output.answers.push(Answer {
            endpoint,
            ..Answer::default()
        });
    }
    &mut output.answers[position]
}

/// Returns why a request to `endpoint` failed. etcdctl reports most failures as a timeout, and logs the
/// real reason in a retry line: `{…"target":"…/HOST:PORT",…"error":"…transport: REASON\""}`.
fn real_reason(endpoint: &str, error: String, retry_lines: &[&str]) -> String {
    let target = format!("/{}\"", endpoint.rsplit('/').next().unwrap_or(endpoint));
    let mut lines = retry_lines.iter().filter(|line| line.contains(&target));
    let reason = lines.find_map(|line| line.split_once("transport: ")?.1.split(['\\', '"']).next());
    reason.map_or(error, sanitize)
}

fn end_member_list(output: &mut EtcdctlOutput) {
    output.member_lists.retain(|it| !it.is_empty());
    output.member_lists.dedup();
    output.member_lists.push(Vec::new());
}

/// Adds a result to `output`. It replaces an earlier one for the same endpoint.
fn add_row(output: &mut EtcdctlOutput, row: Row, retry_lines: &[&str]) {
    match row {
        Row::Member(member) => {
            if output
                .member_lists
                .last()
                .is_none_or(|list| list.iter().any(|it| it.id == member.id))
            {
                end_member_list(output);
            }
            output
                .member_lists
                .last_mut()
                .into_iter()
                .for_each(|list| list.push(member.clone()));
        }
        Row::Command {
            changes_members: true,
        } => output.member_lists.clear(),
        Row::Command { .. } => end_member_list(output),
        Row::Alarm(alarm) => output.alarms.push(alarm),
        Row::Status(endpoint, status) => {
            let mut status = status.map_err(|error| real_reason(&endpoint, error, retry_lines));
            if let Ok(status) = &mut status {
                let errors = status.errors.join(" ");
                output.alarms.extend(parse_alarms(&errors));
                // In a table, only this error shows that a follower has no leader.
                if errors.contains("no leader") {
                    status.leader = NO_MEMBER;
                }
            }
            answer_for(output, endpoint).status = Some(status);
        }
        Row::Health(endpoint, health) => {
            let mut health = health.map_err(|error| real_reason(&endpoint, error, retry_lines));
            // etcdctl looks for alarms only after its read has succeeded, so the endpoint counts as healthy.
            // etcdctl does not name the alarm's member.
            if let Err(error) = &health
                && let Some(kinds) = error.strip_prefix("Active Alarm(s):")
            {
                let alarms = kinds
                    .split_whitespace()
                    .map(|kind| Alarm::new(NO_MEMBER, alarm_kind(kind)));
                output.alarms.extend(alarms);
                health = Ok(());
            }
            answer_for(output, endpoint).health = Some(health);
        }
    }
}

/// Adds the results of one `file` to `output`, which holds those of its whole directory.
pub(crate) fn merge(output: &mut EtcdctlOutput, file: EtcdctlOutput) -> Result<(), LogError> {
    output
        .member_lists
        .extend(file.member_lists.into_iter().filter(|it| !it.is_empty()));
    output.member_lists.dedup();
    output.is_from_talos |= file.is_from_talos;
    let alarms = &mut output.alarms;
    alarms.extend(file.alarms);
    // An alarm without a member sorts last, and is dropped if there is another of its kind.
    alarms.sort_unstable_by_key(|alarm| (alarm.kind, std::cmp::Reverse(alarm.member_id)));
    alarms.dedup_by(|it, kept| it == kept || (it.kind == kept.kind && it.member_id == NO_MEMBER));
    for new in file.answers {
        let existing = answer_for(output, new.endpoint);
        existing.status = new.status.or(existing.status.take());
        existing.health = new.health.or(existing.health.take());
    }
    let member_count = output
        .member_lists
        .iter()
        .map(Vec::len)
        .fold(output.answers.len(), usize::max);
    // Each member can have two alarms, NOSPACE and CORRUPT.
    if member_count > MAX_MEMBERS || output.alarms.len() / 2 > MAX_MEMBERS {
        return Err(LogError::TooManyMembers);
    }
    Ok(())
}
