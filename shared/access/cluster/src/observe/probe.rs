// SPDX-License-Identifier: Apache-2.0

//! Probes one endpoint over gRPC, HTTP and TLS, requests its hash, and identifies servers that are not etcd.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::error::ShownError;
use etcd_api::{
    Dialer, Endpoint, EtcdClient, EtcdError, HttpConnection, HttpPage, TlsProbe, Trust,
    parse_metrics,
};
use jiff::Timestamp;
use model::{
    Alarm, HashKv, HttpHealth, ListedMember, MetricSample, Metrics, Probe, ProbeError,
    ProbeErrorKind, ReadProbe, ResponseHeader, Status, TlsObservation, Via,
};
use net::TlsMaterial;
use rustls::client::danger::ServerCertVerifier;
use tokio::sync::oneshot;

use super::health_page;
use super::login::SharedLogin;
use crate::access::Access;
use crate::access::Relay;

/// How long `/readyz` waits for an idle connection before it opens its own.
const IDLE_CONNECTION_WAIT: Duration = Duration::from_millis(50);
const HASH_ATTEMPTS: usize = 5;
const HASH_RETRY_DELAY: Duration = Duration::from_millis(100);
/// HashKV reads the whole database, and a timeout withholds every repair. This rate allows for a busy member.
const HASHED_BYTES_PER_SECOND: i64 = 100_000_000;
const MAX_HASH_SECONDS: i64 = 80;

#[derive(Clone)]
pub struct EndpointProbes {
    pub endpoint: Endpoint,
    pub status: Probe<Status>,
    pub linearizable_read: Probe<ReadProbe>,
    pub serializable_read: Probe<ReadProbe>,
    pub member_list: Probe<(ResponseHeader, Vec<ListedMember>)>,
    pub alarms: Probe<Vec<Alarm>>,
    pub http_health: Probe<HttpHealth>,
    pub http_readyz: Probe<HttpHealth>,
    pub metrics: Probe<Metrics>,
    pub client_tls: Probe<TlsObservation>,
    /// The server's clock minus the local clock.
    pub clock_offset_seconds: Option<f64>,
    /// The open connection, which `recheck` uses to query the member again.
    pub client: Option<EtcdClient>,
}

impl EndpointProbes {
    pub(super) fn not_probed(endpoint: Endpoint) -> Self {
        Self {
            endpoint,
            status: Probe::NotTried,
            linearizable_read: Probe::NotTried,
            serializable_read: Probe::NotTried,
            member_list: Probe::NotTried,
            alarms: Probe::NotTried,
            http_health: Probe::NotTried,
            http_readyz: Probe::NotTried,
            metrics: Probe::NotTried,
            client_tls: Probe::NotTried,
            clock_offset_seconds: None,
            client: None,
        }
    }

    /// Returns the response header of any call that succeeded.
    pub fn header(&self) -> Option<ResponseHeader> {
        let from_status = self.status.value().map(|status| status.header);
        from_status
            .or_else(|| self.linearizable_read.value().map(|read| read.header))
            .or_else(|| self.serializable_read.value().map(|read| read.header))
            .or_else(|| self.member_list.value().map(|(header, _)| *header))
    }

    pub(super) fn grpc_summary(&self) -> GrpcSummary {
        let list = self.member_list.value();
        GrpcSummary {
            endpoint: self.endpoint.clone(),
            header: self.header(),
            members: list.map_or_else(Vec::new, |(_, members)| members.clone()),
            bytes_in_use: self.status.value().map_or(0, |it| it.db_size_in_use_bytes),
            client: self.client.clone(),
        }
    }

    pub(super) fn fail_all_grpc_calls(&mut self, error: &ProbeError) {
        fn failed<T>(error: &ProbeError) -> Probe<T> {
            Probe::Failed {
                error: error.clone(),
            }
        }
        self.status = failed(error);
        self.linearizable_read = failed(error);
        self.serializable_read = failed(error);
        self.member_list = failed(error);
        self.alarms = failed(error);
    }
}

/// The gRPC results that other probes depend on. They are reported before the HTTP probes finish.
pub struct GrpcSummary {
    pub endpoint: Endpoint,
    /// `None` if the endpoint did not respond.
    pub header: Option<ResponseHeader>,
    pub members: Vec<ListedMember>,
    pub bytes_in_use: i64,
    pub client: Option<EtcdClient>,
}

/// The means of reaching the members, which all probes of one observation share.
#[derive(Clone)]
pub struct Prober {
    pub dialer: Dialer,
    /// Set if another program queries the members.
    pub relay: Option<Relay>,
    /// Whether the peer ports can be reached, too.
    pub reaches_peers: bool,
    /// A strict verifier, which is used for the report even if verification is skipped.
    pub verifier: Arc<dyn ServerCertVerifier>,
    pub skips_verification: bool,
    pub call_timeout: Duration,
    pub login: Option<SharedLogin>,
}

impl Prober {
    /// Fails if the certificates are unusable.
    pub fn new(access: &Access) -> Result<Self, ShownError> {
        let strict = TlsMaterial {
            insecure: false,
            cert: None,
            key: None,
            ..access.tls.clone()
        };
        Ok(Self {
            dialer: access
                .dialer()?
                .with_silent_ports(access.settings.silent_ports.clone()),
            relay: access.relay.clone(),
            // A port-forward ends at the pod's loopback address, where the peer port does not listen.
            reaches_peers: access.relay.is_none()
                && !matches!(
                    access.report.via,
                    Via::ApiPortforward | Via::ApiExec | Via::ApiHelper
                ),
            verifier: net::server_verifier(&strict)?,
            skips_verification: access.tls.insecure,
            call_timeout: access.settings.command_timeout,
            login: access.login.clone().map(SharedLogin::new),
        })
    }

    /// Reads only the metrics of the member at `endpoint`, on a new connection.
    pub async fn sample_metrics(&self, endpoint: &Endpoint) -> Result<MetricSample, EtcdError> {
        let stream = match &self.relay {
            Some(relay) => {
                let no_route = |why| EtcdError::NoRoute {
                    endpoint: endpoint.to_string(),
                    why,
                };
                let pods = relay
                    .pods()
                    .ok_or_else(|| no_route("talosctl reports no metrics".to_owned()))?;
                pods.metrics_stream(endpoint).await.map_err(no_route)?.0
            }
            None => self.dialer.open_stream(endpoint, /* h2 */ false).await?,
        };
        let mut connection = HttpConnection::from_stream(stream, endpoint).await?;
        self.scrape(&mut connection, endpoint).await
    }

    /// Runs all probes of one endpoint concurrently.
    pub async fn probe(&self, endpoint: Endpoint) -> EndpointProbes {
        self.probe_and_notify(endpoint, |_| ()).await
    }

    /// Runs all probes, and calls `notify` as soon as the gRPC calls have succeeded or failed.
    pub(crate) async fn probe_and_notify(
        &self,
        endpoint: Endpoint,
        notify: impl FnOnce(GrpcSummary),
    ) -> EndpointProbes {
        if let Some(relay) = &self.relay {
            return self.probe_through(relay, endpoint, notify).await;
        }
        let (no_quorum_sender, no_quorum) = oneshot::channel();
        let grpc = async {
            let answers = self.probe_grpc(&endpoint, no_quorum_sender).await;
            notify(answers.grpc_summary());
            answers
        };
        let (grpc, http) = tokio::join!(grpc, self.read_http_pages(&endpoint, no_quorum));
        let mut probes = EndpointProbes {
            http_health: http.health,
            http_readyz: http.readyz,
            metrics: http.metrics,
            client_tls: http.tls,
            clock_offset_seconds: http.clock_offset_seconds,
            ..grpc
        };
        self.identify_server(&mut probes).await;
        probes
    }

    /// Reads `/metrics`, `/health` and `/readyz`.
    pub(super) async fn probe_http(&self, endpoint: &Endpoint) -> HttpAnswers {
        let (_sender, never_sent) = oneshot::channel();
        self.read_http_pages(endpoint, never_sent).await
    }

    /// Reads the HTTP pages. If the gRPC probes find no quorum, they send the reason on
    /// `no_quorum`. `/readyz` needs a quorum, so it then fails at once instead of timing out.
    async fn read_http_pages(
        &self,
        endpoint: &Endpoint,
        no_quorum: oneshot::Receiver<String>,
    ) -> HttpAnswers {
        let (idle_sender, idle) = oneshot::channel();
        let readyz = async {
            let page = tokio::select! {
                biased;
                page = self.readyz(endpoint, idle) => page,
                Ok(reason) = no_quorum => return Probe::failed(ProbeErrorKind::NoLeader, reason),
            };
            match page {
                // `/readyz` was added in 3.4.29 and 3.5.11.
                Ok((page, _)) if page.status == 404 => Probe::Skipped {
                    reason: "this version has no /readyz".to_owned(),
                },
                Ok((page, took)) => {
                    let facts = health_page::parse_readyz(format!("{endpoint}/readyz"), &page);
                    Probe::answered(facts, took)
                }
                Err(error) => failed(&error),
            }
        };
        let (pages, readyz) = tokio::join!(
            self.probe_tls_metrics_and_health(endpoint, idle_sender),
            readyz
        );
        let (health, clock_offset_seconds) = match pages.health {
            Ok((page, took)) => {
                let offset = health_page::clock_offset(&page);
                let facts = health_page::parse_health(format!("{endpoint}/health"), &page);
                (Probe::answered(facts, took), offset)
            }
            Err(error) => (failed(&error), None),
        };
        HttpAnswers {
            health,
            readyz,
            metrics: pages.metrics,
            tls: pages.client_tls,
            clock_offset_seconds,
        }
    }

    /// Queries the HashKV at `revision` of a member that has responded.
    pub async fn hash(&self, response: &GrpcSummary, revision: i64) -> Probe<HashKv> {
        match (&self.relay, &response.client) {
            (Some(relay), _) => relay.hash(&response.endpoint, revision).await,
            (None, Some(client)) => {
                let seconds =
                    (response.bytes_in_use / HASHED_BYTES_PER_SECOND).clamp(0, MAX_HASH_SECONDS);
                let client = client.with_extra_time(Duration::from_secs(seconds.unsigned_abs()));
                self.hash_with_retries(&client, revision).await
            }
            (None, None) => Probe::NotTried,
        }
    }

    /// Requests the hash at `revision`. If the member still lacks it after brief retries, hashes its latest.
    async fn hash_with_retries(&self, client: &EtcdClient, revision: i64) -> Probe<HashKv> {
        let began = Instant::now();
        for _ in 0..HASH_ATTEMPTS {
            match client.hash_kv(revision).await {
                Err(EtcdError::Server { message, .. }) if message.contains("future revision") => {
                    tokio::time::sleep(HASH_RETRY_DELAY).await;
                }
                result => return to_probe(result, began),
            }
        }
        // A member that lost writes never reaches that revision. A hash of its latest revision (0)
        // cannot be compared, but its header shows how far the member has come.
        match client.hash_kv(0).await {
            Ok(hash) => {
                let revision = hash.header.revision;
                Probe::answered(HashKv { revision, ..hash }, began.elapsed())
            }
            Err(error) => failed(&error),
        }
    }

    /// Reads the certificate chain that a port presents.
    pub async fn probe_tls(&self, endpoint: &Endpoint) -> Probe<TlsObservation> {
        if !endpoint.tls {
            return skipped_tls_probe();
        }
        let began = Instant::now();
        let verifier = Arc::clone(&self.verifier);
        to_probe(
            TlsProbe::read_chain(&self.dialer, verifier, endpoint).await,
            began,
        )
    }

    /// Probes TLS, `/metrics` and `/health` on one connection, because a handshake costs more than the
    /// requests. If they succeed, the connection is sent to `idle_sender` for reuse.
    async fn probe_tls_metrics_and_health(
        &self,
        endpoint: &Endpoint,
        idle_sender: oneshot::Sender<HttpConnection>,
    ) -> ConnectionProbes {
        let began = Instant::now();
        let (client_tls, stream) = if endpoint.tls {
            let trust = if self.skips_verification {
                Trust::AnyCertificate
            } else {
                Trust::Verified
            };
            let verifier = Arc::clone(&self.verifier);
            let probe = TlsProbe::handshake(&self.dialer, verifier, trust, endpoint).await;
            (to_probe(probe.facts, began), probe.stream)
        } else {
            let stream = self.dialer.open_stream(endpoint, /* h2 */ false).await;
            (skipped_tls_probe(), stream)
        };
        let mut connection = match stream {
            Ok(stream) => HttpConnection::from_stream(stream, endpoint).await,
            Err(error) => Err(error),
        };
        let metrics_sample = match &mut connection {
            Ok(connection) => self.scrape(connection, endpoint).await,
            Err(error) => Err(error.clone()),
        };
        // `/health` comes last, because it waits for a quorum and may use its whole timeout. It gets a
        // new connection if the first one broke.
        let health = match (&mut connection, &metrics_sample) {
            (Err(error), _) => Err(error.clone()),
            (Ok(connection), Ok(_)) => self.get(connection, "/health").await,
            // The timeout has already been spent.
            (_, Err(error @ EtcdError::NoAnswer { .. })) => Err(error.clone()),
            (_, Err(_)) => self.get_on_new_connection(endpoint, "/health").await,
        };
        let is_reusable = metrics_sample.is_ok() && health.is_ok();
        if let Some(connection) = connection.ok().filter(|_| is_reusable) {
            let _ = idle_sender.send(connection);
        }
        ConnectionProbes {
            client_tls,
            metrics: metrics_probe(metrics_sample, endpoint),
            health,
        }
    }

    /// Reads `/readyz`, on the connection of the other pages if `idle` delivers it soon. Without a quorum,
    /// both `/health` and `/readyz` use their whole timeout, so they must not wait for each other.
    async fn readyz(
        &self,
        endpoint: &Endpoint,
        idle: oneshot::Receiver<HttpConnection>,
    ) -> Result<(HttpPage, Duration), EtcdError> {
        const PATH: &str = "/readyz?verbose";
        if let Ok(Ok(mut connection)) = tokio::time::timeout(IDLE_CONNECTION_WAIT, idle).await {
            match self.get(&mut connection, PATH).await {
                // A proxy may close the connection after a response.
                Err(EtcdError::Broken { .. }) => {}
                result => return result,
            }
        }
        self.get_on_new_connection(endpoint, PATH).await
    }

    async fn get_on_new_connection(
        &self,
        endpoint: &Endpoint,
        path: &str,
    ) -> Result<(HttpPage, Duration), EtcdError> {
        let mut connection = HttpConnection::open(&self.dialer, endpoint).await?;
        self.get(&mut connection, path).await
    }

    async fn get(
        &self,
        connection: &mut HttpConnection,
        path: &str,
    ) -> Result<(HttpPage, Duration), EtcdError> {
        let began = Instant::now();
        let page = connection
            .get(path, self.call_timeout + self.dialer.link_allowance())
            .await?;
        Ok((page, began.elapsed()))
    }

    pub(super) async fn scrape(
        &self,
        connection: &mut HttpConnection,
        endpoint: &Endpoint,
    ) -> Result<MetricSample, EtcdError> {
        let (page, _) = self.get(connection, "/metrics").await?;
        if page.status != 200 {
            return Err(EtcdError::NotEtcd {
                endpoint: endpoint.to_string(),
                why: format!("/metrics returned HTTP status {}", page.status),
            });
        }
        let values = parse_metrics(&page.body);
        let start_time = values.get("process_start_time_seconds").copied();
        Ok(MetricSample {
            taken_at: Some(Timestamp::now()),
            process_start_seconds: start_time.unwrap_or(0.0),
            values,
        })
    }

    /// Replaces an unspecific gRPC error if the server turns out to reject the client certificate, to be etcd
    /// v2 or not etcd at all, or to use TLS behind an http:// endpoint.
    async fn identify_server(&self, probes: &mut EndpointProbes) {
        use ProbeErrorKind::{NotEtcd, Other, PlainHttp};
        let kind = probes.status.error().map(|error| error.kind);
        if !matches!(kind, Some(Other | NotEtcd | PlainHttp)) {
            return;
        }
        // gRPC may see only a closed connection, while HTTP got the TLS alert that gives the reason.
        if let Some(alert) = probes.http_health.error()
            && alert.kind == ProbeErrorKind::ClientCertificate
        {
            probes.fail_all_grpc_calls(&alert.clone());
            return;
        }
        // A `PlainHttp` error already names the cause: the endpoint has the wrong scheme.
        if kind == Some(PlainHttp) {
            return;
        }
        let endpoint = probes.endpoint.clone();
        let name = endpoint.to_string();
        let server_error = match self.get_on_new_connection(&endpoint, "/version").await {
            Ok((page, _)) => not_etcd_v3(&name, &page),
            Err(_) if !endpoint.tls => {
                let tls = Endpoint {
                    tls: true,
                    ..endpoint.clone()
                };
                let speaks_tls = self.probe_tls(&tls).await.value().is_some();
                speaks_tls.then_some(EtcdError::Scheme {
                    endpoint: name,
                    server_is_plain: false,
                })
            }
            Err(_) => None,
        };
        if let Some(error) = server_error {
            probes.fail_all_grpc_calls(&error.to_probe_error());
        }
    }
}

fn not_etcd_v3(endpoint: &str, page: &HttpPage) -> Option<EtcdError> {
    let json: serde_json::Value = serde_json::from_str(&page.body).unwrap_or_default();
    let why = match json["etcdserver"].as_str() {
        Some(version) if version.starts_with("2.") || version.starts_with("0.") => {
            format!("it is etcd {version}, which has only the v2 API")
        }
        Some(_) => return None,
        None => format!(
            "it sent an HTTP response that is not from etcd ({} on /version)",
            page.status
        ),
    };
    Some(EtcdError::NotEtcd {
        endpoint: endpoint.to_owned(),
        why,
    })
}

pub(super) struct HttpAnswers {
    pub health: Probe<HttpHealth>,
    pub readyz: Probe<HttpHealth>,
    pub metrics: Probe<Metrics>,
    pub tls: Probe<TlsObservation>,
    pub clock_offset_seconds: Option<f64>,
}

struct ConnectionProbes {
    client_tls: Probe<TlsObservation>,
    metrics: Probe<Metrics>,
    health: Result<(HttpPage, Duration), EtcdError>,
}

pub(super) fn metrics_probe(
    sample: Result<MetricSample, EtcdError>,
    listener: &Endpoint,
) -> Probe<Metrics> {
    match sample {
        Ok(now) => {
            let metrics = Metrics {
                url: format!("{listener}/metrics"),
                now,
                before: None,
                earlier: None,
            };
            Probe::answered(metrics, Duration::ZERO)
        }
        Err(error) => failed(&error),
    }
}

fn skipped_tls_probe() -> Probe<TlsObservation> {
    Probe::Skipped {
        reason: "the port is plain HTTP".to_owned(),
    }
}

fn to_probe<T>(result: Result<T, EtcdError>, began: Instant) -> Probe<T> {
    match result {
        Ok(value) => Probe::answered(value, began.elapsed()),
        Err(error) => failed(&error),
    }
}

pub(super) fn failed<T>(error: &EtcdError) -> Probe<T> {
    Probe::Failed {
        error: error.to_probe_error(),
    }
}

pub(super) async fn timed<T>(call: impl Future<Output = Result<T, EtcdError>>) -> Probe<T> {
    let began = Instant::now();
    to_probe(call.await, began)
}
