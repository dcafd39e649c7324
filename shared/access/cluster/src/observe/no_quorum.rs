// SPDX-License-Identifier: Apache-2.0

//! Ends the wait for a linearizable read that cannot succeed.
//!
//! A member without a leader may be about to elect one. That is ruled out only if too many voters accept
//! no connection from here, and the member has none to them either. Both are needed, because a firewall
//! may block only this machine. A voter also counts as missing if its process is paused.

use etcd_api::Endpoint;
use futures_util::future::join_all;
use model::{ListedMember, MemberId, MetricSample, ProbeErrorKind, quorum_size};
use model::{ProcessObservation, ProcessState};

use super::Prober;
use super::assign::endpoints_by_member;

/// Returns why the member at `endpoint` cannot get a leader, or `None` if it may get one.
pub(super) async fn reason(
    prober: &Prober,
    endpoint: &Endpoint,
    member_id: MemberId,
    list: &[ListedMember],
) -> Option<String> {
    let mut dials = Vec::new();
    for (member, endpoints) in list.iter().zip(endpoints_by_member(list)) {
        if member.is_learner || member.id == member_id {
            continue;
        }
        dials.push(async move { Some((member.id, absence(prober, endpoints.first()?).await?)) });
    }
    let unreachable: Vec<_> = join_all(dials).await.into_iter().flatten().collect();
    let voter_count = list.iter().filter(|member| !member.is_learner).count();
    let sample = prober.sample_metrics(endpoint).await.ok()?;
    let missing = missing_voters(&sample, member_id, &unreachable, voter_count)?;
    Some(format!(
        "{endpoint} has no leader and cannot elect one, because it has no working connection to {missing} of the {voter_count} voters"
    ))
}

#[derive(Clone, Copy, PartialEq)]
enum Absence {
    Unreachable,
    Frozen,
}

/// Returns the endpoints that only paused processes advertise.
pub(super) fn frozen_endpoints(processes: &[ProcessObservation]) -> Vec<Endpoint> {
    let urls = |state| {
        processes
            .iter()
            .filter(move |it| it.state == state)
            .flat_map(|it| {
                ["advertise-client-urls", "initial-advertise-peer-urls"]
                    .map(|flag| it.config.urls(flag))
            })
            .flatten()
    };
    let served = Vec::from_iter(urls(ProcessState::Running));
    urls(ProcessState::Paused)
        .filter(|url| !served.contains(url))
        .flat_map(|url| Endpoint::parse(&url, /* default_tls */ true))
        .collect()
}

/// Returns why no connection can be opened. A starting member accepts one long before it answers.
async fn absence(prober: &Prober, endpoint: &Endpoint) -> Option<Absence> {
    use ProbeErrorKind::{DialTimeout, HandshakeTimeout, NoRoute, Other, Refused};
    let dial = || async {
        let stream = prober.dialer.open_stream(endpoint, /* h2 */ false).await;
        stream.err().map(|error| error.probe_error_kind())
    };
    let mut failure = dial().await;
    // A member in a crash loop resets the connections that it accepted before it failed, so try again.
    if failure == Some(Other) {
        failure = dial().await;
    }
    match failure? {
        Refused | NoRoute | DialTimeout => Some(Absence::Unreachable),
        HandshakeTimeout if prober.dialer.is_frozen(endpoint) => Some(Absence::Frozen),
        _ => None,
    }
}

/// Counts the `unreachable` voters to which the member has no connection, if it has no leader and the
/// remaining voters are too few for a quorum.
fn missing_voters(
    sample: &MetricSample,
    member_id: MemberId,
    unreachable: &[(MemberId, Absence)],
    voter_count: usize,
) -> Option<usize> {
    let prefix = format!("etcd_network_active_peers{{Local=\"{member_id}\",");
    // A peer that never connected has no series. Without any series, the connections are unknown.
    if !sample.values.keys().any(|name| name.starts_with(&prefix)) {
        return None;
    }
    let is_missing = |(peer, absence): &&(MemberId, Absence)| {
        let connections = sample.values.get(&format!("{prefix}Remote=\"{peer}\"}}"));
        *absence == Absence::Frozen || connections.is_none_or(|count| *count == 0.0)
    };
    let missing = unreachable.iter().filter(is_missing).count();
    let is_leaderless = sample.values.get("etcd_server_has_leader") == Some(&0.0);
    let lacks_quorum = voter_count.saturating_sub(missing) < quorum_size(voter_count);
    (is_leaderless && lacks_quorum).then_some(missing)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FROZEN: u64 = 4;

    /// `connections` are those of member 1 to the members 2, 3 and so on.
    fn missing(
        has_leader: u8,
        connections: &[u8],
        unreachable: &[u64],
        voter_count: usize,
    ) -> Option<usize> {
        let mut page = format!("etcd_server_has_leader {has_leader}\n");
        for (peer, count) in (2..).zip(connections) {
            page +=
                &format!("etcd_network_active_peers{{Local=\"1\",Remote=\"{peer}\"}} {count}\n");
        }
        let sample = MetricSample {
            values: etcd_api::parse_metrics(&page),
            ..MetricSample::default()
        };
        let unreachable: Vec<_> = unreachable
            .iter()
            .map(|id| {
                (
                    MemberId(*id),
                    if *id == FROZEN {
                        Absence::Frozen
                    } else {
                        Absence::Unreachable
                    },
                )
            })
            .collect();
        missing_voters(&sample, MemberId(1), &unreachable, voter_count)
    }

    #[test]
    fn a_frozen_voter_is_missing_although_its_connections_are_open() {
        assert_eq!(missing(0, &[0, 1, 1], &[2, FROZEN], 4), Some(2));
        assert_eq!(missing(0, &[1, 1, 1], &[FROZEN], 4), None);
    }

    #[test]
    fn an_election_is_ruled_out_only_by_both_kinds_of_evidence() {
        assert_eq!(missing(0, &[0, 0], &[2, 3], 3), Some(2));
        assert_eq!(missing(0, &[0], &[2, 3], 3), Some(2));
        assert_eq!(missing(0, &[0, 0, 1], &[2, 3], 4), Some(2));
        assert_eq!(
            missing(0, &[0, 0, 1, 1], &[2, 3], 5),
            None,
            "a majority is left"
        );
        assert_eq!(
            missing(0, &[0, 1], &[2, 3], 3),
            None,
            "a firewall hides a voter"
        );
        assert_eq!(missing(0, &[0, 0], &[2], 3), None, "a voter is starting");
        assert_eq!(
            missing(1, &[0, 0], &[2, 3], 3),
            None,
            "it has a leader by now"
        );
        assert_eq!(
            missing(0, &[], &[2, 3], 3),
            None,
            "its connections are unknown"
        );
    }
}
