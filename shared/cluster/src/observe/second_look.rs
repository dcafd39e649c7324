// SPDX-License-Identifier: Apache-2.0

use std::collections::BTreeSet;
use std::time::Duration;

use diagnosis::model::ProbeErrorKind;
use diagnosis::view::list_text;
use futures_util::stream::{FuturesUnordered, StreamExt as _};

use super::ask::timed;
use super::reference_list::ReferenceList;
use super::{Asked, Asker};

/// The note of an election that was under way: of no account for who answers.
const ELECTED_MEANWHILE: &str =
    "the members had no leader at first, but elected one during the check";

/// Why to ask once more before anything is concluded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Doubt {
    /// A majority of the voters answers, and nobody confirms a read: an election may be under way, or
    /// the cluster is slow.
    NoLeader,
    /// The members name different leaders, terms or lists: some may have been asked before a change
    /// and some after it.
    Contradiction,
}

/// What came of asking once more.
pub struct SecondLook {
    /// The answers that replace the first ones; none where nothing has changed.
    pub answers: Vec<Asked>,
    /// What the report says of it.
    pub note: Option<String>,
}

/// What of the first answers may have been true for a moment only.
pub fn due(list: &ReferenceList, asked: &[Asked]) -> Option<Doubt> {
    let voters: Vec<_> = list.members.iter().filter(|m| !m.is_learner).collect();
    let own: Vec<&Asked> = asked
        .iter()
        .filter(|a| {
            a.header().is_some_and(|h| {
                Some(h.cluster_id) == list.cluster_id && voters.iter().any(|v| v.id == h.member_id)
            })
        })
        .collect();
    let without_leader = |asked: &&Asked| {
        asked.linearizable_read.error().is_some_and(|error| {
            matches!(
                error.kind,
                ProbeErrorKind::NoLeader | ProbeErrorKind::NoAnswer
            )
        })
    };
    // One may have been asked by two addresses.
    let headers = own.iter().filter_map(|a| a.header());
    let answering: BTreeSet<_> = headers.map(|header| header.member_id).collect();
    let is_majority = answering.len() > voters.len() / 2;
    if !voters.is_empty() && is_majority && own.iter().all(without_leader) {
        return Some(Doubt::NoLeader);
    }
    contradict(&own).then_some(Doubt::Contradiction)
}

/// Whether the rules would say that leaders, terms or lists differ.
fn contradict(own: &[&Asked]) -> bool {
    let statuses = own.iter().filter_map(|a| Some((a, a.status.value()?)));
    let leaders: BTreeSet<_> = statuses.clone().map(|(_, status)| status.leader).collect();
    // A member without a quorum may be in a term of its own for as long as it is cut off.
    let confirmed = statuses.filter(|(a, _)| a.linearizable_read.value().is_some());
    let terms: BTreeSet<u64> = confirmed.map(|(_, status)| status.raft_term).collect();
    let lists = own.iter().filter_map(|a| a.member_list.value());
    let lists: BTreeSet<String> = lists.map(|(_, list)| list_text(list)).collect();
    let leaders = leaders.iter().filter(|leader| leader.0 != 0).count();
    leaders > 1 || terms.len() > 1 || lists.len() > 1
}

/// Asks those that answered for everything again. Where none confirmed a read this waits, for one more
/// call's time at most, until one of them does; else it asks only whom they follow by now.
pub async fn take(asker: &Asker, asked: &[Asked], doubt: Doubt) -> SecondLook {
    let answering: Vec<&Asked> = asked.iter().filter(|a| a.header().is_some()).collect();
    let waited = asker.call_timeout;
    if doubt == Doubt::NoLeader && !leader_found(asker, &answering).await {
        return SecondLook {
            answers: with_new_status(&answering).await,
            note: Some(format!(
                "a majority responds, but no linearizable read succeeded in {} s of retries",
                seconds(waited)
            )),
        };
    }
    let asker = Asker {
        sample: None,
        ..asker.clone()
    };
    let again: FuturesUnordered<_> = answering
        .iter()
        .map(|asked| asker.ask(asked.endpoint.clone()))
        .collect();
    SecondLook {
        answers: again.collect().await,
        note: (doubt == Doubt::NoLeader).then(|| ELECTED_MEANWHILE.to_owned()),
    }
}

/// The same answers with a status of now. A slow cluster still follows one leader in the term of before,
/// which the headers of its first answers have; one without a quorum has lost it meanwhile.
async fn with_new_status(answering: &[&Asked]) -> Vec<Asked> {
    let again: FuturesUnordered<_> = answering
        .iter()
        .map(|asked| async move {
            let mut asked = Asked::clone(asked);
            if let Some(client) = asked.client.clone() {
                asked.status = timed(client.status()).await;
            }
            asked
        })
        .collect();
    again.collect().await
}

/// Whether one of them confirms a read. Where etcdctl in the pods is asked there is no connection to
/// wait on: then simply all is asked again.
async fn leader_found(asker: &Asker, answering: &[&Asked]) -> bool {
    let clients: Vec<_> = answering.iter().filter_map(|a| a.client.as_ref()).collect();
    if clients.is_empty() {
        return true;
    }
    let reads: FuturesUnordered<_> = clients
        .into_iter()
        .map(|client| asker.linearizable_read(client))
        .collect();
    let mut confirmed = std::pin::pin!(reads.filter(|read| {
        // etcd checks the permission only after it has confirmed the read.
        let answered = read.error().is_none_or(|e| e.kind == ProbeErrorKind::Auth);
        std::future::ready(answered)
    }));
    confirmed.next().await.is_some()
}

fn seconds(duration: Duration) -> f64 {
    duration.as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::Endpoint;
    use diagnosis::model::{
        ClusterId, ListedMember, MemberId, Probe, ReadProbe, ResponseHeader, Status,
    };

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

    fn answer(member: u64, read: Probe<ReadProbe>) -> Asked {
        let header = ResponseHeader {
            cluster_id: ClusterId(1),
            member_id: MemberId(member),
            ..ResponseHeader::default()
        };
        Asked {
            serializable_read: Probe::answered(ReadProbe { header }, Duration::ZERO),
            linearizable_read: read,
            ..Asked::not_asked(Endpoint {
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
        assert_eq!(due(&list(), &two), Some(Doubt::NoLeader));
    }

    #[test]
    fn a_minority_is_not() {
        let twice = [answer(1, no_leader()), answer(1, no_leader())];
        assert_eq!(due(&list(), &twice), None);
        // Another cluster's member makes no majority.
        let stranger = answer(9, no_leader());
        assert_eq!(due(&list(), &[answer(1, no_leader()), stranger]), None);
    }

    #[test]
    fn one_that_confirms_a_read_settles_it() {
        let read = Probe::answered(ReadProbe::default(), Duration::ZERO);
        let mixed = [answer(1, no_leader()), answer(2, read)];
        assert_eq!(due(&list(), &mixed), None);
    }

    /// An answer of a member with a quorum, its status and its list.
    fn telling(member: u64, leader: u64, term: u64, listed: u64) -> Asked {
        let read = Probe::answered(ReadProbe::default(), Duration::ZERO);
        let mut asked = answer(member, read);
        let header = asked.serializable_read.value().unwrap().header;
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
        asked.status = Probe::answered(status, Duration::ZERO);
        asked.member_list = Probe::answered((header, vec![entry]), Duration::ZERO);
        asked
    }

    #[test]
    fn members_that_contradict_each_other_are_asked_once_more() {
        let first = telling(1, 1, 7, 1);
        for (second, want) in [
            (telling(2, 1, 7, 1), None),
            (telling(2, 2, 7, 1), Some(Doubt::Contradiction)),
            (telling(2, 1, 8, 1), Some(Doubt::Contradiction)),
            (telling(2, 1, 7, 2), Some(Doubt::Contradiction)),
            // It has no leader: that is another finding.
            (telling(2, 0, 7, 1), None),
        ] {
            assert_eq!(due(&list(), &[first.clone(), second]), want);
        }
        let cut_off = Asked {
            linearizable_read: no_leader(),
            ..telling(2, 0, 9, 1)
        };
        assert_eq!(due(&list(), &[first, cut_off]), None);
    }
}
