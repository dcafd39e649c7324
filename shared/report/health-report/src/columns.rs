// SPDX-License-Identifier: Apache-2.0

//! The columns and cells of the member table.

use base::human::human_bytes;
use cli::output::Style;
use diagnosis::report::{Assessment, MemberAssessment, MemberHealth};
use diagnosis::view::process_state;
use model::{MemberObservation, ProcessState};

const UNKNOWN: &str = "<unknown>";

pub(crate) const DEFAULT_HEADERS: &[&str] = &[
    "MEMBER",
    "STATUS",
    "ROLE",
    "VERSION",
    "DB SIZE",
    "RAFT INDEX",
    "ENDPOINT",
];

/// The columns to omit on a narrow terminal, in that order.
pub(crate) const OPTIONAL_HEADERS: &[&str] = &["RAFT INDEX", "VERSION", "DB SIZE"];

/// The headers that `-o wide` adds.
pub(crate) const WIDE_HEADERS: &[&str] = &[
    "ID", "TERM", "APPLIED", "REVISION", "IN USE", "HASHKV", "READ", "NODE", "PROCESS", "RESTARTS",
];

/// Returns one row for each member, including unreachable ones.
pub fn rows(assessment: &Assessment, wide: bool) -> Vec<Vec<String>> {
    let members = std::iter::zip(&assessment.observation.members, &assessment.members);
    let rows = members.map(|(observed, assessed)| {
        let status = observed.status.value();
        let unknown = || UNKNOWN.to_owned();
        let mut row = vec![
            observed.label.clone(),
            status_word(observed, assessed),
            role(observed),
            status.map_or_else(unknown, |s| s.version.clone()),
            status.map_or_else(unknown, |s| human_bytes(s.db_size_bytes)),
            status.map_or_else(unknown, |s| s.raft_index.to_string()),
            observed.endpoint.clone().unwrap_or_else(unknown),
        ];
        if wide {
            row.extend(wide_cells(observed));
        }
        row
    });
    rows.collect()
}

/// The status in a word or two, readable without colour.
pub(crate) fn status_word(observed: &MemberObservation, assessed: &MemberAssessment) -> String {
    match (&assessed.health, process_state(observed)) {
        (MemberHealth::Healthy, _) => Style::Good.paint("healthy"),
        (MemberHealth::Unknown { .. }, _) => Style::Warning.paint("UNKNOWN"),
        (_, Some(ProcessState::Restarting))
            if observed
                .process
                .iter()
                .any(|it| !it.setup.start_chain.breaks.is_empty()) =>
        {
            Style::Bad.paint("NOT STARTED")
        }
        (_, Some(ProcessState::Restarting)) => Style::Bad.paint("CRASH LOOP"),
        (_, Some(ProcessState::Exited)) => Style::Bad.paint("STOPPED"),
        (_, Some(ProcessState::Paused)) => Style::Bad.paint("PAUSED"),
        (_, Some(ProcessState::Created)) => Style::Bad.paint("NOT STARTED"),
        (MemberHealth::Unhealthy { .. }, _) => Style::Bad.paint("UNHEALTHY"),
    }
}

fn role(observed: &MemberObservation) -> String {
    let Some(listed) = &observed.listed else {
        // If a failed login kept the member list from being read, the member may still be in it.
        let is_unknown = observed.cannot_serve_login() && observed.member_list.value().is_none();
        return if is_unknown { UNKNOWN } else { "not listed" }.to_owned();
    };
    let status = observed.status.value();
    let is_leader = status.is_some_and(|s| s.leader == listed.id);
    match (is_leader, listed.is_learner, listed.is_started()) {
        (_, true, true) => "learner",
        (_, true, false) => "learner, unstarted",
        (_, false, false) => "voter, unstarted",
        (true, ..) => "leader",
        _ => "voter",
    }
    .to_owned()
}

/// Returns the cells under [`WIDE_HEADERS`], in the same order.
fn wide_cells(observed: &MemberObservation) -> Vec<String> {
    let status = observed.status.value();
    let unknown = || UNKNOWN.to_owned();
    let process = observed.process.as_ref();
    let (hash, node) = (observed.hash_kv.value(), observed.node.as_ref());
    let linearizable_ms = observed.linearizable_read.took_ms();
    let read_ms = linearizable_ms.or(observed.serializable_read.took_ms());
    vec![
        observed.id().map_or_else(unknown, |id| id.to_string()),
        status.map_or_else(unknown, |s| s.raft_term.to_string()),
        status.map_or_else(unknown, |s| s.raft_applied_index.to_string()),
        (status.filter(|s| s.header.revision > 0))
            .map_or_else(unknown, |s| s.header.revision.to_string()),
        status.map_or_else(unknown, |s| human_bytes(s.db_size_in_use_bytes)),
        hash.map_or_else(unknown, |h| h.hash.to_string()),
        read_ms
            .filter(|ms| *ms > 0.0)
            .map_or_else(unknown, |ms| format!("{ms:.1} ms")),
        node.map_or_else(|| "<none>".to_owned(), |node| node.name.clone()),
        process.map_or_else(unknown, |p| p.state_text.clone()),
        process
            .and_then(|p| p.restart_count)
            .map_or_else(unknown, |n| n.to_string()),
    ]
}
