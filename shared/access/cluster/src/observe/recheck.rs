// SPDX-License-Identifier: Apache-2.0

//! Probes the members again if the first results may show an election or another transient state.

use std::collections::BTreeSet;

use diagnosis::view::format_member_list;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use model::ProbeErrorKind;

use super::probe::timed;
use super::reference_list::ReferenceList;
use super::{EndpointProbes, Prober};

/// The note for reads that recovered during the check, and so do not affect the result.
const RECOVERED_NOTE: &str =
    "no linearizable read succeeded at first, which can mean an election or a slow leader";

/// Why the members must be probed again before any conclusion is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecheckReason {
    /// A majority of the voters responds, but no linearizable read succeeds. An election may be under
    /// way, or the cluster is slow.
    NoLeader,
    /// The members report different leaders, terms or lists, which may have changed during the check.
    Contradiction,
}

pub struct Recheck {
    /// The results that replace the first ones.
    pub answers: Vec<EndpointProbes>,
    pub note: Option<String>,
}

/// Returns a reason to recheck if the first results may show only a transient state.
pub fn reason_for(list: &ReferenceList, probes: &[EndpointProbes]) -> Option<RecheckReason> {
    let voters: Vec<_> = list.members.iter().filter(|m| !m.is_learner).collect();
    let mut voter_probes = Vec::new();
    // This is a set, because a member may have been probed at two addresses.
    let mut answering_voters = BTreeSet::new();
    for result in probes {
        if let Some(header) = result.header()
            && Some(header.cluster_id) == list.cluster_id
            && voters.iter().any(|voter| voter.id == header.member_id)
        {
            voter_probes.push(result);
            answering_voters.insert(header.member_id);
        }
    }
    let without_leader = |probes: &&EndpointProbes| {
        use ProbeErrorKind::{NoAnswer, NoLeader};
        let error = probes.linearizable_read.error();
        error.is_some_and(|error| matches!(error.kind, NoLeader | NoAnswer))
    };
    let is_majority = answering_voters.len() > voters.len() / 2;
    if is_majority && voter_probes.iter().all(without_leader) {
        return Some(RecheckReason::NoLeader);
    }
    answers_conflict(&voter_probes).then_some(RecheckReason::Contradiction)
}

/// Whether the diagnosis would report different leaders, terms or lists.
fn answers_conflict(voter_probes: &[&EndpointProbes]) -> bool {
    let (mut leaders, mut terms, mut lists) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for result in voter_probes {
        if let Some(status) = result.status.value() {
            // A member without a leader reports the id 0.
            if status.leader.0 != 0 {
                leaders.insert(status.leader);
            }
            // A member without a quorum may be in a term of its own for as long as it is cut off.
            if result.linearizable_read.value().is_some() {
                terms.insert(status.raft_term);
            }
        }
        // A member that lists only itself and serves no reads stays so, and each probe of it takes a timeout.
        if let Some((_, members)) = result.member_list.value()
            && (members.len() > 1 || result.linearizable_read.value().is_some())
        {
            lists.insert(format_member_list(members));
        }
    }
    leaders.len() > 1 || terms.len() > 1 || lists.len() > 1
}

/// Probes the responding members again. For `NoLeader`, it first waits up to one call timeout for a
/// linearizable read. If no read succeeds, it refreshes only each member's status.
pub async fn run(prober: &Prober, probes: &[EndpointProbes], reason: RecheckReason) -> Recheck {
    let answering = Vec::from_iter(probes.iter().filter(|result| result.header().is_some()));
    if reason == RecheckReason::NoLeader && !may_have_leader(prober, &answering).await {
        // Refresh each status, to tell two cases apart. A slow cluster still has the same leader and raft term,
        // whereas one without a quorum has lost its leader by now.
        let repeated: FuturesUnordered<_> = answering
            .iter()
            .map(|probes| async move {
                let mut probes = EndpointProbes::clone(probes);
                if let Some(client) = probes.client.clone() {
                    probes.status = timed(client.status()).await;
                }
                probes
            })
            .collect();
        return Recheck {
            answers: repeated.collect().await,
            note: Some(format!(
                "a majority responds, but no linearizable read succeeded in {} s of retries",
                prober.call_timeout.as_secs_f64()
            )),
        };
    }
    let repeated: FuturesUnordered<_> = answering
        .iter()
        .map(|probes| prober.probe(probes.endpoint.clone()))
        .collect();
    let answers: Vec<_> = repeated.collect().await;
    // With etcdctl, only the repeated probes show whether there is a leader now.
    let has_leader = answers
        .iter()
        .any(|it| it.linearizable_read.value().is_some());
    let has_recovered = reason == RecheckReason::NoLeader && has_leader;
    Recheck {
        answers,
        note: has_recovered.then(|| RECOVERED_NOTE.to_owned()),
    }
}

/// Whether any member serves a linearizable read. Members that are probed by running etcdctl have no `client`
/// to wait on, so it then returns true and all probes are repeated.
async fn may_have_leader(prober: &Prober, answering: &[&EndpointProbes]) -> bool {
    let clients = answering.iter().filter_map(|result| result.client.as_ref());
    let reads = FuturesUnordered::from_iter(clients.map(|client| prober.linearizable_read(client)));
    if reads.is_empty() {
        return true;
    }
    let mut confirmed = std::pin::pin!(reads.filter(|read| {
        // etcd checks the permission only after it has confirmed the read.
        let answered = read.error().is_none_or(|e| e.kind == ProbeErrorKind::Auth);
        std::future::ready(answered)
    }));
    confirmed.next().await.is_some()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use etcd_api::Endpoint;
    use model::{ClusterId, ListedMember, MemberId, Probe, ReadProbe, ResponseHeader, Status};

    fn list() -> ReferenceList {
        ReferenceList {
            cluster_id: Some(ClusterId(1)),
            members: (1..=3)
                .map(|id| ListedMember {
                    id: MemberId(id),
                    ..ListedMember::default()
                })
                .collect(),
            ..ReferenceList::default()
        }
    }

    fn answer(member: u64, read: Probe<ReadProbe>) -> EndpointProbes {
        let header = ResponseHeader {
            cluster_id: ClusterId(1),
            member_id: MemberId(member),
            ..ResponseHeader::default()
        };
        EndpointProbes {
            serializable_read: Probe::answered(ReadProbe { header }, Duration::ZERO),
            linearizable_read: read,
            ..EndpointProbes::not_probed(Endpoint {
                tls: true,
                host: format!("10.0.0.{member}"),
                port: 2379,
            })
        }
    }

    fn no_leader() -> Probe<ReadProbe> {
        Probe::failed(ProbeErrorKind::NoLeader, "no leader")
    }

    #[test]
    fn a_majority_without_a_leader_is_asked_once_more() {
        let two = [answer(1, no_leader()), answer(3, no_leader())];
        assert_eq!(reason_for(&list(), &two), Some(RecheckReason::NoLeader));
    }

    #[test]
    fn a_minority_is_not_rechecked() {
        let twice = [answer(1, no_leader()), answer(1, no_leader())];
        assert_eq!(reason_for(&list(), &twice), None);
        // A member of another cluster does not count towards the majority.
        let foreign = answer(9, no_leader());
        assert_eq!(
            reason_for(&list(), &[answer(1, no_leader()), foreign]),
            None
        );
    }

    #[test]
    fn one_successful_read_avoids_a_recheck() {
        let read = Probe::answered(ReadProbe::default(), Duration::ZERO);
        let mixed = [answer(1, no_leader()), answer(2, read)];
        assert_eq!(reason_for(&list(), &mixed), None);
    }

    /// Returns the results of a member that has a quorum.
    fn member_reporting(member: u64, leader: u64, term: u64, listed: u64) -> EndpointProbes {
        let read = Probe::answered(ReadProbe::default(), Duration::ZERO);
        let mut probes = answer(member, read);
        let header = probes.serializable_read.value().unwrap().header;
        let status = Status {
            header,
            leader: MemberId(leader),
            raft_term: term,
            ..Status::default()
        };
        let entry = ListedMember {
            id: MemberId(listed),
            ..ListedMember::default()
        };
        probes.status = Probe::answered(status, Duration::ZERO);
        probes.member_list = Probe::answered((header, vec![entry]), Duration::ZERO);
        probes
    }

    #[test]
    fn members_that_contradict_each_other_are_asked_once_more() {
        let first = member_reporting(1, 1, 7, 1);
        let contradiction = Some(RecheckReason::Contradiction);
        for (second, want) in [
            (member_reporting(2, 1, 7, 1), None),
            (member_reporting(2, 2, 7, 1), contradiction),
            (member_reporting(2, 1, 8, 1), contradiction),
            (member_reporting(2, 1, 7, 2), contradiction),
            // A member without a leader is a different finding.
            (member_reporting(2, 0, 7, 1), None),
        ] {
            assert_eq!(reason_for(&list(), &[first.clone(), second]), want);
        }
        let cut_off = EndpointProbes {
            linearizable_read: no_leader(),
            ..member_reporting(2, 0, 9, 1)
        };
        assert_eq!(reason_for(&list(), &[first, cut_off]), None);
    }
}
