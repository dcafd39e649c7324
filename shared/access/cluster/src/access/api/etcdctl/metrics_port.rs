// SPDX-License-Identifier: Apache-2.0

//! Reaches what a pod offers without a client certificate: plain HTTP metrics, and the start of a TLS handshake.

use std::time::Duration;

use etcd_api::{Endpoint, Stream};
use kubernetes::pods::port_forward;
use kubernetes::{EtcdPod, KubeError, KubeTarget};
use model::EtcdConfig;

/// The metrics listener of RKE2 and k3s, whose configuration file the Kubernetes API does not show.
pub const RANCHER_METRICS_URL: &str = "http://127.0.0.1:2381";

pub(super) struct PodTunnel {
    pub target: std::sync::Arc<KubeTarget>,
    pub namespace: String,
    pub pod: String,
}

#[async_trait::async_trait]
impl etcd_api::StreamFactory for PodTunnel {
    async fn open(&self, endpoint: &Endpoint) -> Result<Box<dyn Stream>, etcd_api::EtcdError> {
        match port_forward(&self.target, &self.namespace, &self.pod, endpoint.port).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => Err(etcd_api::EtcdError::NoRoute {
                endpoint: self.pod.clone(),
                why: error.to_string(),
            }),
        }
    }

    fn overhead(&self) -> Duration {
        crate::access::api::streams::PORT_FORWARD_OVERHEAD
    }
}

/// Returns a stream and the listener that it leads to, or the reason why there is none.
pub(super) async fn open(
    target: &KubeTarget,
    pod: &EtcdPod,
    limit: Duration,
) -> Result<(Box<dyn Stream>, Endpoint), String> {
    let listener = plain_http_listener(&pod.process.config)
        .ok_or("etcd serves its metrics only over TLS, and there is no client certificate")?;
    let forward = port_forward(target, &pod.namespace, &pod.name, listener.port);
    match tokio::time::timeout(limit, forward).await {
        Ok(Ok(stream)) => Ok((Box::new(stream), listener)),
        Ok(Err(KubeError::Answered { code: 403, .. })) => Err(
            "the metrics need the permission for pods/portforward; `kubectl etcd-health --rbac --via api-exec` prints the roles"
                .to_owned(),
        ),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("the port-forward for the metrics timed out".to_owned()),
    }
}

/// Returns the first listener that serves metrics without TLS, if there is one.
fn plain_http_listener(config: &EtcdConfig) -> Option<Endpoint> {
    let flags = [
        "listen-metrics-urls",
        "listen-client-http-urls",
        "listen-client-urls",
    ];
    // A pod that uses a configuration file is assumed to have the listener of RKE2 and k3s.
    let rancher_default = config
        .get("config-file")
        .map(|_| RANCHER_METRICS_URL.to_owned());
    let urls = flags
        .into_iter()
        .flat_map(|flag| config.urls(flag))
        .chain(rancher_default);
    urls.filter_map(|url| Endpoint::parse(&url, /* default_tls */ true).ok())
        .find(|listener| !listener.tls)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_listener_is_used() {
        for (flag, port) in [
            (
                "--listen-metrics-urls=https://10.0.0.1:9978,http://127.0.0.1:2391",
                Some(2391),
            ),
            ("--listen-client-urls=https://127.0.0.1:2379", None),
            (
                "--config-file=/var/lib/rancher/rke2/server/db/etcd/config",
                Some(2381),
            ),
        ] {
            let found = plain_http_listener(&EtcdConfig::from_command([flag], []));
            assert_eq!(found.map(|listener| listener.port), port, "{flag}");
        }
    }
}
