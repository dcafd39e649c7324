// SPDX-License-Identifier: Apache-2.0

//! Chooses how to reach the members that the Kubernetes API shows, and obtains a client certificate.

use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use base::log;
use etcd_api::StreamFactory;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use kubernetes::model::{EtcdDeployment, Placement};
use kubernetes::{ApiDiscovery, EtcdPod, KubeTarget};
use model::{Distribution, ManifestFolder, Via};
use net::TlsMaterial;

use super::certificates::{self, ReadError};
use super::etcdctl::PodEtcdctl;
use super::streams::PodStreams;
use super::{helper, reach};
use crate::access::Settings;
use crate::access::nodes::client_certificate;

const GENERAL_ADVICE: &str = "no client certificate for etcd was given or found. Use --ssh 'USER@{address}', \
    pass --cacert, --cert and --key, or run this command on a control-plane node with `--via local`. \
    If Docker runs etcd, --docker-host 'ssh://root@{address}' also works";
/// k3s embeds etcd, so the general advice does not apply to it.
const K3S_ADVICE: &str = "k3s keeps etcd and its certificates on its servers: run `sudo kubectl-etcd_health` \
    on one, or read them through the API with `--via api-helper`";

/// How to reach the members that were found through the Kubernetes API.
pub struct ApiAccess {
    pub via: Via,
    pub tls: TlsMaterial,
    /// The tunnel to use instead of direct TCP connections.
    pub streams: Option<Arc<dyn StreamFactory>>,
    /// Set if the members are queried with the etcdctl in their pods.
    pub etcdctl: Option<PodEtcdctl>,
    /// The static pod directories that could be read.
    pub manifest_folders: Vec<ManifestFolder>,
    pub notes: Vec<String>,
}

impl ApiAccess {
    /// Uses direct connections, with advice for the user if `tls` has no client certificate.
    pub fn direct(tls: TlsMaterial, settings: &Settings) -> Self {
        Self::new(tls).advise_if_no_certificate(settings, GENERAL_ADVICE)
    }

    /// Adds `advice` as a note if there is no client certificate. If a CA and a password are missing too,
    /// skips TLS verification: no secret is sent, and the server's error says more than "unknown CA".
    fn advise_if_no_certificate(mut self, settings: &Settings, advice: &str) -> Self {
        if self.tls.cert.is_none() {
            self.tls.insecure |= self.tls.ca.is_none() && settings.login.is_none();
            self.notes.push(advice.to_owned());
        }
        self
    }

    fn new(tls: TlsMaterial) -> Self {
        Self {
            via: Via::Api,
            tls,
            streams: None,
            etcdctl: None,
            manifest_folders: Vec::new(),
            notes: Vec::new(),
        }
    }
}

/// Chooses how to reach the members, and fails if the method in `--via` cannot be used.
///
/// With a certificate, given or read from a pod that has a shell, it connects directly or else by
/// port-forward. Without one, it runs etcdctl in the pods.
pub async fn open(
    settings: &Settings,
    target: &Arc<KubeTarget>,
    discovery: &ApiDiscovery,
    given_tls: TlsMaterial,
) -> Result<ApiAccess, ShownError> {
    let etcd = &discovery.etcd;
    if settings.via == Some(Via::ApiHelper) {
        // A helper pod supplies its node's certificates, and connects to members that have no etcd pod.
        let helper = helper::open(settings, target, discovery, &given_tls).await?;
        let streams = PodStreams::new(target, discovery, Some(helper.pod));
        let note = format!("using a temporary helper pod on node {}", helper.node);
        let access = ApiAccess {
            via: Via::ApiHelper,
            streams: Some(Arc::new(streams)),
            manifest_folders: helper.manifests.into_iter().collect(),
            notes: vec![note],
            ..ApiAccess::new(helper.tls)
        };
        return Ok(access.advise_if_no_certificate(settings, GENERAL_ADVICE));
    }
    let method_needs_pods = settings.via.is_some_and(|via| via != Via::Api);
    if method_needs_pods && etcd.pods.is_empty() {
        let via = settings.via.map(|via| via.to_string()).unwrap_or_default();
        return Err(ShownError::unknown(format!(
            "`--via {via}` needs etcd pods, and there are none"
        ))
        .caused_by(format!("etcd is {}", etcd.description))
        .with_hint(
            "pass `--endpoints` with `--cacert`, `--cert` and `--key`, or `--docker-host`",
        ));
    }
    let mut access = ApiAccess::new(given_tls);
    let etcdctl = PodEtcdctl::new(
        Arc::clone(target),
        &etcd.pods,
        settings.dial_timeout,
        settings.command_timeout,
    );
    if settings.via == Some(Via::ApiExec) {
        return with_etcdctl(settings, etcdctl, access);
    }
    let is_plain_http =
        etcd.endpoints.iter().all(|endpoint| !endpoint.tls) && !etcd.endpoints.is_empty();
    let mut needs_certificate = access.tls.cert.is_none() && !is_plain_http;
    let mut read_error = None;
    if needs_certificate && etcd.placement != Placement::External {
        // Start etcdctl now, so that its answers are ready if no certificate can be read. This is skipped
        // with an etcd password, which an exec would expose, and in a repair, which has a helper pod.
        if settings.via.is_none() && settings.login.is_none() && !settings.is_repair {
            etcdctl.start_probes();
        }
        let read = read_certificate(settings, target, &etcd.pods);
        match log::timed("read a client certificate".to_owned(), read).await {
            Ok((tls, pod)) => {
                etcdctl.cancel_probes();
                access.tls.ca = access.tls.ca.or(tls.ca);
                access.tls.cert = tls.cert;
                access.tls.key = tls.key;
                access.notes.push(format!(
                    "client certificate read from pod {}/{} into memory",
                    pod.namespace, pod.name
                ));
                needs_certificate = false;
            }
            Err(why) => read_error = Some(why),
        }
    }
    if needs_certificate {
        return without_certificate(settings, etcd, etcdctl, access, read_error);
    }
    let connects_directly = match settings.via {
        Some(Via::Api) => true,
        Some(Via::ApiPortforward) => false,
        _ if etcd.pods.is_empty() => true,
        // On this machine, a name such as `etcd-0.etcd` can lead to the pod of another namespace or cluster.
        _ if etcd.placement == Placement::Pods && !reach::resolves_to_pod(&etcd.pods).await => {
            false
        }
        _ => reach::is_reachable(&etcd.endpoints, &access.tls, settings.dial_timeout).await?,
    };
    if !connects_directly {
        if settings.via.is_none() {
            log::event("access method: api-portforward, because direct connections failed");
        }
        access.via = Via::ApiPortforward;
        let streams = PodStreams::new(target, discovery, /* helper */ None);
        access.streams = Some(Arc::new(streams));
    }
    Ok(access)
}

/// Falls back to the etcdctl in the pods, the only method that needs no client certificate on this machine.
/// If etcdctl cannot run or `--via` rules it out, a note or an error says how to supply a certificate.
fn without_certificate(
    settings: &Settings,
    etcd: &EtcdDeployment,
    etcdctl: PodEtcdctl,
    mut access: ApiAccess,
    read_error: Option<String>,
) -> Result<ApiAccess, ShownError> {
    if settings.via == Some(Via::Api) {
        return Ok(access.advise_if_no_certificate(settings, GENERAL_ADVICE));
    }
    if settings.via == Some(Via::ApiPortforward) {
        return Err(ShownError::unknown(
            "no client certificate for etcd was given, and none could be read from its pods",
        )
        .caused_by(read_error.unwrap_or_default())
        .with_hint("pass `--cacert`, `--cert` and `--key`, or use `--via api-exec`"));
    }
    access.notes.extend(read_error);
    if etcd.pods.iter().any(EtcdPod::is_running) && settings.login.is_none() {
        log::event("access method: api-exec, because there is no client certificate");
        return with_etcdctl(settings, etcdctl, access);
    }
    let advice = match etcd.distribution {
        Some(Distribution::K3s) => K3S_ADVICE,
        _ => GENERAL_ADVICE,
    };
    Ok(access.advise_if_no_certificate(settings, advice))
}

fn with_etcdctl(
    settings: &Settings,
    etcdctl: PodEtcdctl,
    mut access: ApiAccess,
) -> Result<ApiAccess, ShownError> {
    if settings.login.is_some() {
        // The command line of an exec appears in the API server's audit log.
        return Err(ShownError::usage(
            "an etcd user and its password cannot be used with etcdctl in a pod",
        )
        .with_hint("pass `--cacert`, `--cert` and `--key`, or use `--via api-portforward`"));
    }
    access.via = Via::ApiExec;
    access.etcdctl = Some(etcdctl);
    Ok(access)
}

/// Reads a client certificate from the pods, or returns the reason why none provides one. The first
/// pod is asked before the others, because an image without a shell makes asking them pointless.
async fn read_certificate<'a>(
    settings: &Settings,
    target: &KubeTarget,
    pods: &'a [EtcdPod],
) -> Result<(TlsMaterial, &'a EtcdPod), String> {
    let time_limit = settings.command_timeout + settings.dial_timeout;
    let first_answer = &tokio::sync::Notify::new();
    let mut reads: FuturesUnordered<_> = pods
        .iter()
        .filter(|pod| pod.is_running())
        .enumerate()
        .map(|(index, pod)| async move {
            if index > 0 {
                // Wait only briefly for the first pod, so that a slow one cannot block the others.
                let _ = tokio::time::timeout(Duration::from_secs(1), first_answer.notified()).await;
            }
            let answer = certificates::read(target, pod, time_limit).await;
            first_answer.notify_waiters();
            (answer, pod)
        })
        .collect();
    let (mut candidates, mut source_pods, mut first_error) = (Vec::new(), Vec::new(), None);
    // One node's files may be wrong, so read until a certificate is valid and two pods have its CA.
    while !client_certificate::is_confirmed(&candidates)
        && let Some((answer, pod)) = reads.next().await
    {
        let pod_label = format!("pod {}/{}", pod.namespace, pod.name);
        let why = match answer {
            Ok(tls) => {
                candidates.push(tls);
                source_pods.push(pod);
                continue;
            }
            Err(ReadError::NoShell) => {
                let why = format!(
                    "certificates were not checked, because the image of {pod_label} has no shell; --ssh can check them"
                );
                let first_running = pods.iter().find(|pod| pod.is_running());
                let is_first_pod = first_running.is_some_and(|first| first.name == pod.name);
                let has_same_image = |other: &EtcdPod| other.process.image == pod.process.image;
                if is_first_pod && pods.iter().all(has_same_image) {
                    return Err(why);
                }
                why
            }
            Err(ReadError::ExecFailed(why)) => {
                format!("cannot run a command in {pod_label}: {why}")
            }
            Err(ReadError::NoFiles) => {
                format!("{pod_label} has no client certificate in the usual locations")
            }
            Err(ReadError::Refused(error)) => error.to_string(),
        };
        first_error = first_error.or(Some(why));
    }
    client_certificate::best_index(&candidates)
        .map(|index| (candidates.swap_remove(index), source_pods[index]))
        .ok_or_else(|| first_error.unwrap_or_else(|| "no etcd pod is running".to_owned()))
}
