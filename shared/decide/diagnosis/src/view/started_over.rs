// SPDX-License-Identifier: Apache-2.0

//! Detects wiped members that bootstrapped the cluster again and now have the quorum.
//!
//! If two of three members are wiped, they *start over*: they create an empty cluster with the old ids. The
//! third member then looks stopped or corrupt, although it is the only one with the data.

use model::ProcessState;

use super::revisions::hashes_differ;
use super::{ClusterView, MemberView};

/// An ordinary corruption, such as an entry applied twice, can put a member this many revisions ahead.
const CORRUPTION_MARGIN: i64 = 10;

impl ClusterView<'_> {
    /// Returns evidence that this member may have data that the quorum has lost.
    pub fn majority_data_loss_evidence(&self, member: &MemberView<'_>) -> Option<String> {
        if !self.quorum_holds() || !member.is_voter() {
            return None;
        }
        self.never_joined_evidence(member)
            .or_else(|| self.higher_revision_evidence(member))
    }

    /// Whether any member may have data that the quorum has lost.
    pub fn may_have_started_over(&self) -> bool {
        self.voters()
            .any(|member| self.majority_data_loss_evidence(member).is_some())
            || self.has_diverged()
    }

    /// Whether stopped members may be started. They may if the running members have a quorum, because a wiped
    /// member then cannot outvote them. A cluster that is too slow to serve reads still has its quorum.
    /// `Self::start_safety` separately checks the stopped member's own files.
    pub fn may_start_members(&self) -> bool {
        self.quorum_holds() || self.is_slow()
    }

    /// The highest revision that a quorum has reached.
    pub(crate) fn majority_revision(&self) -> Option<i64> {
        let voters = self.responding_members().filter(|member| member.is_voter());
        let mut revisions: Vec<_> = voters.filter_map(MemberView::revision).collect();
        revisions.sort_unstable_by(|a, b| b.cmp(a));
        revisions.into_iter().take(self.quorum.quorum).next_back()
    }

    /// Reports a member that never joined the running cluster and may have data. If the others were wiped and
    /// started over without it, this member still holds the data from before the wipe.
    ///
    /// Such a member is listed with a name (so `is_started` is true) but no client URLs. A bootstrap names
    /// all founding members at once, but each publishes its client URLs only when it joins.
    fn never_joined_evidence(&self, member: &MemberView<'_>) -> Option<String> {
        let listed = member.listed()?;
        let has_not_joined =
            listed.is_started() && listed.client_urls.is_empty() && !member.answers_as_listed;
        let has_no_data = member.process_state() == ProcessState::Created
            || member.storage().is_some_and(|storage| storage.is_empty)
            || member.has_never_opened_its_data();
        (has_not_joined && !has_no_data)
            .then(|| format!("{} has never joined the running cluster", member.label()))
    }

    /// Reports a member whose revision is further ahead of the majority than lag explains.
    fn higher_revision_evidence(&self, member: &MemberView<'_>) -> Option<String> {
        let is_behind = |other: &&MemberView<'_>| {
            let ahead = self.voters_ahead_of(other);
            ahead.iter().any(|one| one.id() == member.id())
        };
        let (revision, majority) = (member.revision()?, self.majority_revision()?);
        let behind: Vec<_> = self.voters().filter(is_behind).collect();
        // If hashes differ, a small lead may be this member's own corruption, and is ignored. If no hash
        // differs, any lead counts: the member may have been restored from a later backup than the others.
        let margin = match behind.iter().any(|other| hashes_differ(member, other)) {
            // Limit the margin to a tenth of the member's revision. In a cluster with few writes, the full
            // margin would hide the loss of much of the data.
            true => CORRUPTION_MARGIN.min(revision / 10),
            false => 0,
        };
        let is_ahead = revision.saturating_sub(majority) > margin;
        let name = member.label();
        (is_ahead && self.has_agreeing_quorum(&behind)).then(|| {
            format!(
                "{name} is at revision {revision}, but the majority is only at revision {majority}"
            )
        })
    }
}

impl MemberView<'_> {
    /// Whether the log shows that a fault of the settings or the node stopped etcd before it read any data.
    fn has_never_opened_its_data(&self) -> bool {
        let Some(log) = self.log() else { return false };
        let cause = log.diagnosis.cause.as_ref();
        let signature = cause.and_then(super::log_reading::signature);
        let is_caused_by_node = signature.is_some_and(|it| it.origin == etcd_logs::Origin::Node);
        is_caused_by_node && log.diagnosis.identity.member_id.is_none()
    }
}
