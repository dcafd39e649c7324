// SPDX-License-Identifier: Apache-2.0

//! Whether the peers still receive messages from a silent member, which is one that answers no probe.
//!
//! `etcd_network_active_peers` is not enough, because a member can still report a connection a minute
//! after the machine at its other end is gone.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use jiff::Timestamp;
use model::{MemberId, MemberObservation, MetricSample};

use super::http_listener::{HttpListeners, is_sample_of_member};

/// A member that has no contact with the leader starts an election within 2 s by default, so one
/// that runs sends something within this time.
const TRAFFIC_WINDOW: Duration = Duration::from_secs(3);
/// A message that may be older than this does not show that the member still runs.
const MAX_SAMPLE_AGE: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Sets `is_heard_by_peers` of each member that does not answer although a peer reports a connection.
pub(super) async fn measure(listeners: &HttpListeners<'_>, members: &mut [MemberObservation]) {
    let results = join_all(members.iter().map(|m| is_heard(listeners, members, m))).await;
    // The samples are only of further use while a silence lasts.
    if results.contains(&Some(true)) || !results.contains(&Some(false)) {
        listeners.nodes.early_samples().clear();
    }
    for (member, result) in members.iter_mut().zip(results) {
        member.is_heard_by_peers = result;
    }
}

/// Whether any peer receives bytes from `member` within `TRAFFIC_WINDOW`. Returns `None` if the
/// test is unnecessary or impossible.
async fn is_heard(
    listeners: &HttpListeners<'_>,
    members: &[MemberObservation],
    member: &MemberObservation,
) -> Option<bool> {
    let id = member.listed.as_ref()?.id;
    // A process that was read on its node already shows whether etcd runs. A pod's status can be stale.
    let is_seen_on_node = member.process.as_ref().is_some_and(|p| p.pod.is_none());
    let peers: Vec<_> = members.iter().filter(|peer| peer.answered()).collect();
    let seems_connected = peers.iter().any(|peer| peer.reports_connection_to(id));
    if member.answered() || is_seen_on_node || !seems_connected {
        return None;
    }
    // A follower sends messages only to the leader, so the leader must be among the peers.
    let leader_of = |peer: &MemberObservation| peer.status.value().map(|status| status.leader);
    if !peers.iter().any(|peer| leader_of(peer) == peer.id()) {
        return None;
    }
    // The baseline samples predate the timeouts of this member's probes, so their age shortens the wait.
    let mut bytes_before = Vec::new();
    let mut sampled_at = Timestamp::MIN;
    for peer in &peers {
        let baseline = earliest_sample(listeners, peer)?;
        bytes_before.push(received_bytes(&baseline, id));
        sampled_at = sampled_at.max(baseline.taken_at?);
    }
    let age = Duration::try_from(Timestamp::now().duration_since(sampled_at)).unwrap_or_default();
    let deadline = Instant::now() + TRAFFIC_WINDOW.saturating_sub(age);
    loop {
        // Checked before sampling, so that the last sample covers the whole window.
        let is_last = Instant::now() >= deadline;
        let mut bytes_now = Vec::new();
        for sample in join_all(peers.iter().map(|peer| listeners.resample_metrics(peer))).await {
            bytes_now.push(received_bytes(&sample?, id));
        }
        if bytes_now != bytes_before {
            return Some(true);
        }
        if is_last {
            return Some(false);
        }
        tokio::time::sleep(POLL_INTERVAL.min(deadline.saturating_duration_since(Instant::now())))
            .await;
    }
}

/// Returns the peer's metrics from the ssh logins or an earlier observation, so that a command waits for the window
/// only once, and also notices messages between its observations. Without those, it keeps the ones from this probe.
fn earliest_sample(
    listeners: &HttpListeners<'_>,
    peer: &MemberObservation,
) -> Option<MetricSample> {
    let (id, now) = (peer.id()?, &peer.metrics.value()?.now);
    let mut early = listeners.nodes.early_samples();
    early.retain(|sample| {
        sample
            .taken_at
            .is_some_and(|at| Timestamp::now().duration_since(at).unsigned_abs() < MAX_SAMPLE_AGE)
    });
    if let Some(sample) = early.iter().find(|sample| is_sample_of_member(sample, id)) {
        return Some(sample.clone());
    }
    early.extend(is_sample_of_member(now, id).then(|| now.clone()));
    Some(now.clone())
}

fn received_bytes(peer: &MetricSample, from: MemberId) -> f64 {
    let series = format!("etcd_network_peer_received_bytes_total{{From=\"{from}\"}}");
    peer.values.get(&series).copied().unwrap_or(0.0)
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use diagnosis::testing::{LEADER, answered, cluster, id, lose_node};
    use etcd_api::{Dialer, Endpoint, EtcdError, Stream, StreamFactory};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;
    use crate::access::DiscoveredNodes;
    use crate::observe::Prober;

    /// A stand-in for the leader's `/metrics`.
    #[derive(Default)]
    struct MetricsPage(Mutex<String>);

    #[async_trait::async_trait]
    impl StreamFactory for MetricsPage {
        async fn open(&self, _: &Endpoint) -> Result<Box<dyn Stream>, EtcdError> {
            let body = self.0.lock().unwrap().clone();
            let (client, mut server) = tokio::io::duplex(4096);
            tokio::spawn(async move {
                server.read_u8().await.unwrap();
                let reply = format!(
                    "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}",
                    body.len()
                );
                server.write_all(reply.as_bytes()).await.unwrap();
            });
            Ok(Box::new(client))
        }
    }

    /// Observes a silent member once for each count of the bytes that the leader has received from it.
    async fn heard_in_observations(byte_counts: &[u64]) -> Vec<Option<bool>> {
        let material = net::TlsMaterial {
            insecure: true,
            ..Default::default()
        };
        let (page, timeout) = (Arc::new(MetricsPage::default()), Duration::from_secs(30));
        let listeners = HttpListeners {
            prober: &Prober {
                dialer: Dialer::new(Arc::new(net::client_config(&material).unwrap()), timeout)
                    .with_tunnel(page.clone()),
                relay: None,
                reaches_peers: false,
                verifier: net::server_verifier(&material).unwrap(),
                skips_verification: true,
                call_timeout: timeout,
                login: None,
            },
            nodes: &DiscoveredNodes::default(),
            via: model::Via::Endpoints,
            distribution: None,
        };
        let (mut members, silent) = (cluster(2).members, id(2));
        lose_node(&mut members[1]);
        members[0].endpoint = Some("http://leader:2379".to_owned());
        let mut results = Vec::new();
        for bytes in byte_counts {
            let body = format!(
                "etcd_server_id{{server_id=\"{LEADER}\"}} 1\n\
                 etcd_network_active_peers{{Local=\"{LEADER}\",Remote=\"{silent}\"}} 1\n\
                 etcd_network_peer_received_bytes_total{{From=\"{silent}\"}} {bytes}\n"
            );
            members[0].metrics = answered(model::Metrics {
                url: "http://leader:2379/metrics".to_owned(),
                now: MetricSample {
                    taken_at: Some(Timestamp::now() - TRAFFIC_WINDOW),
                    values: etcd_api::parse_metrics(&body),
                    ..Default::default()
                },
                ..Default::default()
            });
            *page.0.lock().unwrap() = body;
            measure(&listeners, &mut members).await;
            results.push(members[1].is_heard_by_peers);
        }
        results
    }

    #[tokio::test]
    async fn a_message_between_two_observations_counts_once() {
        assert_eq!(
            heard_in_observations(&[100, 100, 160, 160]).await,
            [false, false, true, false].map(Some)
        );
    }
}
