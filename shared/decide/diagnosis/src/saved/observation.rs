// SPDX-License-Identifier: Apache-2.0

//! Presents saved logs and etcdctl output as an observation, so that the rules of a live check can
//! judge them. A `Roster` holds the members that those files mention.

use std::time::Duration;

use jiff::Timestamp;
use model::{
    AccessReport, Alarm, ClusterId, ListSource, ListedMember, MemberId, MemberObservation,
    OBSERVATION_SCHEMA, Observation, Probe, ProbeErrorKind, ReadProbe, ResponseHeader, Via,
};
use planner::{Need, Remedy};

use super::roster::{Roster, SavedMember, SavedState};
use crate::report::{Finding, Severity};
use crate::rules::catalogue;
use crate::view::ClusterView;

/// The id prefixes of the rules that need only statuses and alarms. A rule that is neither here nor in
/// `LIST_RULES` would report on probes that were never sent.
const STATUS_RULES: &[&str] = &[
    "alarm-",
    "db-",
    "version-",
    "storage-version-",
    "leaders-differ",
    "terms-differ",
    "raft-lag",
    "applied-lag",
];
/// The prefixes of the rules that need the output of `member list`.
const LIST_RULES: &[&str] = &[
    "member-unstarted",
    "duplicate-",
    "even-voters",
    "too-many-voters",
    "learner-present",
];

fn answered<T>(value: T) -> Probe<T> {
    Probe::answered(value, Duration::ZERO)
}

impl Roster {
    /// Builds an observation with made-up probes. A member without an ID is given a serial number.
    pub(super) fn observation(&self, alarms: &[Alarm]) -> Observation {
        // Clear an alarm's member ID (0 means no member) if the ID is unknown and the input has no member
        // list. Otherwise the member would seem to have been removed, which such input cannot show.
        let is_known =
            |id| self.is_complete || self.members.iter().any(|member| member.id == Some(id));
        let mut alarms = alarms.to_vec();
        for alarm in alarms.iter_mut().filter(|it| !is_known(it.member_id)) {
            alarm.member_id = MemberId(0);
        }
        let members = self
            .members
            .iter()
            .filter(|member| member.is_voter || member.listed.is_some() || member.status.is_some());
        Observation {
            schema: OBSERVATION_SCHEMA.to_owned(),
            taken_at: Timestamp::UNIX_EPOCH,
            access: AccessReport {
                via: Via::Endpoints,
                source: "saved files".to_owned(),
                ..AccessReport::default()
            },
            cluster_id: Some(ClusterId::default()),
            list_source: ListSource::Serializable {
                member: "etcdctl".to_owned(),
            },
            members: members
                .zip(1..)
                .map(|(member, number)| observe(member, MemberId(number), &alarms))
                .collect(),
            ..Observation::default()
        }
    }

    /// Returns the findings that etcdctl's output supports, with general advice. A specific repair
    /// needs a live check.
    pub(super) fn findings(&self, view: &ClusterView<'_>) -> Vec<Finding> {
        let has_list = self.members.iter().any(|member| member.listed.is_some());
        let mut findings = view.check_all();
        findings.retain(|finding| {
            let mut rules = STATUS_RULES
                .iter()
                .chain(LIST_RULES.iter().filter(|_| has_list));
            finding.severity > Severity::Info
                && rules.any(|prefix| finding.id.as_str().starts_with(prefix))
        });
        for finding in &mut findings {
            let rule = catalogue().find(|(_, rule)| finding.id == rule.id);
            finding.remedy = Remedy::new(
                Need::Attention,
                [],
                rule.map_or("", |(_, rule)| rule.remedy),
                [],
            );
        }
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        findings
    }
}

/// Makes up the probe results that a live check would get from a member in this state.
fn observe(member: &SavedMember, fallback_id: MemberId, alarms: &[Alarm]) -> MemberObservation {
    let id = member.id.unwrap_or(fallback_id);
    let mut status = member.status.clone();
    // etcdctl's tables have no cluster ID, so all members get the default ID. `conclusion::conclude` has
    // already compared the real IDs that the input does show.
    if let Some(status) = &mut status {
        status.header.cluster_id = ClusterId::default();
    }
    let id_only = ResponseHeader {
        member_id: id,
        ..ResponseHeader::default()
    };
    let header = status.as_ref().map_or(id_only, |status| status.header);
    let read = answered(ReadProbe { header });
    let failed = |kind| Probe::failed(kind, &member.detail);
    let (linearizable_read, serializable_read) = match member.state {
        // One file shows that a `Conflicting` member has a leader. `conclusion` reports the conflict.
        SavedState::Working | SavedState::Conflicting => (read.clone(), read),
        SavedState::NotServing => (failed(ProbeErrorKind::NoAnswer), read),
        SavedState::NoLeader => (failed(ProbeErrorKind::NoLeader), read),
        SavedState::Down => (failed(ProbeErrorKind::NoAnswer), Probe::NotTried),
        SavedState::Unreachable | SavedState::Unknown => (Probe::NotTried, Probe::NotTried),
    };
    let listed = || ListedMember {
        id,
        name: member.name.clone(),
        is_learner: !member.is_voter,
        ..ListedMember::default()
    };
    MemberObservation {
        listed: Some(member.listed.clone().unwrap_or_else(listed)),
        label: member.name.clone(),
        status: status.map_or(Probe::NotTried, answered),
        linearizable_read,
        serializable_read,
        alarms: answered(alarms.to_vec()),
        ..MemberObservation::default()
    }
}
