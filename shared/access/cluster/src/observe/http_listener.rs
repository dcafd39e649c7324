// SPDX-License-Identifier: Apache-2.0

//! Reads `/metrics`, `/health` and `/readyz` from a member whose client port serves only gRPC.
//!
//! That is the effect of `--listen-client-http-urls`. RKE2 and k3s always set it, and bind both it and
//! the metrics listener to the loopback address (k3s, pkg/etcd/etcd.go).

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use etcd_api::Endpoint;
use model::{Distribution, MemberId, MemberObservation, MetricSample, Probe, ProbeErrorKind, Via};

use super::Prober;
use crate::access::DiscoveredNodes;
use crate::access::api::etcdctl::RANCHER_METRICS_URL;
use crate::control_plane::MachineStreams;

const LOOPBACK_ONLY_REASON: &str =
    "etcd serves HTTP only on its node's loopback address, which `--ssh` can reach";

pub(super) struct HttpListeners<'a> {
    pub prober: &'a Prober,
    pub nodes: &'a DiscoveredNodes,
    pub via: Via,
    pub distribution: Option<Distribution>,
}

impl HttpListeners<'_> {
    /// Replaces the member's failed HTTP probes with the answers of another of its listeners.
    pub async fn retry_on_other_listeners(&self, member: &mut MemberObservation) {
        // A probe through a pod's etcdctl has already tried the metrics listener.
        if self.prober.relay.is_some() {
            return;
        }
        // A member that is only slow would be as slow on another port.
        let error = member.metrics.error().map(|error| error.kind);
        if !member.answered() || error.is_none_or(|kind| kind == ProbeErrorKind::NoAnswer) {
            return;
        }
        // The health pages of a member that has split off would hang, as its reads do.
        if member.member_list.value().is_some_and(|it| it.len() == 1)
            && member
                .status
                .value()
                .is_some_and(|it| it.leader.0 != 0 && Some(it.leader) != member.id())
        {
            return;
        }
        let listeners = self.listeners(member);
        let routes = listeners
            .iter()
            .filter_map(|listener| self.route(member, listener));
        let routes: Vec<_> = routes.collect();
        // Listeners that this access method cannot reach are not a fault of the member.
        if routes.is_empty() && !listeners.is_empty() {
            let reason = || LOOPBACK_ONLY_REASON.to_owned();
            member.metrics = Probe::Skipped { reason: reason() };
            member.http_health = Probe::Skipped { reason: reason() };
            member.http_readyz = Probe::Skipped { reason: reason() };
        }
        for (prober, endpoint) in routes {
            let http = prober.probe_http(&endpoint).await;
            // Another etcd can have that port, for example if the member has its own network.
            if let Some((metrics, id)) = http.metrics.value().zip(member.id())
                && is_sample_of_member(&metrics.now, id)
            {
                member.metrics = http.metrics;
                member.http_health = http.health;
                member.http_readyz = http.readyz;
                member.clock_offset_seconds = http.clock_offset_seconds;
                return;
            }
        }
    }

    /// Reads a member's metrics again, in the way that worked before.
    pub async fn resample_metrics(&self, member: &MemberObservation) -> Option<MetricSample> {
        let client_endpoint =
            Endpoint::parse(member.endpoint.as_deref()?, /* default_tls */ true).ok()?;
        let url = member.metrics.value()?.url.strip_suffix("/metrics")?;
        let listener = Endpoint::parse(url, /* default_tls */ true).ok()?;
        if listener == client_endpoint || self.prober.relay.is_some() {
            return self.prober.sample_metrics(&client_endpoint).await.ok();
        }
        match self.route(member, &listener) {
            Some((prober, endpoint)) => prober.sample_metrics(&endpoint).await.ok(),
            // The client endpoint is on the same loopback address, so the listener needs no tunnel either.
            None if listener.host == client_endpoint.host => {
                self.prober.sample_metrics(&listener).await.ok()
            }
            None => None,
        }
    }

    /// Returns the addresses other than the client port at which the member should serve HTTP.
    fn listeners(&self, member: &MemberObservation) -> Vec<Endpoint> {
        let mut urls = Vec::new();
        if let Some(process) = &member.process {
            urls.extend(process.config.urls("listen-metrics-urls"));
            urls.extend(process.config.urls("listen-client-http-urls"));
        }
        // The Kubernetes API does not show the configuration file of RKE2 and k3s, so assume their default.
        let distribution = self.distribution;
        let is_rke2_or_k3s = distribution.is_some_and(Distribution::has_rancher_server);
        if urls.is_empty() && is_rke2_or_k3s {
            urls.push(RANCHER_METRICS_URL.to_owned());
        }
        urls.iter()
            .filter_map(|url| Endpoint::parse(url, /* default_tls */ false).ok())
            .collect()
    }

    /// Returns a prober and an endpoint for a listener, if this access method can reach it.
    fn route(&self, member: &MemberObservation, listener: &Endpoint) -> Option<(Prober, Endpoint)> {
        let address = listener.host.parse::<IpAddr>().ok();
        let is_loopback = listener.host == "localhost" || address.is_some_and(|a| a.is_loopback());
        let mut prober = self.prober.clone();
        // Use the member's host with the listener's port. With a port-forward that also reaches a loopback
        // listener, because the host only selects the pod, and the connection ends at its loopback address.
        if !is_loopback || matches!(self.via, Via::ApiPortforward | Via::ApiHelper) {
            let mut endpoint =
                Endpoint::parse(member.endpoint.as_deref()?, /* default_tls */ true).ok()?;
            (endpoint.tls, endpoint.port) = (listener.tls, listener.port);
            return Some((prober, endpoint));
        }
        // Otherwise a loopback listener can only be reached from the member's node.
        let machine = self.nodes.machine(&member.process.as_ref()?.seen_on)?;
        let overhead = Duration::from_millis(500);
        let streams = MachineStreams { machine, overhead };
        prober.dialer = prober.dialer.with_tunnel(Arc::new(streams));
        Some((prober, listener.clone()))
    }
}

pub(super) fn is_sample_of_member(sample: &MetricSample, id: MemberId) -> bool {
    let id_series = format!("etcd_server_id{{server_id=\"{id}\"}}");
    sample.values.contains_key(&id_series)
}
