// SPDX-License-Identifier: Apache-2.0

//! Finds the members and their nodes through the Kubernetes API. If the API is down, uses the
//! `Topology` (members and addresses) that an earlier command cached.

use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use base::human::human_time;
use kubernetes::stateful_set::explain_missing_pods;
use kubernetes::{ApiDiscovery, KubeError};
use net::TlsMaterial;

use super::kube_task::{ApiResponse, KubeReceiver, receiver_with, result_from_error};
use super::machines::LocalEtcd;
use super::opener::Opener;
use super::{Access, Topology};
use crate::access::api::{self, ApiAccess};
use crate::access::nodes::SourceResult;
use crate::access::settings::{Login, override_tls};

/// Multiplies the timeout when only the API server can lead to a client certificate.
const SLOW_API_FACTOR: u32 = 4;

enum NodeSource {
    Api(Box<ApiResponse>),
    /// The topology of an earlier run, and the Kubernetes query, which may still complete.
    Cached(Topology, Option<KubeReceiver>),
}

/// The nodes that a pattern such as `{address}` in `--ssh` or `--docker-host` stands for.
#[derive(Default)]
pub(super) struct KnownNodes {
    /// The name and address of each node.
    pub nodes: Vec<(String, String)>,
    /// Delivers the result of the Kubernetes query for the report.
    pub kubernetes: Option<KubeReceiver>,
    /// Set if `nodes` came from the cache instead of the API.
    pub cached: Option<Topology>,
}

impl Opener {
    /// Finds the members through the API, or else connects directly to the cached ones. `local`,
    /// the etcd on this machine, only supplies certificates.
    pub(super) async fn open_api(mut self, local: Option<LocalEtcd>) -> Result<Access, ShownError> {
        // Cached endpoints are useless without a client certificate. If only the pods can supply it, wait
        // longer for the API server, which may be slow because its etcd has just recovered.
        let has_certificate = local.is_some() || self.settings.cert.is_some();
        let timeout =
            self.settings.command_timeout * if has_certificate { 1 } else { SLOW_API_FACTOR };
        let nodes = self.list_nodes(timeout).await?;
        let tls = local.and_then(|local| local.tls.ok());
        let tls = tls.unwrap_or_else(|| self.given_tls.clone());
        let (topology, kube_receiver) = match nodes {
            NodeSource::Api(result) => return self.open_discovered(*result, tls).await,
            NodeSource::Cached(topology, kube_receiver) => (topology, kube_receiver),
        };
        let api_access = ApiAccess::direct(tls, &self.settings);
        self.notes.extend(api_access.notes);
        let source = "the member list cached by an earlier run".to_owned();
        self.via = api_access.via;
        Ok(Access {
            kubernetes: kube_receiver,
            ..self.build_access(source, topology.endpoints(), api_access.tls, Some(topology))
        })
    }

    /// Chooses a route to the members that the API listed, and starts reading their pods.
    async fn open_discovered(
        mut self,
        (kube, discovery): ApiResponse,
        mut tls: TlsMaterial,
    ) -> Result<Access, ShownError> {
        let endpoints = discovery.etcd.endpoints.clone();
        if endpoints.is_empty() {
            let selection = self.settings.kube.selection();
            if selection.is_hosted()
                && discovery.etcd.placement == kubernetes::model::Placement::Nowhere
                && let Some(error) = Box::pin(explain_missing_pods(&kube, &selection)).await
            {
                return Err(error);
            }
            let why = discovery.observation.notes.join("; ");
            return Err(ShownError::unknown(format!(
                "no etcd was found through the Kubernetes API at {}",
                discovery.observation.server
            ))
            .caused_by(why)
            .with_hint("list every etcd in the cluster with `kubectl etcd-health -A`, or specify the members with `--endpoints`"));
        }
        if let Some((password, source)) = discovery.credentials.root_password.clone().filter(|_| {
            self.settings.login.is_none() && self.settings.via != Some(model::Via::ApiExec)
        }) {
            self.notes
                .push(format!("logging in as root with the password in {source}"));
            Arc::make_mut(&mut self.settings).login = Some(Login {
                name: "root".to_owned(),
                password,
            });
        }
        if let Some((found, source)) = discovery
            .credentials
            .tls
            .clone()
            .filter(|_| tls.cert.is_none())
        {
            self.notes
                .push(format!("client certificate read from {source} into memory"));
            tls = override_tls(found, &tls);
        }
        let processes = api::pods::spawn(&kube, &discovery, &self.settings);
        let api_access = api::open(&self.settings, &kube, &discovery, tls).await?;
        self.notes.extend(api_access.notes);
        let source = format!(
            "{}, found through the Kubernetes API at {}",
            discovery.etcd.description, discovery.observation.server
        );
        let kubernetes = Some(receiver_with([SourceResult::Found(discovery.observation)]));
        self.via = api_access.via;
        Ok(Access {
            processes,
            kubernetes,
            streams: api_access.streams,
            relay: api_access.etcdctl.map(super::Relay::Etcdctl),
            manifest_folders: api_access.manifest_folders,
            ..self.build_access(source, endpoints, api_access.tls, /* cached */ None)
        })
    }

    /// Lists the nodes if a pattern such as `{address}` needs them. Otherwise returns no nodes, and
    /// leaves the Kubernetes query running for the report.
    pub(super) async fn known_nodes(
        &mut self,
        has_pattern: bool,
    ) -> Result<KnownNodes, ShownError> {
        if !has_pattern {
            return Ok(KnownNodes {
                kubernetes: self.kubernetes_in_background(),
                ..KnownNodes::default()
            });
        }
        Ok(match self.list_nodes(self.settings.dial_timeout).await? {
            NodeSource::Api(response) => {
                let (_, discovery) = *response;
                KnownNodes {
                    nodes: node_addresses(&discovery),
                    kubernetes: Some(receiver_with([SourceResult::Found(discovery.observation)])),
                    cached: None,
                }
            }
            NodeSource::Cached(topology, kubernetes) => KnownNodes {
                nodes: topology.node_addresses(),
                kubernetes,
                cached: Some(topology),
            },
        })
    }

    /// Lists the nodes through the API. If this context has a cached topology, it is used when the API
    /// fails or exceeds `timeout`.
    async fn list_nodes(&mut self, timeout: Duration) -> Result<NodeSource, ShownError> {
        // No endpoint or CA is known yet, so the context is the only cache key.
        let no_certificate_yet = TlsMaterial::default();
        let cached = self.cached_topology(&self.cache_keys(&[], &no_certificate_yet));
        let Some(mut task) = self.kube_task.take() else {
            return match cached {
                Some(topology) => Ok(NodeSource::Cached(topology, None)),
                None => Err(ShownError::usage(
                    "{address} and {node} need a kubeconfig to list the nodes",
                )
                .with_hint("add `--kubeconfig FILE`, or use the address of a node")),
            };
        };
        let Some(topology) = cached else {
            // There is no other source, so wait even for a slow server.
            let result = task.result().await.map_err(explain_api_failure)?;
            return Ok(NodeSource::Api(Box::new(result)));
        };
        // `max_wait` is unlimited unless too few members were found running for a quorum.
        let timeout = timeout.min(task.max_wait);
        // If the user gave `--request-timeout`, the client applies that limit instead.
        let result = match self.settings.kube.request_timeout {
            Some(_) => Some(task.result().await),
            None => task.result_within(timeout).await,
        };
        let (why, kube_receiver) = match result {
            Some(Ok(result)) => return Ok(NodeSource::Api(Box::new(result))),
            // A provider manages this control plane, so the cache is no way to reach its etcd.
            Some(Err(error @ KubeError::Managed { .. })) => return Err(error.into()),
            Some(Err(error)) => (
                error.to_string(),
                receiver_with([result_from_error(task.server, error, Vec::new())]),
            ),
            None => (
                format!(
                    "the API server at {} did not list the nodes within {} s",
                    task.server,
                    timeout.as_secs_f64()
                ),
                task.into_receiver(self.settings.command_timeout),
            ),
        };
        self.notes.push(format!(
            "{why}; using the members that an earlier run cached at {}",
            human_time(topology.saved_at)
        ));
        Ok(NodeSource::Cached(topology, Some(kube_receiver)))
    }

    /// Leaves the Kubernetes query running for the report, with the same timeout as a call to a member.
    pub(super) fn kubernetes_in_background(&mut self) -> Option<KubeReceiver> {
        let task = self.kube_task.take()?;
        Some(task.into_receiver(self.settings.command_timeout))
    }
}

fn node_addresses(discovery: &ApiDiscovery) -> Vec<(String, String)> {
    let nodes = discovery.observation.nodes.iter();
    nodes
        .filter_map(|node| Some((node.name.clone(), node.addresses.first()?.clone())))
        .collect()
}

/// Adds the likely cause, and how to reach etcd without the API server.
fn explain_api_failure(error: KubeError) -> ShownError {
    let is_down = (error.is_transient() && !error.is_rejection())
        || matches!(error, KubeError::TimedOut { .. });
    let why = if matches!(error, KubeError::NoEtcd { .. }) {
        "either this API server's etcd member is down or the cluster has lost quorum. "
    } else if error.to_string().contains("certificate expired") {
        "with `--ssh`, this check prints the commands that renew expired certificates. "
    } else if is_down {
        "an API server fails when its etcd member does. "
    } else {
        ""
    };
    ShownError::from(error).with_hint(format!(
        "{why}To reach etcd without it:\n\
         - add `--ssh USER@ADDRESS` for any one etcd node\n\
         - point the kubeconfig at another API server\n\
         - use `--endpoints` with etcd's certificates, or `--via local` on a control-plane node"
    ))
}
