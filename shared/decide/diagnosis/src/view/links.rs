// SPDX-License-Identifier: Apache-2.0

//! Which followers cannot reach each other. They stay healthy for as long as both reach the leader.

use model::LinkResult;

use super::{ClusterView, MemberView};

impl<'a> ClusterView<'a> {
    /// The pairs of healthy followers with no connection in either direction. Raft needs only one.
    pub(crate) fn disconnected_followers(&self) -> Vec<[&MemberView<'a>; 2]> {
        let followers = self
            .voters()
            .filter(|it| it.health.is_healthy() && it.leader() != Some(it.id()));
        let mut pairs = Vec::new();
        for (index, a) in followers.clone().enumerate() {
            for b in followers.clone().skip(index + 1) {
                if cannot_reach(a, b) && cannot_reach(b, a) {
                    pairs.push([a, b]);
                }
            }
        }
        pairs
    }

    pub(crate) fn lacks_peer_link(&self, member: &MemberView<'_>) -> bool {
        self.disconnected_followers()
            .iter()
            .flatten()
            .any(|it| it.id() == member.id())
    }
}

fn cannot_reach(from: &MemberView<'_>, to: &MemberView<'_>) -> bool {
    let observed = from.observed;
    let mut tests = observed.measurement.iter().flat_map(|it| &it.links);
    let has_failed_test =
        tests.any(|it| it.to == to.id() && !matches!(it.result, LinkResult::Connected { .. }));
    // A peer that was never connected is missing from `etcd_network_active_peers`. That counts as evidence
    // only if the metric was read, which the entry for the leader shows.
    let reports_peers = from
        .leader()
        .is_some_and(|leader| observed.reports_connection_to(leader));
    has_failed_test || (reports_peers && !observed.reports_connection_to(to.id()))
}

#[cfg(test)]
mod tests {
    use super::ClusterView;
    use crate::blockers::Candidate;
    use crate::testing::{cluster, id, member_mut};
    use crate::view::Target;
    use model::Probe;
    use planner::RefusalId;

    #[test]
    fn followers_need_a_connection_in_one_direction() {
        for (series, is_broken) in [
            (vec![], false),
            (vec![(2, 1, 1.0)], false),
            (vec![(2, 1, 1.0), (3, 1, 1.0), (2, 3, 1.0)], false),
            (vec![(2, 1, 1.0), (3, 1, 1.0), (2, 3, 0.0)], true),
            (vec![(2, 1, 1.0), (3, 1, 1.0)], true),
        ] {
            let mut observation = cluster(3);
            for (from, to, active) in series {
                let (local, remote) = (id(from), id(to));
                let name =
                    format!("etcd_network_active_peers{{Local=\"{local}\",Remote=\"{remote}\"}}");
                if let Probe::Answered { value, .. } =
                    &mut member_mut(&mut observation, from).metrics
                {
                    value.now.values.insert(name, active);
                }
            }
            let view = ClusterView::new(&observation);
            let follower = view.member(id(3)).unwrap();
            assert_eq!(view.quorum.tolerance, i64::from(!is_broken));
            assert_eq!(view.is_unsafe_leader(follower), is_broken);
            assert_eq!(view.leadership_blocker(Some(follower)).is_some(), is_broken);
            let quota = view.quota_blocker(4 << 30).map(|it| it.id);
            assert_eq!(quota == Some(RefusalId::MemberUnhealthy), is_broken);
            for target in [1, 2] {
                let entry = view.member(id(target)).unwrap().listed();
                let blockers = Candidate::new(view.clone(), Target::new(entry, None)).blockers();
                let loses_quorum = blockers
                    .iter()
                    .any(|it| it.id == RefusalId::QuorumWouldBeLost);
                assert_eq!(loses_quorum, is_broken && target == 1);
            }
        }
    }
}
