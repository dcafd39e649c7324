// SPDX-License-Identifier: Apache-2.0

use std::sync::Arc;
use std::time::{Duration, Instant};

use diagnosis::model::{
    Alarm, HashKv, HttpHealth, ListedMember, MetricSample, Metrics, Probe, ProbeError,
    ProbeErrorKind, ReadProbe, ResponseHeader, Status, TlsObservation,
};
use jiff::Timestamp;
use rustls::client::danger::ServerCertVerifier;
use tokio::sync::oneshot;

use super::health_page;
use super::login::SharedLogin;
use super::patient_read::{PATIENCE, first_answer};
use super::status_alarms::alarms_of;
use crate::access::api::etcdctl::{EtcdctlAnswers, PodAsker};
use crate::etcd::{
    Dialer, Endpoint, EtcdClient, EtcdError, HttpConnection, HttpPage, TlsProbe, Trust,
    parse_metrics,
};

/// How long `/readyz` waits for an idle connection before it opens its own.
const QUICK_PAGES: Duration = Duration::from_millis(50);

/// Everything that one endpoint answered.
#[derive(Clone)]
pub struct Asked {
    /// Where.
    pub endpoint: Endpoint,
    /// Status.
    pub status: Probe<Status>,
    /// A linearizable read.
    pub linearizable_read: Probe<ReadProbe>,
    /// A serializable read.
    pub serializable_read: Probe<ReadProbe>,
    /// The member list with the header it came under.
    pub member_list: Probe<(ResponseHeader, Vec<ListedMember>)>,
    /// Alarms.
    pub alarms: Probe<Vec<Alarm>>,
    /// `/health`.
    pub http_health: Probe<HttpHealth>,
    /// `/readyz`.
    pub http_readyz: Probe<HttpHealth>,
    /// `/metrics`.
    pub metrics: Probe<Metrics>,
    /// TLS of this port.
    pub client_tls: Probe<TlsObservation>,
    /// Server's clock minus ours, seconds.
    pub clock_offset_seconds: Option<f64>,
    /// The open connection, for another look.
    pub client: Option<EtcdClient>,
}

impl Asked {
    /// Nothing yet.
    #[cfg(test)]
    pub(super) fn not_asked(endpoint: Endpoint) -> Self {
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

    /// Who answered, by whichever call did.
    pub fn header(&self) -> Option<ResponseHeader> {
        header(
            &self.status,
            &self.linearizable_read,
            &self.serializable_read,
            &self.member_list,
        )
    }
}

fn header(
    status: &Probe<Status>,
    linearizable: &Probe<ReadProbe>,
    serializable: &Probe<ReadProbe>,
    list: &Probe<(ResponseHeader, Vec<ListedMember>)>,
) -> Option<ResponseHeader> {
    status
        .value()
        .map(|status| status.header)
        .or_else(|| linearizable.value().map(|read| read.header))
        .or_else(|| serializable.value().map(|read| read.header))
        .or_else(|| list.value().map(|(header, _)| *header))
}

/// What of an endpoint others wait for; told before its pages are there.
pub struct Reached {
    /// Where.
    pub endpoint: Endpoint,
    /// Who answered; none where nobody did.
    pub header: Option<ResponseHeader>,
    /// Whom it knows.
    pub list: Vec<ListedMember>,
    /// The open connection.
    pub client: Option<EtcdClient>,
}

impl Asked {
    /// Gives every gRPC call the one failure that explains them all.
    fn all_failed(&mut self, error: &ProbeError) {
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

/// Asks single endpoints.
#[derive(Clone)]
pub struct Asker {
    /// Opens connections.
    pub dialer: Dialer,
    /// Where there are none to be had: etcdctl in the members' pods.
    pub etcdctl: Option<PodAsker>,
    /// Whether the peer ports can be reached, too.
    pub reaches_peers: bool,
    /// The verifier that judges certificates (the true one, even where any is accepted).
    pub verifier: Arc<dyn ServerCertVerifier>,
    /// Whether any certificate is accepted, because the user asked for it.
    pub trusts_anyone: bool,
    /// Time allowed for one call.
    pub call_timeout: Duration,
    /// etcd user.
    pub login: Option<SharedLogin>,
    /// Take a second scrape after this time.
    pub sample: Option<Duration>,
}

impl Asker {
    /// Asks everything of one endpoint at once.
    pub async fn ask(&self, endpoint: Endpoint) -> Asked {
        self.ask_telling(endpoint, |_| ()).await
    }

    /// The same; `tell` hears once, as soon as etcd itself has answered or will not.
    pub(crate) async fn ask_telling(
        &self,
        endpoint: Endpoint,
        tell: impl FnOnce(Reached),
    ) -> Asked {
        if let Some(etcdctl) = &self.etcdctl {
            let asked = by_etcdctl(etcdctl.ask(&endpoint).await, endpoint);
            tell(Reached {
                endpoint: asked.endpoint.clone(),
                header: asked.header(),
                list: listed(&asked.member_list),
                client: None,
            });
            return asked;
        }
        let grpc = async {
            let answers = self.grpc(&endpoint).await;
            tell(Reached {
                endpoint: endpoint.clone(),
                header: header(
                    &answers.status,
                    &answers.linearizable_read,
                    &answers.serializable_read,
                    &answers.member_list,
                ),
                list: listed(&answers.member_list),
                client: answers.client.clone(),
            });
            answers
        };
        let (grpc, http) = tokio::join!(grpc, self.http(&endpoint));
        let mut asked = Asked {
            endpoint,
            status: grpc.status,
            linearizable_read: grpc.linearizable_read,
            serializable_read: grpc.serializable_read,
            member_list: grpc.member_list,
            alarms: grpc.alarms,
            http_health: http.health,
            http_readyz: http.readyz,
            metrics: http.metrics,
            client_tls: http.tls,
            clock_offset_seconds: http.clock_offset_seconds,
            client: grpc.client,
        };
        self.name_what_answers(&mut asked).await;
        asked
    }

    /// Reads `/metrics`, `/health` and `/readyz`.
    pub(super) async fn http(&self, endpoint: &Endpoint) -> HttpAnswers {
        let (offer, idle) = oneshot::channel();
        let (pages, readyz) =
            tokio::join!(self.pages(endpoint, offer), self.readyz(endpoint, idle));
        let (health, clock_offset_seconds) = match pages.health {
            Ok((page, took)) => {
                let offset = health_page::clock_offset(&page);
                let facts = health_page::health(format!("{endpoint}/health"), &page);
                (Probe::answered(facts, took), offset)
            }
            Err(error) => (failed(&error), None),
        };
        let readyz = match readyz {
            // 404: before 3.4.29 and 3.5.11 there is none.
            Ok((page, _)) if page.status == 404 => Probe::Skipped {
                reason: "this version has no /readyz".to_owned(),
            },
            Ok((page, took)) => {
                let facts = health_page::readyz(format!("{endpoint}/readyz"), &page);
                Probe::answered(facts, took)
            }
            Err(error) => failed(&error),
        };
        HttpAnswers {
            health,
            readyz,
            metrics: pages.metrics,
            tls: pages.client_tls,
            clock_offset_seconds,
        }
    }

    /// HashKV of one that has answered, at `revision`.
    pub async fn hash(&self, reached: &Reached, revision: i64) -> Probe<HashKv> {
        match (&self.etcdctl, &reached.client) {
            (Some(etcdctl), _) => etcdctl.hash(&reached.endpoint, revision).await,
            (None, Some(client)) => self.hash_by(client, revision).await,
            (None, None) => Probe::NotTried,
        }
    }

    /// With patience for a member that is a moment behind.
    async fn hash_by(&self, client: &EtcdClient, revision: i64) -> Probe<HashKv> {
        let began = Instant::now();
        for _ in 0..5 {
            match client.hash_kv(revision).await {
                Err(EtcdError::Server { message, .. }) if message.contains("future revision") => {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
                Ok(hash) => return Probe::answered(hash, began.elapsed()),
                Err(error) => return failed(&error),
            }
        }
        // A member that lost writes never reaches that revision. A hash of its latest revision
        // cannot be compared, but its header shows how far the member has come.
        match client.hash_kv(0).await {
            Ok(hash) => {
                let revision = hash.header.revision;
                Probe::answered(HashKv { revision, ..hash }, began.elapsed())
            }
            Err(error) => failed(&error),
        }
    }

    /// The certificate chain that a port shows.
    pub async fn tls(&self, endpoint: &Endpoint) -> Probe<TlsObservation> {
        if !endpoint.tls {
            return plain();
        }
        let began = Instant::now();
        let verifier = Arc::clone(&self.verifier);
        let probe = TlsProbe::of(&self.dialer, verifier, Trust::Anyone, endpoint).await;
        tls_facts(probe.facts, began)
    }

    /// TLS, /metrics and /health over one connection: a handshake costs both sides more than all
    /// that is asked over it. If all went well, the connection is then sent to `offer`.
    async fn pages(&self, endpoint: &Endpoint, offer: oneshot::Sender<HttpConnection>) -> Pages {
        let began = Instant::now();
        let (client_tls, stream) = if endpoint.tls {
            let trust = if self.trusts_anyone {
                Trust::Anyone
            } else {
                Trust::Verified
            };
            let verifier = Arc::clone(&self.verifier);
            let probe = TlsProbe::of(&self.dialer, verifier, trust, endpoint).await;
            (tls_facts(probe.facts, began), probe.stream)
        } else {
            (plain(), self.dialer.stream(endpoint, false).await)
        };
        let mut connection = match stream {
            Ok(stream) => HttpConnection::over(stream, endpoint).await,
            Err(error) => Err(error),
        };
        let first = match &mut connection {
            Ok(connection) => self.scrape(connection, endpoint).await,
            Err(error) => Err(error.clone()),
        };
        // /health waits for a quorum and may take all of its time: it comes last, and over a
        // connection of its own where the first one broke.
        let health = match (&mut connection, &first) {
            (Err(error), _) => Err(error.clone()),
            (Ok(connection), Ok(_)) => self.get(connection, "/health").await,
            // Its time is up.
            (_, Err(error @ EtcdError::NoAnswer { .. })) => Err(error.clone()),
            (_, Err(_)) => self.page(endpoint, "/health").await,
        };
        let idle = connection.ok().filter(|_| first.is_ok() && health.is_ok());
        drop(idle.map(|connection| offer.send(connection)));
        Pages {
            client_tls,
            metrics: self.metrics(first, endpoint).await,
            health,
        }
    }

    /// Reuses the connection of the other pages if they are quick. Without a quorum, both `/health`
    /// and `/readyz` take all of their time, so they must not wait for each other.
    async fn readyz(
        &self,
        endpoint: &Endpoint,
        idle: oneshot::Receiver<HttpConnection>,
    ) -> Result<(HttpPage, Duration), EtcdError> {
        const PATH: &str = "/readyz?verbose";
        if let Ok(Ok(mut connection)) = tokio::time::timeout(QUICK_PAGES, idle).await {
            match self.get(&mut connection, PATH).await {
                // A proxy may close the connection after a response.
                Err(EtcdError::Broken { .. }) => {}
                result => return result,
            }
        }
        self.page(endpoint, PATH).await
    }

    async fn page(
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
        let page = connection.get(path, self.call_timeout).await?;
        Ok((page, began.elapsed()))
    }

    /// With a second sample, where one is wanted.
    async fn metrics(
        &self,
        first: Result<MetricSample, EtcdError>,
        endpoint: &Endpoint,
    ) -> Probe<Metrics> {
        let url = format!("{endpoint}/metrics");
        let first = match first {
            Ok(sample) => sample,
            Err(error) => return failed(&error),
        };
        let Some(pause) = self.sample else {
            let metrics = Metrics {
                url,
                now: first,
                before: None,
            };
            return Probe::answered(metrics, Duration::ZERO);
        };
        tokio::time::sleep(pause).await;
        let second = match HttpConnection::open(&self.dialer, endpoint).await {
            Ok(mut connection) => self.scrape(&mut connection, endpoint).await,
            Err(error) => Err(error),
        };
        match second {
            Ok(now) => Probe::answered(
                Metrics {
                    url,
                    now,
                    before: Some(first),
                },
                Duration::ZERO,
            ),
            Err(error) => failed(&error),
        }
    }

    async fn scrape(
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
        Ok(MetricSample {
            taken_at: Some(Timestamp::now()),
            process_start_seconds: values
                .get("process_start_time_seconds")
                .copied()
                .unwrap_or(0.0),
            values,
        })
    }

    async fn grpc(&self, endpoint: &Endpoint) -> GrpcAnswers {
        let mut client = match EtcdClient::connect(&self.dialer, endpoint, self.call_timeout).await
        {
            Ok(client) => client,
            Err(error) => return GrpcAnswers::all_failed(&error),
        };
        if let Some(login) = &self.login {
            use ProbeErrorKind::{NoAnswer, NoLeader};
            client = match login.log_in(&client, self.call_timeout).await {
                Ok(client) => client,
                Err(error) if matches!(error.class(), NoAnswer | NoLeader) => {
                    return GrpcAnswers::without_login(client, &error).await;
                }
                Err(error) => return GrpcAnswers::all_failed(&error),
            };
        }
        let status_and_alarms = async {
            let status = timed(client.status()).await;
            let alarms = alarms(&client, &status).await;
            (status, alarms)
        };
        let ((mut status, alarms), linearizable_read, serializable_read, member_list) = tokio::join!(
            status_and_alarms,
            self.linearizable_read(&client),
            timed(client.read(true)),
            timed(client.member_list(false)),
        );
        // A confirmed read proves a leader: this status is from before its election.
        if linearizable_read.value().is_some() && status.value().is_some_and(|s| s.leader.0 == 0) {
            status = timed(client.status()).await;
        }
        GrpcAnswers {
            status,
            linearizable_read,
            serializable_read,
            member_list,
            alarms,
            client: Some(client),
        }
    }

    /// A linearizable read, with patience for an election and for a slow cluster.
    pub(super) async fn linearizable_read(&self, client: &EtcdClient) -> Probe<ReadProbe> {
        let read = |left| {
            let client = client.with_timeout(left);
            async move { client.read(false).await }
        };
        match first_answer(self.call_timeout, PATIENCE, read).await {
            Ok((read, took)) => Probe::answered(read, took),
            Err(error) => failed(&error),
        }
    }

    /// Where gRPC got nowhere, finds out what it is that answers: an etcd v2, something else,
    /// or TLS behind an http:// endpoint.
    async fn name_what_answers(&self, asked: &mut Asked) {
        let Some(error) = asked.status.error() else {
            return;
        };
        if !matches!(
            error.kind,
            ProbeErrorKind::Other | ProbeErrorKind::NotEtcd | ProbeErrorKind::PlainHttp
        ) {
            return;
        }
        // The server's TLS alert can lose the race against its closing of the connection.
        if let Some(alert) = asked.http_health.error()
            && alert.kind == ProbeErrorKind::ClientCertificate
        {
            asked.all_failed(&alert.clone());
            return;
        }
        let endpoint = asked.endpoint.clone();
        let name = endpoint.to_string();
        let said_plain = error.kind == ProbeErrorKind::PlainHttp;
        let found = if said_plain {
            None
        } else {
            match self.page(&endpoint, "/version").await {
                Ok((page, _)) => not_etcd_v3(&name, &page),
                Err(_) if !endpoint.tls => {
                    let tls = Endpoint {
                        tls: true,
                        ..endpoint.clone()
                    };
                    let shows = self.tls(&tls).await.value().is_some();
                    shows.then_some(EtcdError::Scheme {
                        endpoint: name,
                        server_is_plain: false,
                    })
                }
                Err(_) => None,
            }
        };
        if let Some(error) = found {
            asked.all_failed(&error.probe());
        }
    }
}

fn listed(list: &Probe<(ResponseHeader, Vec<ListedMember>)>) -> Vec<ListedMember> {
    list.value().map_or_else(Vec::new, |(_, list)| list.clone())
}

/// By the status where it names them, else by a call of their own.
async fn alarms(client: &EtcdClient, status: &Probe<Status>) -> Probe<Vec<Alarm>> {
    match status {
        Probe::Answered { value, took_ms } => match alarms_of(value) {
            Some(alarms) => Probe::Answered {
                value: alarms,
                took_ms: *took_ms,
            },
            None => timed(client.alarms()).await,
        },
        // Some releases show the status only to root, but the alarms to every user.
        Probe::Failed { error } if error.kind == ProbeErrorKind::Auth => {
            timed(client.alarms()).await
        }
        // A member that does not tell its status in time gives no second call's time either.
        Probe::Failed { error } => Probe::Failed {
            error: error.clone(),
        },
        Probe::Skipped { .. } | Probe::NotTried => Probe::NotTried,
    }
}

/// What a `/version` page says of a server that does not speak etcd's v3 API.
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

/// What etcdctl cannot tell is not asked.
fn by_etcdctl(told: EtcdctlAnswers, endpoint: Endpoint) -> Asked {
    fn untold<T>() -> Probe<T> {
        Probe::Skipped {
            reason: "etcdctl in the pod does not report it".to_owned(),
        }
    }
    Asked {
        endpoint,
        status: told.status,
        linearizable_read: told.linearizable_read,
        serializable_read: told.serializable_read,
        member_list: told.member_list,
        alarms: told.alarms,
        http_health: untold(),
        http_readyz: untold(),
        metrics: untold(),
        client_tls: untold(),
        clock_offset_seconds: None,
        client: None,
    }
}

/// The answers of a member's HTTP endpoints.
pub(super) struct HttpAnswers {
    pub health: Probe<HttpHealth>,
    pub readyz: Probe<HttpHealth>,
    pub metrics: Probe<Metrics>,
    pub tls: Probe<TlsObservation>,
    pub clock_offset_seconds: Option<f64>,
}

/// What one connection for pages told.
struct Pages {
    client_tls: Probe<TlsObservation>,
    metrics: Probe<Metrics>,
    health: Result<(HttpPage, Duration), EtcdError>,
}

fn plain() -> Probe<TlsObservation> {
    Probe::Skipped {
        reason: "the port is plain HTTP".to_owned(),
    }
}

fn tls_facts(facts: Result<TlsObservation, EtcdError>, began: Instant) -> Probe<TlsObservation> {
    match facts {
        Ok(facts) => Probe::answered(facts, began.elapsed()),
        Err(error) => failed(&error),
    }
}

struct GrpcAnswers {
    status: Probe<Status>,
    linearizable_read: Probe<ReadProbe>,
    serializable_read: Probe<ReadProbe>,
    member_list: Probe<(ResponseHeader, Vec<ListedMember>)>,
    alarms: Probe<Vec<Alarm>>,
    client: Option<EtcdClient>,
}

impl GrpcAnswers {
    /// Asks what needs no quorum after a login has timed out. Even a rejection shows that etcd runs.
    async fn without_login(client: EtcdClient, timeout: &EtcdError) -> Self {
        let quick = client.with_timeout(PATIENCE);
        let (status, serializable_read, member_list) = tokio::join!(
            timed(quick.status()),
            timed(quick.read(true)),
            timed(quick.member_list(false)),
        );
        Self {
            status,
            serializable_read,
            member_list,
            client: Some(client),
            ..Self::all_failed(timeout)
        }
    }

    fn all_failed(error: &EtcdError) -> Self {
        Self {
            status: failed(error),
            linearizable_read: failed(error),
            serializable_read: failed(error),
            member_list: failed(error),
            alarms: failed(error),
            client: None,
        }
    }
}

fn failed<T>(error: &EtcdError) -> Probe<T> {
    Probe::Failed {
        error: error.probe(),
    }
}

pub(super) async fn timed<T>(call: impl Future<Output = Result<T, EtcdError>>) -> Probe<T> {
    let began = Instant::now();
    match call.await {
        Ok(value) => Probe::answered(value, began.elapsed()),
        Err(error) => failed(&error),
    }
}
