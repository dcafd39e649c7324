// SPDX-License-Identifier: Apache-2.0

//! The results that the JSON and text parsers extract from etcdctl's output, and their shared alarm parsing.

use model::{Alarm, AlarmKind, ListedMember, MemberId, Status};

pub(super) enum Row {
    Member(ListedMember),
    /// An endpoint with its status or error.
    Status(String, Result<Status, String>),
    /// An endpoint with the result of its health check.
    Health(String, Result<(), String>),
    Alarm(Alarm),
    /// A pasted command. It ends a member list, and one that changes the members makes the earlier lists obsolete.
    Command {
        changes_members: bool,
    },
}

pub(super) fn alarm_kind(text: &str) -> AlarmKind {
    match text {
        _ if text.starts_with("NOSPACE") => AlarmKind::NoSpace,
        _ if text.starts_with("CORRUPT") => AlarmKind::Corrupt,
        _ => AlarmKind::Other,
    }
}

/// Finds each `memberID:123 alarm:NOSPACE`. etcd leaves out an ID of 0.
pub(super) fn parse_alarms(text: &str) -> Vec<Alarm> {
    let (mut alarms, mut member_id) = (Vec::new(), MemberId(0));
    for word in text.split([' ', ',']) {
        if let Some(id) = word.strip_prefix("memberID:") {
            member_id = MemberId(id.parse().unwrap_or(0));
        } else if let Some(kind) = word.strip_prefix("alarm:") {
            alarms.push(Alarm::new(std::mem::take(&mut member_id), alarm_kind(kind)));
        }
    }
    alarms
}
