// SPDX-License-Identifier: Apache-2.0

//! Whether the members that have the quorum may have started over without another member.
//!
//! Two of three wiped members create their cluster again, with its old ids. The third member then
//! looks stopped or corrupt, although it is the only one with the data.

use super::{ClusterView, MemberView};
use crate::model::ProcessState;

/// A revision can be this far ahead after an ordinary corruption, such as a repeated entry.
const REPEATED_WRITES: i64 = 10;
/// A busy member can apply this many writes between reading its index and its revision.
const WRITES_IN_FLIGHT: i64 = 1000;

impl ClusterView<'_> {
    /// What shows that this member may have data that the quorum has lost.
    pub(crate) fn outvoted(&self, member: &MemberView<'_>) -> Option<String> {
        if !self.quorum_holds() || !member.is_voter() {
            return None;
        }
        self.never_joined(member)
            .or_else(|| self.further_ahead(member))
    }

    /// Whether any member may have data that the quorum has lost.
    pub fn may_have_started_over(&self) -> bool {
        self.voters().any(|member| self.outvoted(member).is_some())
    }

    /// The highest revision that a quorum has reached.
    pub(crate) fn majority_revision(&self) -> Option<i64> {
        let voters = self.own().filter(|member| member.is_voter());
        let mut revisions: Vec<_> = voters.filter_map(MemberView::revision).collect();
        revisions.sort_unstable_by(|a, b| b.cmp(a));
        revisions.into_iter().take(self.quorum.quorum).next_back()
    }

    /// The bootstrap gives every member its name, but only its own start adds a client URL.
    fn never_joined(&self, member: &MemberView<'_>) -> Option<String> {
        let listed = member.listed()?;
        let has_not_joined = listed.is_started() && listed.client_urls.is_empty() && !member.is_own;
        let has_no_data =
            member.process_state() == ProcessState::Created || member.has_never_opened_its_data();
        (has_not_joined && !has_no_data)
            .then(|| format!("{} has never joined the running cluster", member.label()))
    }

    /// An entry raises the revision by at most one, so lag does not explain a larger difference.
    fn further_ahead(&self, member: &MemberView<'_>) -> Option<String> {
        let own = member.seen.status.value().filter(|_| member.is_own)?;
        let minority = self.compare_hashes(|_| true).minority;
        let margin = match minority.iter().any(|other| other.id() == member.id()) {
            true => REPEATED_WRITES.min(own.header.revision / REPEATED_WRITES),
            false => WRITES_IN_FLIGHT,
        };
        let others = self.own().filter(|other| other.is_voter());
        let behind = others.filter_map(|other| {
            let status = other.seen.status.value()?;
            let lag = own
                .raft_applied_index
                .saturating_sub(status.raft_applied_index);
            let expected = status.header.revision.saturating_add_unsigned(lag);
            // etcd 3.3 reports no applied index.
            (status.raft_applied_index > 0 && own.header.revision > expected.saturating_add(margin))
                .then_some(status.header.revision)
        });
        let behind: Vec<_> = behind.collect();
        let highest = behind.iter().max()?;
        (behind.len() >= self.quorum.quorum).then(|| {
            format!(
                "{} is at revision {}, but the majority is only at revision {highest}",
                member.label(),
                own.header.revision
            )
        })
    }
}

impl MemberView<'_> {
    /// Whether its log shows that it fails on its settings or its node before it reads any data.
    fn has_never_opened_its_data(&self) -> bool {
        self.log().is_some_and(|log| {
            let cause = log.diagnosis.cause.as_ref();
            let origin = cause
                .and_then(super::log_reading::signature)
                .map(|s| s.origin);
            origin == Some(etcd_logs::Origin::Node) && log.diagnosis.identity.member_id.is_none()
        })
    }
}
