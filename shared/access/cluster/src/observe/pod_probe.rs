// SPDX-License-Identifier: Apache-2.0

//! Probes a member without a client certificate: with talosctl, or with its pod's etcdctl and a port-forward.

use etcd_api::{Endpoint, HttpConnection};
use model::{Metrics, Probe};

use super::http_listener::is_sample_of_member;
use super::probe::metrics_probe;
use super::{EndpointProbes, GrpcSummary, Prober};
use crate::access::api::etcdctl::{EtcdctlAnswers, PodEtcdctl};

impl Prober {
    /// Runs etcdctl and reads the metrics concurrently. Calls `notify` as soon as etcdctl is done.
    pub(super) async fn probe_through(
        &self,
        relay: &crate::access::Relay,
        endpoint: Endpoint,
        notify: impl FnOnce(GrpcSummary),
    ) -> EndpointProbes {
        let execs = async {
            let probes = from_relay(relay.name(), relay.probe(&endpoint).await, endpoint.clone());
            notify(probes.grpc_summary());
            probes
        };
        let Some(etcdctl) = relay.pods() else {
            return execs.await;
        };
        let (probes, metrics, client_tls) = tokio::join!(
            execs,
            self.forwarded_metrics(etcdctl, &endpoint),
            self.forwarded_certificate(etcdctl, &endpoint)
        );
        let metrics = match probes.header().zip(metrics.value()) {
            Some((header, read)) if !is_sample_of_member(&read.now, header.member_id) => {
                Probe::Skipped {
                    reason: "another process answers on the metrics port of the pod".to_owned(),
                }
            }
            _ => metrics,
        };
        EndpointProbes {
            metrics,
            client_tls,
            ..probes
        }
    }

    /// etcd presents its certificate before it rejects a client that has none.
    async fn forwarded_certificate(
        &self,
        etcdctl: &PodEtcdctl,
        endpoint: &Endpoint,
    ) -> Probe<model::TlsObservation> {
        let Some(tunnel) = etcdctl.tunnel(endpoint) else {
            return Probe::NotTried;
        };
        let prober = Self {
            dialer: self.dialer.clone().with_tunnel(tunnel),
            ..self.clone()
        };
        let host = etcd_logs::PROBE_SERVER_NAME.to_owned();
        let mut probe = prober.probe_tls(&Endpoint { host, ..*endpoint }).await;
        if let Probe::Answered { value, .. } = &mut probe {
            value.verified = None;
        }
        probe
    }

    async fn forwarded_metrics(&self, etcdctl: &PodEtcdctl, endpoint: &Endpoint) -> Probe<Metrics> {
        let (stream, listener) = match etcdctl.metrics_stream(endpoint).await {
            Ok(opened) => opened,
            Err(reason) => return Probe::Skipped { reason },
        };
        let sample = match HttpConnection::from_stream(stream, &listener).await {
            Ok(mut connection) => self.scrape(&mut connection, &listener).await,
            Err(error) => Err(error),
        };
        metrics_probe(sample, &listener)
    }
}

/// Converts etcdctl's results, and marks the probes that it cannot perform as skipped.
fn from_relay(name: &str, answers: EtcdctlAnswers, endpoint: Endpoint) -> EndpointProbes {
    fn skipped<T>(name: &str) -> Probe<T> {
        Probe::Skipped {
            reason: format!("{name} does not report it"),
        }
    }
    EndpointProbes {
        status: answers.status,
        linearizable_read: answers.linearizable_read,
        serializable_read: answers.serializable_read,
        member_list: answers.member_list,
        alarms: answers.alarms,
        http_health: skipped(name),
        http_readyz: skipped(name),
        metrics: skipped(name),

        ..EndpointProbes::not_probed(endpoint)
    }
}
