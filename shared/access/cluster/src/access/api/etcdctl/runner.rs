// SPDX-License-Identifier: Apache-2.0

//! Runs etcdctl in the etcd pods, for `--via api-exec` or when no client certificate can be read. Queries for
//! several members are batched to save execs.

mod protobuf;

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use etcd_api::{Endpoint, Stream, alarms_from_status};
use futures_util::future::join;
use kubernetes::pods::{ExecOutput, exec};
use kubernetes::{EtcdPod, KubeError, KubeTarget};
use model::{
    Alarm, HashKv, ListedMember, Probe, ProbeError, ProbeErrorKind, ReadProbe, ResponseHeader,
    Status,
};
use tokio::sync::OnceCell;
use tokio::task::JoinHandle;

use super::command::{Etcdctl, conflicting_endpoints};
use super::failure::failure;
use super::{json, metrics_port};

/// The time that the API server, the kubelet and the runtime may add to a command's run time.
const EXEC_OVERHEAD: Duration = Duration::from_secs(8);

/// Queries each member with the etcdctl in its own pod, or in another pod if its own is not running.
#[derive(Clone)]
pub struct PodEtcdctl {
    target: Arc<KubeTarget>,
    pods: Vec<EtcdPod>,
    dial_timeout: Duration,
    command_timeout: Duration,
    /// Shared by all clones.
    batch: Arc<BatchCache>,
}

/// etcdctl's dial and command timeout for a batch, which is one command for several members. It is short,
/// because etcdctl waits for each member in turn.
const BATCH_TIMEOUT: Duration = Duration::from_millis(700);
/// Limits the whole exec of a batch, because the pod that runs it may be on a failed node.
const BATCH_EXEC_TIMEOUT: Duration = BATCH_TIMEOUT.saturating_mul(4);

/// The output of commands that queried all running members at once, because an exec costs far more
/// than a request. A member that is missing from the output is queried on its own.
#[derive(Default)]
struct BatchCache {
    /// `endpoint status` and `endpoint health`.
    status_and_health: OnceCell<(String, String)>,
    /// The revision, and `endpoint hashkv` at that revision.
    hashes: OnceCell<(i64, String)>,
    /// The endpoints that have used `status_and_health`. Their next probe must query them again.
    already_probed: Mutex<HashSet<String>>,
    /// The probes that `start_probes` began, and whose answers have not been used.
    early_probes: Mutex<HashMap<Endpoint, JoinHandle<EtcdctlAnswers>>>,
}

pub struct EtcdctlAnswers {
    pub status: Probe<Status>,
    pub linearizable_read: Probe<ReadProbe>,
    pub serializable_read: Probe<ReadProbe>,
    pub member_list: Probe<(ResponseHeader, Vec<ListedMember>)>,
    pub alarms: Probe<Vec<Alarm>>,
}

impl PodEtcdctl {
    /// Uses only the pods that are running.
    pub fn new(
        target: Arc<KubeTarget>,
        pods: &[EtcdPod],
        dial_timeout: Duration,
        command_timeout: Duration,
    ) -> Self {
        let running = pods.iter().filter(|pod| pod.is_running());
        Self {
            target,
            pods: running.cloned().collect(),
            dial_timeout,
            command_timeout,
            batch: Arc::default(),
        }
    }

    #[must_use]
    pub fn without_cache(&self) -> Self {
        Self {
            batch: Arc::default(),
            ..self.clone()
        }
    }

    /// Runs a command that changes something at one endpoint, and waits up to `timeout` for it.
    pub async fn call(
        &self,
        endpoint: &Endpoint,
        command: &[&str],
        timeout: Duration,
    ) -> Result<(), ProbeError> {
        let with_timeout = Self {
            command_timeout: timeout,
            ..self.clone()
        };
        match with_timeout.query(endpoint, command, |_| Ok(())).await {
            Probe::Failed { error } => Err(error),
            _ => Ok(()),
        }
    }

    /// Opens a port-forward to the metrics listener of the member at `endpoint`, and names that listener.
    pub(crate) async fn metrics_stream(
        &self,
        endpoint: &Endpoint,
    ) -> Result<(Box<dyn Stream>, Endpoint), String> {
        let pod = self
            .pod_at(endpoint)
            .ok_or("no running etcd pod has the member's address")?;
        metrics_port::open(&self.target, pod, self.command_timeout).await
    }

    /// Returns a tunnel that leads every connection to the pod of `endpoint`.
    pub(crate) fn tunnel(&self, endpoint: &Endpoint) -> Option<Arc<dyn etcd_api::StreamFactory>> {
        let pod = self.pod_at(endpoint)?;
        Some(Arc::new(super::metrics_port::PodTunnel {
            target: Arc::clone(&self.target),
            namespace: pod.namespace.clone(),
            pod: pod.name.clone(),
        }))
    }

    /// Starts the first probe of every running member in the background.
    pub(crate) fn start_probes(&self) {
        let Ok(mut early_probes) = self.batch.early_probes.lock() else {
            return;
        };
        for endpoint in self.pods.iter().filter_map(first_endpoint) {
            let (etcdctl, key) = (self.clone(), endpoint.clone());
            let probe = tokio::spawn(async move { etcdctl.query_all(&endpoint).await });
            early_probes.insert(key, probe);
        }
    }

    pub(crate) fn cancel_probes(&self) {
        if let Ok(mut early_probes) = self.batch.early_probes.lock() {
            early_probes.drain().for_each(|(_, probe)| probe.abort());
        }
    }

    /// Returns the answers of the probe that `start_probes` began, or else queries the endpoint.
    pub async fn probe(&self, endpoint: &Endpoint) -> EtcdctlAnswers {
        let take = || self.batch.early_probes.lock().ok()?.remove(endpoint);
        if let Some(early_probe) = take()
            && let Ok(answers) = early_probe.await
        {
            return answers;
        }
        self.query_all(endpoint).await
    }

    /// Runs all queries for one endpoint, concurrently where they do not depend on each other.
    async fn query_all(&self, endpoint: &Endpoint) -> EtcdctlAnswers {
        use ProbeErrorKind::{NoRoute, Refused};
        let list = self.query(endpoint, &["member", "list"], json::parse_member_list);
        let ((status, linearizable_read, alarms), member_list) =
            tokio::join!(self.query_status_read_and_alarms(endpoint), list);
        // Save an exec if the result is known: a member that serves a linearizable read also serves
        // a serializable one, and an unreachable member serves neither.
        let serializable_read = match &linearizable_read {
            Probe::Answered { .. } => linearizable_read.clone(),
            Probe::Failed { error } if matches!(error.kind, Refused | NoRoute) => {
                linearizable_read.clone()
            }
            _ => {
                // `s` means serializable. The key "health" need not exist.
                let command: &[&str] = &[
                    "get",
                    "--consistency=s",
                    "--limit=1",
                    "--keys-only",
                    "health",
                ];
                self.query(endpoint, command, json::parse_read).await
            }
        };
        EtcdctlAnswers {
            status,
            linearizable_read,
            serializable_read,
            member_list,
            alarms,
        }
    }

    async fn query_status_read_and_alarms(
        &self,
        endpoint: &Endpoint,
    ) -> (Probe<Status>, Probe<ReadProbe>, Probe<Vec<Alarm>>) {
        let url = endpoint.to_string();
        let began = Instant::now();
        // For a healthy member, the batch gives all three results: `endpoint health` is a linearizable read,
        // and the status lists the alarms.
        if let Some(status) = self.batched_status(&url).await
            && let Some(alarms) = alarms_from_status(&status)
        {
            let header = status.header;
            let (read, took) = (ReadProbe { header }, began.elapsed());
            return (
                Probe::answered(status, took),
                Probe::answered(read, took),
                Probe::answered(alarms, took),
            );
        }
        let parse_status = |text: &str| json::parse_status(text, &url);
        tokio::join!(
            self.query(endpoint, &["endpoint", "status"], parse_status),
            self.query(
                endpoint,
                &["get", "--limit=1", "--keys-only", "health"],
                json::parse_read
            ),
            self.query(endpoint, &["alarm", "list"], json::parse_alarms),
        )
    }

    /// Returns the batched status if the member also passed `endpoint health`, a linearizable read.
    /// Later calls for the same endpoint return `None`, because the batch is stale by then.
    async fn batched_status(&self, url: &str) -> Option<Status> {
        let endpoints = self.batch_endpoints();
        let already_probed = &self.batch.already_probed;
        let is_first_probe = already_probed.lock().ok()?.insert(url.to_owned());
        if !is_first_probe || !endpoints.iter().any(|endpoint| endpoint == url) {
            return None;
        }
        let query = || {
            join(
                self.run_batch(&endpoints, &["endpoint", "status"]),
                self.run_batch(&endpoints, &["endpoint", "health"]),
            )
        };
        let (statuses, health) = self.batch.status_and_health.get_or_init(query).await;
        if !json::is_healthy(health, url) || !json::has_entry(statuses, url) {
            return None;
        }
        json::parse_status(statuses, url).ok()
    }

    /// Returns the batched hash of endpoint `url`. `None` if the batch has none at `revision`.
    async fn batched_hash(&self, url: &str, revision: i64) -> Option<HashKv> {
        let (_, health) = self.batch.status_and_health.get()?;
        // The batch covers only the members that passed `endpoint health`.
        let mut endpoints = self.batch_endpoints();
        endpoints.retain(|endpoint| json::is_healthy(health, endpoint));
        if !endpoints.iter().any(|endpoint| endpoint == url) {
            return None;
        }
        let rev = format!("--rev={revision}");
        let query = || async {
            let command = ["endpoint", "hashkv", rev.as_str()];
            (revision, self.run_batch(&endpoints, &command).await)
        };
        let (batch_revision, hashes) = self.batch.hashes.get_or_init(query).await;
        if *batch_revision != revision || !json::has_entry(hashes, url) {
            return None;
        }
        json::parse_hash_kv(hashes, url, revision).ok()
    }

    fn batch_endpoints(&self) -> Vec<String> {
        let endpoints = self.pods.iter().filter_map(first_endpoint);
        endpoints.map(|endpoint| endpoint.to_string()).collect()
    }

    /// Runs a command for several endpoints. The output is empty if it could not be run.
    async fn run_batch(&self, endpoints: &[String], command: &[&str]) -> String {
        // etcdctl rejects `--endpoints` in a pod that sets the equivalent variable.
        let mut pods = self.pods.iter();
        let Some(pod) = pods.find(|pod| !pod.environment.contains_key("ETCDCTL_ENDPOINTS")) else {
            return String::new();
        };
        let etcdctl = Etcdctl::in_pod(pod, BATCH_TIMEOUT, BATCH_TIMEOUT);
        let command_line = etcdctl.command_line(&endpoints.join(","), command);
        match tokio::time::timeout(BATCH_EXEC_TIMEOUT, self.run(pod, &command_line)).await {
            Ok(Ok(output)) => String::from_utf8_lossy_owned(output.stdout),
            _ => String::new(),
        }
    }

    pub async fn hash(&self, endpoint: &Endpoint, revision: i64) -> Probe<HashKv> {
        let url = endpoint.to_string();
        let began = Instant::now();
        if let Some(hash) = self.batched_hash(&url, revision).await {
            return Probe::answered(hash, began.elapsed());
        }
        let rev = format!("--rev={revision}");
        self.query(endpoint, &["endpoint", "hashkv", &rev], |text| {
            json::parse_hash_kv(text, &url, revision)
        })
        .await
    }

    /// Runs one etcdctl command for `endpoint` alone, without the batch, and parses its output.
    async fn query<T>(
        &self,
        endpoint: &Endpoint,
        command: &[&str],
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Probe<T> {
        let url = endpoint.to_string();
        let Some(pod) = self.pod_for(endpoint) else {
            return Probe::failed(
                ProbeErrorKind::Other,
                format!("cannot query {url} with etcdctl, because no etcd pod is running"),
            );
        };
        let is_own_pod = pod.hosts().contains(&endpoint.host);
        if let Some(other) = conflicting_endpoints(&pod.environment, endpoint, is_own_pod) {
            return Probe::failed(
                ProbeErrorKind::Other,
                format!(
                    "the etcdctl in pod {}/{} is configured for {other} (ETCDCTL_ENDPOINTS), so it cannot query only {url}",
                    pod.namespace, pod.name
                ),
            );
        }
        let began = Instant::now();
        // Wait less for a member whose own pod is not running. It is unlikely to respond, and
        // etcdctl retries until its deadline even if nothing listens.
        let command_timeout = if is_own_pod {
            self.command_timeout
        } else {
            self.command_timeout.min(self.dial_timeout)
        };
        let etcdctl = Etcdctl::in_pod(pod, self.dial_timeout, command_timeout);
        match self.run(pod, &etcdctl.command_line(&url, command)).await {
            // The node may be off, so the state of its member is unknown.
            Err(error) if is_kubelet_unreachable(&error) => {
                Probe::failed(ProbeErrorKind::NoRoute, error.to_string())
            }
            Err(error) => Probe::failed(ProbeErrorKind::Other, error.to_string()),
            Ok(output) if output.success() => {
                match parse(&String::from_utf8_lossy(&output.stdout)) {
                    Ok(value) => Probe::answered(value, began.elapsed()),
                    Err(why) => Probe::failed(ProbeErrorKind::Other, why),
                }
            }
            Ok(output) => Probe::Failed {
                error: failure(&url, &output),
            },
        }
    }

    async fn run(&self, pod: &EtcdPod, command_line: &[String]) -> Result<ExecOutput, KubeError> {
        let container = pod.container_ref();
        let command_line: Vec<&str> = command_line.iter().map(String::as_str).collect();
        let time_limit = self.dial_timeout + self.command_timeout + EXEC_OVERHEAD;
        exec(&self.target, &container, &command_line, time_limit).await
    }

    /// Returns the pod at the endpoint's address, or else any running pod.
    fn pod_for(&self, endpoint: &Endpoint) -> Option<&EtcdPod> {
        self.pod_at(endpoint).or_else(|| self.pods.first())
    }

    fn pod_at(&self, endpoint: &Endpoint) -> Option<&EtcdPod> {
        self.pods
            .iter()
            .find(|pod| pod.hosts().contains(&endpoint.host))
    }
}

fn first_endpoint(pod: &EtcdPod) -> Option<Endpoint> {
    pod.endpoints(/* fallback_port */ 2379).into_iter().next()
}

fn is_kubelet_unreachable(error: &KubeError) -> bool {
    matches!(error, KubeError::TimedOut { .. })
        || matches!(error, KubeError::Answered { message, .. }
            if message.contains("error dialing backend"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_of_rke2_has_an_endpoint_for_batched_probes() {
        let mut process = diagnosis::testing::process(1);
        process.config.flags = [("config-file".to_owned(), "/db/etcd/config".to_owned())].into();
        let pod = EtcdPod {
            arguments: Vec::new(),
            process,
            namespace: "kube-system".to_owned(),
            name: "etcd-n1".to_owned(),
            container: "etcd".to_owned(),
            node: None,
            host_address: Some("10.1.0.11".to_owned()),
            pod_address: None,
            environment: [].into(),
            launcher: kubernetes::model::Launcher::Etcd("etcd".to_owned()),
            mounts: Vec::new(),
            annotated_client_urls: Vec::new(),
        };
        assert_eq!(first_endpoint(&pod).unwrap().authority(), "10.1.0.11:2379");
    }
}
