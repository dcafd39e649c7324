// SPDX-License-Identifier: Apache-2.0

//! Derives facts from an observation, such as each member's health and the quorum. The advice of
//! `etcd-health` and the plans of `etcd-replace` use this same view.

mod addresses;
mod clusters;
mod etcd_ids;
mod hashes;
pub(crate) mod health;
mod histories;
mod identity;
pub(crate) mod learners;
mod links;
pub(crate) mod log_reading;
mod login;
mod missing;
mod quorum;
mod restored;
pub(crate) mod revisions;
mod start_chain;
mod start_safety;
mod started_over;

use std::cell::OnceCell;
use std::collections::BTreeMap;

pub(crate) use addresses::AddressChange;
pub use etcd_ids::{bootstrap_ids, cluster_id, parse_initial_cluster};
pub(crate) use hashes::DIFFERENT_COMPACTIONS;
pub use hashes::HashComparison;
pub use health::{member_health, process_state};
pub use histories::History;
pub use identity::{InitialPeers, Responder, Target};
use jiff::Timestamp;
use log_reading::{LogReading, damages_data};
pub use missing::MissingMember;
pub use quorum::{has_quorum, majority_leader, tolerance};
pub use start_safety::FileComparison;

use crate::commands::Commands;
use crate::report::{MemberHealth, QuorumFacts, Subject};
use model::url::host;
use model::{
    Alarm, ListedMember, MemberId, MemberObservation, Observation, Probe, ProbeError,
    ProbeErrorKind, ProcessState,
};

/// An observation with the conclusions that can be drawn from it.
#[derive(Clone, Debug)]
pub struct ClusterView<'a> {
    pub observation: &'a Observation,
    /// The members with their health, in an order that does not depend on the observation's.
    pub members: Vec<MemberView<'a>>,
    pub quorum: QuorumFacts,
    /// Set by a caller that has read and compared the files of all members.
    pub comparison: FileComparison,
}

#[derive(Clone, Debug)]
pub struct MemberView<'a> {
    pub observed: &'a MemberObservation,
    pub health: MemberHealth,
    /// Whether the member responds with the ids in the member list, and has not split off into a
    /// cluster of its own.
    pub answers_as_listed: bool,
    /// The time that this machine's link adds to a request: that of the fastest local read of any member.
    pub(crate) link_ms: f64,
    /// Scanned on first use, because a replacement builds many views and rarely needs it.
    log: OnceCell<Option<LogReading>>,
}

impl<'a> ClusterView<'a> {
    pub fn new(observation: &'a Observation) -> Self {
        let reads = observation
            .members
            .iter()
            .filter_map(|it| it.serializable_read.took_ms());
        // No link takes longer than this, so the rest is slowness that all members share.
        let link_ms = reads.reduce(f64::min).unwrap_or(0.0).min(1500.0);
        let mut members: Vec<_> = observation
            .members
            .iter()
            .map(|member| MemberView {
                observed: member,
                health: member_health(observation, member),
                answers_as_listed: health::answers_as_listed(observation, member),
                link_ms,
                log: OnceCell::new(),
            })
            .collect();
        members.sort_by(|a, b| a.sort_key().cmp(&b.sort_key()));
        let quorum = quorum::quorum_facts(members.iter().map(|m| (m.observed, &m.health)));
        let mut view = Self {
            observation,
            members,
            quorum,
            comparison: FileComparison::NotMade,
        };
        // The tolerance is the number of further failures that the cluster survives.
        if view.quorum.tolerance > 0 {
            // Two followers that cannot reach each other count as one failure, because a quorum can avoid the
            // broken link by leaving out either of them.
            let broken_links = view.disconnected_followers().len() as i64;
            // A voter whose open database was moved or deleted would not survive a restart.
            let displaced = view
                .voters()
                .filter(|voter| voter.displaced_database().is_some())
                .count() as i64;
            view.quorum.tolerance = (view.quorum.tolerance - broken_links - displaced).max(0);
        }
        // A slow cluster has no healthy voter but still has a quorum, so its tolerance is not negative.
        if view.is_slow() {
            view.quorum.tolerance = view.quorum.tolerance.max(0);
        }
        view
    }

    pub fn commands(&self) -> Commands<'a> {
        Commands(self.observation)
    }

    /// When the observation was taken: the rules' only clock.
    pub fn now(&self) -> Timestamp {
        self.observation.taken_at
    }

    pub fn listed(&self) -> impl Iterator<Item = (&'a ListedMember, &MemberView<'a>)> {
        self.members
            .iter()
            .filter_map(|m| m.observed.listed.as_ref().map(|l| (l, m)))
    }

    /// The listed members or, without a member list, every etcd process.
    pub(crate) fn presumed_members(&self) -> impl Iterator<Item = &MemberView<'a>> {
        self.members.iter().filter(|it| self.is_presumed_member(it))
    }

    pub(crate) fn is_presumed_member(&self, member: &MemberView<'_>) -> bool {
        member.listed().is_some() || (self.quorum.voters == 0 && member.observed.process.is_some())
    }

    /// Returns the members that report their status under the listed identity.
    pub fn responding_members(&self) -> impl Iterator<Item = &MemberView<'a>> + Clone {
        self.members
            .iter()
            .filter(|m| m.answers_as_listed && m.observed.status.value().is_some())
    }

    pub fn voters(&self) -> impl Iterator<Item = &MemberView<'a>> + Clone {
        self.members.iter().filter(|m| m.is_voter())
    }

    pub fn member(&self, id: MemberId) -> Option<&MemberView<'a>> {
        self.listed().map(|(_, m)| m).find(|m| m.id() == id)
    }

    /// The member that reports itself as the leader. If several do, a healthy one is preferred.
    pub(crate) fn leader(&self) -> Option<&MemberView<'a>> {
        self.responding_members()
            .filter(|m| m.leader() == Some(m.id()))
            .max_by_key(|m| m.health.is_healthy())
    }

    pub fn alarms(&self) -> Vec<Alarm> {
        let members = self.members.iter().filter(|m| m.answers_as_listed);
        let reported = members.filter_map(|m| m.observed.alarms.value());
        let mut alarms: Vec<Alarm> = reported.flatten().copied().collect();
        alarms.sort();
        alarms.dedup();
        alarms
    }

    /// Whether it is certain that there is no quorum, which is stronger than `!quorum_holds()`. If a majority
    /// of the voters is in an unknown state, it may be a quorum, unless a member reports having no leader.
    pub(crate) fn quorum_is_lost(&self) -> bool {
        let quorum = &self.quorum;
        !self.quorum_holds()
            && !self.is_slow()
            && (quorum.unknown_voters < quorum.quorum
                || self.responding_members().any(says_no_leader)
                || self.has_no_leader_for_login())
    }

    /// Whether the member accepts connections but serves nothing, like a restarted member without a leader.
    pub(crate) fn waits_for_quorum(&self, member: &MemberView<'_>) -> bool {
        let hangs = [ProbeErrorKind::NoAnswer, ProbeErrorKind::HandshakeTimeout];
        self.quorum_is_lost()
            && (member.no_response_error(&hangs).is_some() || member.observed.cannot_serve_login())
            && matches!(
                member.process_state(),
                ProcessState::Running | ProcessState::Unknown
            )
            && !member.has_lost_its_data()
    }

    /// Whether a quorum was proven: some voter answered a linearizable read.
    pub(crate) fn quorum_holds(&self) -> bool {
        self.quorum.healthy_voters > 0
    }

    /// Whether the cluster has a quorum but answers too late: no voter completed a linearizable read,
    /// although a majority follows one leader.
    pub(crate) fn is_slow(&self) -> bool {
        !self.quorum_holds() && majority_leader(self.observation).is_some()
    }
}

impl<'a> MemberView<'a> {
    pub fn listed(&self) -> Option<&'a ListedMember> {
        self.observed.listed.as_ref()
    }

    /// Returns the member's id, or etcd's "no member" (0) for a process that is not listed and does
    /// not answer.
    pub fn id(&self) -> MemberId {
        self.observed.id().unwrap_or_default()
    }

    pub fn leader(&self) -> Option<MemberId> {
        Some(self.observed.status.value()?.leader).filter(|id| id.0 != 0)
    }

    /// Returns the size of the database file, or 0 if the member did not report one.
    pub fn database_bytes(&self) -> u64 {
        let status = self.observed.status.value();
        status.map_or(0, |status| status.db_size_bytes.unsigned_abs())
    }

    pub(crate) fn log(&self) -> Option<&LogReading> {
        self.log
            .get_or_init(|| LogReading::from_member(self.observed))
            .as_ref()
    }

    /// The state that the runtime reports. The free function [`process_state`] also considers the log.
    pub(crate) fn process_state(&self) -> ProcessState {
        let process = self.observed.process.as_ref();
        process.map_or(ProcessState::Unknown, |p| p.state)
    }

    pub(crate) fn has_force_new_cluster(&self) -> bool {
        let process = self.observed.process.as_ref();
        process.is_some_and(|p| p.config.is_true("force-new-cluster"))
    }

    /// Whether a restart cannot bring the member back: its files are damaged, or it formed its own cluster.
    pub(crate) fn has_lost_its_data(&self) -> bool {
        !self.answers_as_listed
            && (health::lists_only_itself(self.observed)
                || self.has_logged_damage()
                || !self.damage().is_empty())
    }

    pub(crate) fn has_logged_damage(&self) -> bool {
        let cause = self.log().and_then(|log| log.diagnosis.cause.as_ref());
        !self.answers_as_listed && cause.is_some_and(damages_data)
    }

    pub fn label(&self) -> &'a str {
        &self.observed.label
    }

    /// Returns the name for `kubectl etcd-replace node`, or the id if the name is not unique. For an unlisted
    /// or unstarted member, falls back to its `--name`, its node's name, its address and its label.
    pub fn cli_name(&self) -> String {
        let observed = self.observed;
        if let Some(listed) = self.listed().filter(|l| l.is_started()) {
            // The label is `NAME@ID` if several members share the name.
            return if observed.label == listed.name {
                listed.name.clone()
            } else {
                listed.id.to_string()
            };
        }
        let name_flag = observed.process.as_ref().and_then(|p| p.config.get("name"));
        let node = observed.node.as_ref().map(|n| n.name.as_str());
        let peer_url = self.listed().and_then(|l| l.peer_urls.first());
        let address = peer_url.and_then(|url| host(url));
        let name = name_flag.or(node).or(address);
        name.unwrap_or(&observed.label).to_owned()
    }

    pub fn subject(&self) -> Subject {
        Subject::Member {
            id: self.observed.id(),
            name: self.observed.label.clone(),
        }
    }

    pub fn is_voter(&self) -> bool {
        self.listed().is_some_and(|l| !l.is_learner)
    }

    pub fn endpoint(&self) -> &'a str {
        self.observed.endpoint.as_deref().unwrap_or("its endpoint")
    }

    pub(crate) fn api_error(&self) -> Option<&'a ProbeError> {
        self.observed
            .status
            .error()
            .or_else(|| self.observed.linearizable_read.error())
            .or_else(|| self.observed.serializable_read.error())
    }

    /// Whether the member responds so slowly that clients time out: its linearizable read was late, or it is
    /// a voter whose `/health` or `/readyz` fails with no alarm to explain the failure.
    pub fn responds_slowly(&self) -> bool {
        const LATE_MS: f64 = 1500.0;
        let observed = self.observed;
        let pages = [&observed.http_health, &observed.http_readyz].map(Probe::value);
        let page_fails = pages.iter().flatten().any(|page| {
            !page.healthy && page.status_code != 404 // There is no /readyz before 3.4.29 and 3.5.11.
        });
        let has_no_alarm = observed.alarms.value().is_some_and(Vec::is_empty);
        let took_ms = observed.linearizable_read.took_ms();
        took_ms.is_some_and(|ms| ms > LATE_MS + self.link_ms)
            || (self.is_voter() && page_fails && has_no_alarm)
    }

    /// Returns the first API error if no request was answered and that error is one of `kinds`.
    pub(crate) fn no_response_error(&self, kinds: &[ProbeErrorKind]) -> Option<&'a ProbeError> {
        if self.observed.answered() {
            return None;
        }
        self.api_error().filter(|e| kinds.contains(&e.kind))
    }

    fn sort_key(&self) -> impl Ord + use<'a> {
        let process = self.observed.process.as_ref();
        (
            self.observed.listed.is_none(),
            &self.observed.label,
            self.observed.id(),
            &self.observed.endpoint,
            process.map(|p| (&p.seen_on, &p.name)),
        )
    }
}

fn says_no_leader(member: &MemberView<'_>) -> bool {
    let status = member.observed.status.value();
    let no_leader_in_status = status.is_some_and(|s| s.leader.0 == 0);
    let read = member.observed.linearizable_read.error();
    let no_leader_on_read = read.is_some_and(|e| {
        // A timeout inside etcd does not show that the reported leader is gone.
        let has_only_timed_out = e.message.contains("request timed out") && status.is_some();
        e.kind == ProbeErrorKind::NoLeader && !has_only_timed_out
    });
    member.is_voter() && (no_leader_in_status || no_leader_on_read)
}

/// Formats a member list for comparison, with sorted ids and URLs.
pub fn format_member_list(list: &[ListedMember]) -> String {
    let mut list: Vec<_> = list.iter().collect();
    list.sort_by_key(|m| m.id);
    let texts: Vec<_> = list
        .into_iter()
        .map(|m| {
            let mut urls = m.peer_urls.clone();
            urls.sort();
            let role = if m.is_learner { " learner" } else { "" };
            format!("{} {:?}{role} {}", m.id, m.name, urls.join(","))
        })
        .collect();
    texts.join("; ")
}

pub fn labels<'v, 'a: 'v>(members: impl IntoIterator<Item = &'v MemberView<'a>>) -> String {
    let labels: Vec<_> = members.into_iter().map(MemberView::label).collect();
    labels.join(", ")
}

pub(crate) fn group_labels_by<'v, 'a: 'v, K: Ord>(
    members: impl Iterator<Item = &'v MemberView<'a>>,
    key: impl Fn(&'a MemberObservation) -> Option<K>,
) -> BTreeMap<K, Vec<&'a str>> {
    let mut groups: BTreeMap<K, Vec<_>> = BTreeMap::new();
    for member in members {
        if let Some(key) = key(member.observed) {
            groups.entry(key).or_default().push(member.label());
        }
    }
    groups
}
