// SPDX-License-Identifier: Apache-2.0

//! Measures the members' metrics, read times, node load and peer links for a few seconds, the *window*.
//! `observe` calls this after the probes, whose connections it reuses, to find out why a cluster is slow.

use std::sync::Arc;
use std::time::Duration;

use diagnosis::rules::measurement_triggers;
use diagnosis::view::ClusterView;
use etcd_api::EtcdClient;
use futures_util::future::join_all;
use jiff::Timestamp;
use machine::Machine;
use model::{
    DataHome, Measurement, MemberObservation, Observation, Probe, ProbeErrorKind, ReadTimes,
};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::http_listener::HttpListeners;
use super::{GrpcSummary, ObserveOptions, node_load, peer_links};
use crate::access::DiscoveredNodes;
use crate::access::source::machine::start::kernel::KernelLog;

const DEFAULT_WINDOW: Duration = Duration::from_secs(3);
const READ_INTERVAL: Duration = Duration::from_millis(100);
/// How long after the end of the window a read may answer.
const READ_GRACE: Duration = Duration::from_millis(300);
/// etcd's metrics count a disk sync only when it ends, so a stalled member is polled for this long.
const STALL_SECONDS: usize = 5;

/// Adds a measurement to each member if `options.sample` asks for one, or if `options.investigate`
/// is set and a member seems slow. Only `investigate` also measures the nodes and peer links.
pub(super) async fn add(
    observation: &mut Observation,
    listeners: &HttpListeners<'_>,
    responses: &[Arc<GrpcSummary>],
    options: &ObserveOptions,
) {
    let view = ClusterView::new(observation);
    let may_investigate = options.investigate.is_some();
    let window = match options.sample {
        Some(window) => window,
        None if may_investigate && measurement_triggers::needs_measurement(&view) => DEFAULT_WINDOW,
        None => return,
    };
    if let Some(measurement_began) = &options.investigate {
        measurement_began.notify_one();
    }
    let tests_links =
        may_investigate && measurement_triggers::needs_link_test(&view, options.sample.is_some());
    let all_members = &observation.members;
    let limit = window.saturating_add(listeners.prober.call_timeout);
    let results = join_all(all_members.iter().map(async |member| {
        let machine = machine_of(listeners.nodes, member).filter(|_| may_investigate);
        let response = responses
            .iter()
            .find(|response| Some(response.endpoint.to_string()) == member.endpoint);
        // A learner serves no linearizable reads, so its reads are not timed.
        let client = response
            .and_then(|response| response.client.as_ref())
            .filter(|_| !member.is_learner());
        let (kernel, sample, reads, node, links) = tokio::join!(
            async {
                let DataHome::Node(path) = &member.process.as_ref()?.setup.start_chain.data_home
                else {
                    return None;
                };
                timeout(limit, KernelLog::read(machine.as_deref()?, path))
                    .await
                    .ok()
            },
            async {
                sleep(window).await;
                listeners.resample_metrics(member).await
            },
            async { Some(time_reads(client?, window).await) },
            async {
                let load = node_load::measure(machine.as_deref()?, member, window);
                timeout(limit, load).await.ok()?
            },
            async {
                let machine = machine.as_deref().filter(|_| tests_links)?;
                Some(peer_links::test(machine, member, all_members).await)
            },
        );
        let measurement = Measurement {
            seconds: window.as_secs_f64(),
            has_metrics: sample.is_some(),
            reads: reads.unwrap_or_default(),
            node,
            links: links.unwrap_or_default(),
        };
        (kernel, sample, measurement)
    }))
    .await;
    for (member, (kernel, sample, measurement)) in observation.members.iter_mut().zip(results) {
        if let Some((kernel, process)) = kernel.zip(member.process.as_mut()) {
            KernelLog::record(kernel, &mut process.setup.start_chain);
        }
        member.measurement = Some(measurement);
        if let (Probe::Answered { value, .. }, Some(sample)) = (&mut member.metrics, sample) {
            // Shift the samples, which are `earlier`, `before` and `now` from oldest to newest.
            let previous = std::mem::replace(&mut value.now, sample);
            value.earlier = value.before.replace(previous);
        }
    }
    resample_stalled_members(observation, listeners).await;
    observation.taken_at = Timestamp::now();
}

/// Samples each stalled member once a second, until its metrics show the long disk sync that it may be in.
async fn resample_stalled_members(observation: &mut Observation, listeners: &HttpListeners<'_>) {
    for _ in 0..STALL_SECONDS {
        let stalled = measurement_triggers::stalled_members(&ClusterView::new(observation));
        let members = observation.members.iter_mut();
        let members = members.filter(|member| member.id().is_some_and(|id| stalled.contains(&id)));
        let answers = join_all(members.map(async |member| {
            sleep(Duration::from_secs(1)).await;
            let sample = listeners.resample_metrics(member).await?;
            if let Probe::Answered { value, .. } = &mut member.metrics {
                value.now = sample;
            }
            Some(())
        }));
        let has_new_sample = answers.await.iter().any(Option::is_some);
        if !has_new_sample {
            break;
        }
    }
}

fn machine_of(nodes: &DiscoveredNodes, member: &MemberObservation) -> Option<Arc<dyn Machine>> {
    let process = member.process.as_ref();
    if let Some(machine) = process.and_then(|process| nodes.machine(&process.seen_on)) {
        return Some(machine);
    }
    let name = &member.listed.as_ref()?.name;
    let node = nodes.all().into_iter().find(|node| node.has_name(name))?;
    node.machine.ok()
}

/// Times pairs of linearizable and serializable reads until the window ends.
async fn time_reads(client: &EtcdClient, window: Duration) -> Vec<ReadTimes> {
    let (start, mut reads) = (Instant::now(), Vec::new());
    while let Some(remaining) = window.checked_sub(start.elapsed()) {
        let (began, client) = (Instant::now(), client.with_timeout(remaining + READ_GRACE));
        let read = async |is_serializable| {
            let result = client.read(is_serializable).await;
            match result.map_err(|error| error.probe_error_kind()) {
                // A read that timed out or found no leader still shows a delay. Other errors do not.
                Ok(_) | Err(ProbeErrorKind::NoAnswer | ProbeErrorKind::NoLeader) => {
                    Some(began.elapsed().as_secs_f64())
                }
                Err(_) => None,
            }
        };
        if let (Some(linearizable_seconds), Some(serializable_seconds)) = tokio::join!(
            read(/* is_serializable */ false),
            read(/* is_serializable */ true)
        ) {
            reads.push(ReadTimes {
                linearizable_seconds,
                serializable_seconds,
            });
        }
        sleep_until(began + READ_INTERVAL).await;
    }
    reads
}
