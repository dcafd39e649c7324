// SPDX-License-Identifier: Apache-2.0

//! The two access methods that work on the nodes themselves: `--via local` and `--ssh`. Both find a node's
//! *installation* (etcd's setup in its files) and take a *survey* (its processes and endpoints).
//! *Seeds* are the endpoints to probe first.

use std::sync::Arc;

use base::error::ShownError;
use machine::Machine;
use model::{Distribution, ProcessObservation, Via};
use net::TlsMaterial;
use tokio::sync::mpsc;

use super::access::Access;
use super::kube_api::KnownNodes;
use super::kube_task::receiver_with;
use super::opener::{LOGIN_TIMEOUT_FACTOR, Opener};
use crate::access::nodes::{DiscoveredNode, Installation, SourceResult, advertised_names};
use crate::access::settings::named::{NamedNode, uses_endpoints};
use crate::access::settings::{Origin, Settings, endpoints};
use crate::access::source::machine::{InstallationSearch, find_installation, survey};
use crate::access::source::ssh::{NodeVisit, SshDiscovery, client_tls, rule_out_wrong_ca_keys};

pub(super) struct LocalEtcd {
    machine: Arc<dyn Machine>,
    installation: Installation,
    pub tls: Result<TlsMaterial, ShownError>,
}

impl LocalEtcd {
    pub async fn find(
        settings: &Settings,
        search: InstallationSearch,
        given_tls: &TlsMaterial,
    ) -> Option<Self> {
        let machine = machine::local(&settings.helper)?;
        let installation = find_installation(machine.as_ref(), search).await?;
        let read_tls = installation.read_client_tls(machine.as_ref(), given_tls);
        let tls = read_tls.await;
        Some(Self {
            tls,
            machine,
            installation,
        })
    }
}

impl Opener {
    pub(super) async fn open_local(
        mut self,
        local: Option<LocalEtcd>,
    ) -> Result<Access, ShownError> {
        let Some(local) = local else {
            let error = match cfg!(target_os = "linux") {
                true => {
                    ShownError::unknown("no etcd files or processes were found on this machine")
                }
                false => ShownError::usage("`--via local` only works on a Linux node"),
            };
            return Err(error.with_hint(
                "run the command on an etcd node, or use `--ssh USER@HOST` or `--endpoints`",
            ));
        };
        let (machine, installation) = (local.machine, local.installation);
        let (tls, kubernetes) = (local.tls?, self.kubernetes_in_background());
        let limit = self.settings.command_timeout;
        let options = self.discovery_options(/* seeds */ &[]);
        let node_survey = survey(&machine, Some(&installation), &tls, options, limit).await;
        node_survey.tls?;
        // If the user named Docker engines, their containers are reported instead of local processes. Nothing
        // receives from `config_sender`, because the endpoints and certificates are already known.
        let (config_sender, _) = mpsc::unbounded_channel();
        let seeds = node_survey.endpoints;
        let engine_processes = self.query_engines(&config_sender, /* nodes */ &[], &seeds)?;
        let surveyed = node_survey.processes.into_iter().map(SourceResult::Found);
        let local_processes = surveyed.chain(node_survey.engine_failure);
        let distribution = installation.distribution;
        let etcd_kind = distribution.map_or("the etcd process", Distribution::name);
        let source = format!("{etcd_kind} on this machine ({})", installation.file);
        self.settings.nodes.set(vec![DiscoveredNode {
            machine: Ok(machine),
            names: advertised_names(&installation.config),
            installation: Some(installation),
            is_from_member_list: false,
        }]);
        let mut access = self.build_access(source, seeds, tls, /* cached */ None);
        access.processes = engine_processes.unwrap_or_else(|| receiver_with(local_processes));
        access.kubernetes = kubernetes;
        access.manifest_folders.extend(node_survey.manifest_folder);
        access.report.distribution = distribution;
        Ok(access)
    }

    /// Logs in to the nodes, and tunnels the connections to etcd through them.
    pub(super) async fn open_ssh(mut self) -> Result<Access, ShownError> {
        let settings = Arc::clone(&self.settings);
        let given_tls = self.given_tls.clone();
        let discovery = SshDiscovery {
            settings: &settings,
            reads: machine::ReadPlan::default(),
            tls: &given_tls,
            options: self.discovery_options(/* seeds */ &[]),
            connect_timeout: settings.dial_timeout * LOGIN_TIMEOUT_FACTOR,
        };
        // A slow API server does not delay the logins: they start from the cached nodes, and are
        // repeated below only if the list of nodes turns out to differ.
        let early_visits = self.visit_cached_nodes(&discovery).await;
        let known = match self.known_nodes(settings.has_ssh_pattern()).await {
            // An explicit host can be reached without the list of nodes.
            Err(error) if settings.ssh.iter().any(|ssh| !ssh.is_pattern()) => {
                self.notes.push(error.message().to_owned());
                KnownNodes::default()
            }
            // Without Kubernetes, a pattern stands for the hosts of the user's endpoints.
            Err(_) if uses_endpoints(&settings, Via::Ssh) => {
                let hosts = std::collections::BTreeSet::from_iter(
                    endpoints::seeds(&settings)?.into_iter().map(|it| it.host),
                );
                KnownNodes {
                    nodes: hosts.into_iter().map(|host| (host.clone(), host)).collect(),
                    ..KnownNodes::default()
                }
            }
            known => known?,
        };
        let mut visits = match early_visits.and_then(|early| early.into_visits_for(&known.nodes)) {
            Some(visits) => visits,
            None => discovery.run(&known.nodes).await?,
        };
        rule_out_wrong_ca_keys(&mut visits).await;
        self.combine_visits(visits, known)
    }

    /// Builds the `Access` from `visits`, one for each ssh login.
    fn combine_visits(
        mut self,
        visits: Vec<NodeVisit>,
        known: KnownNodes,
    ) -> Result<Access, ShownError> {
        let settings = Arc::clone(&self.settings);
        let tls = client_tls(&visits, &self.given_tls)?;
        let failed_logins = failed_logins(&visits, &settings);
        let reached = visits.iter().filter(|visit| visit.survey.is_some());
        let reached_nodes = reached.flat_map(|visit| visit.node.names.clone()).collect();
        let (mut seeds, mut manifest_folders, mut process_results) =
            (Vec::new(), Vec::new(), Vec::new());
        let (mut reached_hosts, mut distribution) = (Vec::new(), None);
        for visit in visits {
            let source_url = visit.destination.to_string();
            if visit.is_named {
                let (address, names) = (source_url.clone(), visit.node.names.clone());
                self.named.nodes.push(NamedNode { address, names });
            }
            if let Err(error) = visit.node.machine {
                process_results.push(SourceResult::Missing { source_url, error });
            } else if let Some(node_survey) = visit.survey {
                if node_survey.endpoints.is_empty() && node_survey.engine_failure.is_none() {
                    let error = ShownError::unknown(format!("no etcd was found on {source_url}"))
                        .with_hint("name a node that runs etcd, usually a control-plane node")
                        .with_hint(diagnosis::procedures::static_pod::moved_manifest_hint());
                    process_results.push(SourceResult::Missing { source_url, error });
                }
                reached_hosts.push(visit.destination.host);
                distribution = distribution.or_else(|| visit.node.installation?.distribution);
                seeds.extend(node_survey.endpoints);
                manifest_folders.extend(node_survey.manifest_folder);
                process_results.extend(node_survey.processes.into_iter().map(SourceResult::Found));
                process_results.extend(node_survey.engine_failure);
            }
        }
        // `--endpoints` replaces the discovered endpoints. A settings file only prepends its own.
        if uses_endpoints(&settings, Via::Ssh) && !reached_hosts.is_empty() {
            self.named.endpoints = endpoints::seeds(&settings)?;
            if settings.endpoints_origin == Origin::Flag {
                seeds.clear();
            }
            seeds.splice(..0, self.named.endpoints.iter().cloned());
        }
        if seeds.is_empty() {
            return Err(no_node_error(process_results));
        }
        let etcd_kind = distribution.map_or("etcd", Distribution::name);
        let source = format!("{etcd_kind} on {}", reached_hosts.join(", "));
        let mut access = self.build_access(source, seeds, tls, known.cached);
        access.processes = receiver_with(process_results);
        access.kubernetes = known.kubernetes;
        access.report.failed_logins = failed_logins;
        access.report.reached_nodes = reached_nodes;
        access.manifest_folders = manifest_folders;
        access.report.distribution = distribution;
        Ok(access)
    }
}

fn failed_logins(visits: &[NodeVisit], settings: &Settings) -> Vec<model::FailedLogin> {
    let reached = visits
        .iter()
        .find(|it| it.survey.is_some() && settings.ssh_jump.is_none());
    let failure = |visit: &NodeVisit| {
        let error = visit.node.machine.as_ref().err()?;
        Some(model::FailedLogin {
            destination: visit.destination.to_string(),
            names: visit.node.names.clone(),
            message: error.message().to_owned(),
            // A rejected key or user is a usage error, which another route does not cure.
            jump_host: reached
                .filter(|_| error.kind() == base::error::Kind::Unknown)
                .map(|it| it.destination.authority()),
        })
    };
    visits.iter().filter_map(failure).collect()
}

/// Returns the first node's error with its hint, followed by the other nodes' messages.
fn no_node_error(process_results: Vec<SourceResult<ProcessObservation>>) -> ShownError {
    let errors = process_results
        .into_iter()
        .filter_map(|result| match result {
            SourceResult::Missing { error, .. } => Some(error),
            SourceResult::Found(_) => None,
        });
    errors
        .reduce(|first, other| first.with_hint(format!("also, {}", other.message())))
        .unwrap_or_else(|| {
            ShownError::usage("cannot find an etcd node to log in to")
                .with_hint("specify one with `--ssh USER@HOST`")
        })
}
