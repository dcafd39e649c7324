// SPDX-License-Identifier: Apache-2.0

//! What can be concluded about members that require a login.
//!
//! etcd confirms a linearizable read before it checks a password, so nobody can log in without a
//! quorum. Recent releases then report neither their status nor their member list.

use model::Distribution;
use model::{ProbeError, ProbeErrorKind};
use planner::{Refusal, RefusalId};

use super::{ClusterView, MemberView};

impl<'a> MemberView<'a> {
    /// The error with which the member rejected the user or the password.
    pub(crate) fn login_error(&self) -> Option<&'a ProbeError> {
        let errors = [
            self.observed.status.error(),
            self.observed.linearizable_read.error(),
        ];
        let mut errors = errors.into_iter().flatten();
        let can_check_password =
            !self.observed.cannot_serve_login() && self.observed.learner_error().is_none();
        errors.find(|error| error.kind == ProbeErrorKind::Auth && can_check_password)
    }
}

impl<'a> ClusterView<'a> {
    /// Whether logins fail for lack of a leader. This is the case if no member's metrics show a leader, and a
    /// member that cannot process a login reports in its metrics that it has none.
    pub(super) fn has_no_leader_for_login(&self) -> bool {
        let members = self.members.iter().map(|member| member.observed);
        members
            .clone()
            .all(|member| member.has_leader() != Some(true))
            && members
                .filter(|member| member.cannot_serve_login())
                .any(|member| member.has_leader() == Some(false))
    }

    /// Says how many voters responded, and how many a quorum needs.
    pub(crate) fn quorum_shortfall(&self) -> String {
        let responding = self
            .voters()
            // A list from the members' flags has ids that were only computed.
            .filter(|m| {
                m.answers_as_listed
                    || m.observed.cannot_serve_login()
                    || self.observation.cluster_id.is_none() && m.observed.answered()
            });
        match self.quorum.voters {
            // The member list is unknown.
            0 => "the responding members have no leader, and a quorum needs a majority".to_owned(),
            voters => format!(
                "{} of {voters} voting members responded, and a quorum needs {}",
                responding.count(),
                self.quorum.quorum
            ),
        }
    }

    /// The first error that rejects the user or password. `None` if a healthy member shows that they work.
    pub(crate) fn login_error(&self) -> Option<&'a ProbeError> {
        let is_accepted = self
            .responding_members()
            .any(|member| member.health.is_healthy());
        let error = self.members.iter().find_map(MemberView::login_error);
        error.filter(|_| !is_accepted)
    }

    /// Returns a learner's error if only learners were reached. A learner cannot supply the member list.
    pub(crate) fn learner_only_error(&self) -> Option<&'a ProbeError> {
        let error = self.members.iter().find_map(|m| m.observed.learner_error());
        // Only a voter checks a password or waits for a quorum, so either failure proves that a voter exists.
        let has_voter = self.quorum.voters > 0
            || self.login_error().is_some()
            || self.members.iter().any(|m| m.observed.cannot_serve_login());
        error.filter(|_| !has_voter)
    }

    /// The refusal if the given user or endpoints cannot show the state of the cluster.
    pub fn access_refusal(&self) -> Option<Refusal> {
        if self.sees_only_api() && !self.observation.owner(Distribution::has_shell) {
            let sentence = "a kubeconfig does not reach the etcd of Talos";
            let remedy = "Add `--via talos`, or `--talosconfig FILE`.";
            return Some(Refusal::new(RefusalId::NodeUnreachable, sentence, remedy));
        }
        if self.sees_only_api() {
            let remedy = "Add `--ssh USER@SERVER`. For `snapshot` and `defrag`, `--via api-helper` also works, with a temporary pod.";
            return Some(Refusal::new(
                RefusalId::NodeUnreachable,
                "a kubeconfig alone does not reach the etcd of k3s",
                remedy,
            ));
        }
        if self.learner_only_error().is_some() {
            let sentence = "only a learner responds, and it cannot list the members";
            let remedy = "Add a voting member to the access flags.";
            return Some(Refusal::new(RefusalId::ListNotCurrent, sentence, remedy));
        }
        Some(Refusal::not_permitted(&self.login_error()?.message))
    }

    /// Whether only a kubeconfig was given, where that leads to no certificate for etcd.
    pub(crate) fn sees_only_api(&self) -> bool {
        let (observation, access) = (self.observation, &self.observation.access);
        observation.owner(Distribution::hides_etcd_from_api)
            && access.via == model::Via::Api
            && !access.flags.iter().any(|it| it.starts_with("--cert"))
            && observation
                .kubernetes
                .as_ref()
                .is_some_and(|it| it.reachable == Some(Ok(())))
            && !self.members.is_empty()
            && self
                .members
                .iter()
                .all(|it| !it.observed.answered() && it.observed.process.is_none())
    }
}
