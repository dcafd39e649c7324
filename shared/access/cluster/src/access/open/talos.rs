// SPDX-License-Identifier: Apache-2.0

//! `--via talos`. It uses our client with an administrator's role and an open port, and otherwise only talosctl.
//! It never asks Kubernetes, whose kubeconfig may be another cluster's.

use std::io::ErrorKind;
use std::sync::Arc;

use base::error::ShownError;
use etcd_files::Comparison;
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use machine::NodeFiles as _;
use model::{Distribution, TalosAccess};
use tokio::net::TcpStream;
use tokio::sync::mpsc;

use super::opener::{LOGIN_TIMEOUT_FACTOR, Opener};
use super::{Access, Relay};
use crate::access::nodes::{DiscoveredNode, Installation, SourceResult};
use crate::access::settings::{Origin, kubernetes_ca, override_tls};
use crate::access::source::talos::{
    ControlPlane, PendingProcess, TalosCluster, TalosRelay, read_processes, worker_error,
};

impl Opener {
    pub(super) async fn open_talos(self) -> Result<Access, ShownError> {
        let settings = Arc::clone(&self.settings);
        let find = || TalosCluster::find(&settings);
        let mut cluster = settings.talos.get_or_try_init(find).await?.clone();
        let config = cluster.talosctl.config.clone();
        let is_worker = |endpoint: &String| cluster.workers.contains(endpoint);
        if config.endpoints.iter().any(is_worker) {
            return Err(worker_error(&config));
        }
        if settings.is_repair {
            cluster.patience = cluster
                .patience
                .max(settings.dial_timeout * LOGIN_TIMEOUT_FACTOR);
        }
        if settings.is_for_change || settings.is_repair || settings.may_copy_files {
            cluster.nodes.iter().for_each(|it| it.node.allow_copies());
        }
        settings
            .nodes
            .set(cluster.nodes.iter().map(discovered).collect());
        let processes = read_processes(&cluster, cluster.patience);
        let receiver = forward(&cluster, &processes);
        let relay =
            || TalosRelay::new(cluster.clone(), processes.clone(), settings.command_timeout);
        let (tls, limit) = match cluster.tls.clone() {
            Err(reason) if self.given_tls.cert.is_none() => (None, Some(reason)),
            tls => match reaches_etcd(&cluster, relay, settings.dial_timeout).await {
                true => (tls.ok(), None),
                false => (
                    None,
                    Some("port 2379 is not reachable from this machine".to_owned()),
                ),
            },
        };
        let tls = override_tls(tls.unwrap_or_default(), &self.given_tls);
        let seeds = cluster.nodes.iter().map(ControlPlane::endpoint).collect();
        let source = format!(
            "context {:?} in {:?}, as {}",
            config.context, config.path, config.role
        );
        let context = self.context.clone();
        let mut access = self.build_access(source, seeds, tls, /* cached */ None);
        access.processes = receiver;
        access.report.distribution = Some(Distribution::Talos);
        if let Some(reason) = &limit {
            access.relay = Some(Relay::Talosctl(relay()));
            access.expected.earlier = None;
            access.report.notes.push(format!(
                "the members' data, revisions, latency and certificates were not checked, because {reason}"
            ));
        }
        access.report.talos = Some(TalosAccess {
            flags: config.flags(),
            role: config.role,
            is_omni: config.is_omni,
            limit,
        });
        if settings.talos_origin != Origin::ContextFile {
            let mut flags = vec![base::shell::join([
                "--talosconfig",
                &config.path.to_string_lossy(),
            ])];
            if let Some(context) = context.filter(|_| settings.has_kube_flags) {
                let name = &context.name;
                let pair = format!(
                    "the kubeconfig context {name:?} and the talosconfig {:?}",
                    config.path
                );
                let hint =
                    "name that cluster's file with `--talosconfig FILE`, or omit the kubectl flags";
                match kubernetes_ca::compare(&access, &context).await {
                    Comparison::Agrees => flags.clone_from(&settings.flags),
                    Comparison::Differs(place) => {
                        return Err(ShownError::usage(format!("{pair} are for different clusters"))
                            .caused_by(format!("{place} has another Kubernetes CA"))
                            .with_hint(hint));
                    }
                    Comparison::NotCompared(why) if settings.is_for_change => {
                        return Err(ShownError::usage(format!("{pair} may be for different clusters"))
                            .caused_by(why)
                            .with_hint(hint));
                    }
                    Comparison::NotCompared(_) => access.report.notes.push(format!(
                        "this is the cluster of the talosconfig, which was not compared with the kubeconfig context {name:?}"
                    )),
                }
            } else {
                flags.extend(
                    settings
                        .flags
                        .iter()
                        .filter(|it| !is_talos_flag(it))
                        .cloned(),
                );
            }
            access.report.flags = flags;
        }
        Ok(access)
    }
}

fn is_talos_flag(flag: &str) -> bool {
    flag == "--via talos" || flag.starts_with("--talosconfig ")
}

fn discovered(found: &ControlPlane) -> DiscoveredNode {
    DiscoveredNode {
        machine: Ok(found.node.clone()),
        installation: Some(Installation {
            distribution: Some(Distribution::Talos),
            ..Installation::default()
        }),
        names: found.names(),
        is_from_member_list: false,
    }
}

fn forward(cluster: &TalosCluster, processes: &[PendingProcess]) -> super::opener::ProcessReceiver {
    let (sender, receiver) = mpsc::unbounded_channel();
    for (found, process) in cluster.nodes.iter().zip(processes) {
        let (sender, process, node) = (sender.clone(), process.clone(), Arc::clone(&found.node));
        tokio::spawn(async move {
            let _ = sender.send(match process.await {
                Ok(process) => SourceResult::Found(process),
                Err(error) => SourceResult::Missing {
                    source_url: node.name().to_owned(),
                    error: ShownError::unknown(error.to_string()),
                },
            });
        });
    }
    receiver
}

/// A refused connection means that the member is down, unless it answers through Talos.
async fn reaches_etcd(
    cluster: &TalosCluster,
    relay: impl Fn() -> TalosRelay,
    limit: std::time::Duration,
) -> bool {
    let endpoints = Vec::from_iter(cluster.nodes.iter().map(ControlPlane::endpoint));
    let dial = |it: &etcd_api::Endpoint| {
        tokio::time::timeout(limit, TcpStream::connect((it.host.clone(), it.port)))
    };
    let (mut dials, mut is_refused) = (
        FuturesUnordered::from_iter(endpoints.iter().map(dial)),
        false,
    );
    while let Some(result) = dials.next().await {
        match result {
            Ok(Ok(_)) => return true,
            Ok(Err(error)) => is_refused |= error.kind() == ErrorKind::ConnectionRefused,
            Err(_) => {}
        }
    }
    let relay = relay();
    let probes = || join_all(endpoints.iter().map(|it| relay.probe(it)));
    is_refused && probes().await.iter().all(|it| it.status.value().is_none())
}
