// SPDX-License-Identifier: Apache-2.0

//! Extracts etcd's configuration, state and addresses from a Pod.

use std::collections::BTreeMap;

use etcd_api::config::{certificate_paths, endpoints_from_config};
use etcd_api::{Endpoint, is_loopback_or_wildcard};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Container, ContainerStateTerminated, ContainerStatus, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use model::{EtcdConfig, PodFacts, ProcessKind, ProcessObservation, ProcessState, Termination};

use super::command_line;
use super::definition::{self, Mount};
use super::references::{References, Source};
use super::replica::{self, Launcher};
use crate::pods::ContainerRef;

/// The annotation that the kubelet puts on the mirror of a static pod.
const MIRROR_ANNOTATION: &str = "kubernetes.io/config.mirror";
const CLIENT_URLS_ANNOTATION: &str = "kubeadm.kubernetes.io/etcd.advertise-client-urls";
/// A URL without a scheme is assumed to use TLS.
const DEFAULT_TLS: bool = true;

#[derive(Clone, Debug, PartialEq)]
pub struct EtcdPod {
    /// etcd's configuration and the container's state, in the form that the diagnosis uses.
    pub process: ProcessObservation,
    pub namespace: String,
    pub name: String,
    /// The container that runs etcd.
    pub container: String,
    pub node: Option<String>,
    pub host_address: Option<String>,
    pub pod_address: Option<String>,
    /// The container's environment variables whose values the API shows.
    pub environment: BTreeMap<String, String>,
    /// The client URLs in kubeadm's annotation.
    pub annotated_client_urls: Vec<String>,
    pub launcher: Launcher,
    /// The words of etcd's command line, in which a variable remains if its value is unknown.
    pub arguments: Vec<String>,
    pub mounts: Vec<Mount>,
}

impl EtcdPod {
    pub fn container_ref(&self) -> ContainerRef<'_> {
        ContainerRef {
            namespace: &self.namespace,
            pod: &self.name,
            container: &self.container,
        }
    }

    /// Returns the candidate paths of a client's CA, certificate and key in the container, best first.
    pub fn certificate_paths(&self) -> Vec<[String; 3]> {
        certificate_paths(
            |name| self.environment.get(name).cloned(),
            &self.process.config,
        )
    }

    /// Returns the client endpoints from the flags, kubeadm's annotation or else the pod's address.
    pub fn endpoints(&self, fallback_port: u16) -> Vec<Endpoint> {
        let from_flags = endpoints_from_config(&self.process.config);
        if !from_flags.is_empty() {
            return from_flags;
        }
        let urls = self.annotated_client_urls.iter();
        let advertised = Vec::from_iter(urls.flat_map(|url| Endpoint::parse(url, DEFAULT_TLS)));
        if !advertised.is_empty() {
            return advertised;
        }
        let address = self.pod_address.as_ref().or(self.host_address.as_ref());
        Vec::from_iter(address.map(|host| Endpoint {
            tls: true,
            host: host.clone(),
            port: fallback_port,
        }))
    }

    /// Returns the hosts that the member advertises, and the addresses of its pod and node.
    pub fn hosts(&self) -> Vec<String> {
        let config = &self.process.config;
        let flags = [
            "advertise-client-urls",
            "listen-client-urls",
            "initial-advertise-peer-urls",
        ];
        let urls = flags
            .iter()
            .filter_map(|flag| config.get(flag))
            .flat_map(|urls| urls.split(','))
            .chain(self.annotated_client_urls.iter().map(String::as_str));
        let mut hosts: Vec<String> = urls
            .filter_map(|url| Endpoint::parse(url, DEFAULT_TLS).ok())
            .map(|endpoint| endpoint.host)
            .filter(|host| !is_loopback_or_wildcard(host))
            .collect();
        hosts.extend(self.host_address.clone());
        hosts.extend(self.pod_address.clone());
        hosts.sort_unstable();
        hosts.dedup();
        hosts
    }

    /// Whether the container is running, so that an exec can succeed.
    pub fn is_running(&self) -> bool {
        self.process.state == ProcessState::Running
    }
}

/// Finds a pod's etcd container by name or command, and describes it. `None` if there is none.
pub fn etcd_pod(pod: &Pod) -> Option<EtcdPod> {
    resolved_pod(pod, &References::default())
}

/// Like [`etcd_pod`], with the values of the ConfigMaps and Secrets that the pod names.
pub(crate) fn resolved_pod(pod: &Pod, references: &References) -> Option<EtcdPod> {
    etcd_pod_with_container(pod, etcd_container(pod)?, references)
}

pub(crate) fn etcd_container(pod: &Pod) -> Option<&Container> {
    let mut containers = pod.spec.as_ref()?.containers.iter();
    containers
        .clone()
        .find(|c| c.name == "etcd")
        .or_else(|| containers.find(|c| runs_etcd(c)))
}

fn limits(container: &Container) -> Vec<model::ConfiguredLimit> {
    let limit = |(resource, name)| {
        Some(model::ConfiguredLimit {
            resource,
            setting: format!(
                "resources.limits.{name}: {}",
                container
                    .resources
                    .as_ref()?
                    .limits
                    .as_ref()?
                    .get::<str>(name)?
                    .0
            ),
            source: "the pod's manifest".to_owned(),
        })
    };
    [
        (model::Resource::Cpu, "cpu"),
        (model::Resource::Memory, "memory"),
    ]
    .into_iter()
    .filter_map(limit)
    .collect()
}

/// Describes the etcd that runs in `container`. Returns `None` if the pod has no spec.
pub(crate) fn etcd_pod_with_container(
    pod: &Pod,
    container: &Container,
    references: &References,
) -> Option<EtcdPod> {
    let spec = pod.spec.as_ref()?;
    let mut environment = command_line::environment(pod, container, references);
    let mounts = definition::mounts(pod, container, &environment);
    if let Some(name) = spec
        .hostname
        .as_ref()
        .filter(|_| spec.host_network != Some(true))
    {
        environment
            .entry("HOSTNAME".to_owned())
            .or_insert_with(|| name.clone());
    }
    let words = command_line::etcd_arguments(container, &mut environment);
    let pairs: Vec<String> = environment
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    let mut config = EtcdConfig::from_command(
        words.iter().map(String::as_str),
        pairs.iter().map(String::as_str),
    );
    // Bitnami's variables for the password are not settings of etcd.
    config.flags.retain(|name, _| !name.contains("password"));
    let unresolved = config
        .flags
        .iter()
        .filter(|(_, value)| !command_line::is_resolved(value));
    let mut unknown_settings = Vec::from_iter(unresolved.map(|(name, _)| name.clone()));
    config
        .flags
        .retain(|name, _| !unknown_settings.contains(name));
    let sources = container
        .env_from
        .iter()
        .flatten()
        .filter_map(Source::of_variables);
    unknown_settings.extend(
        sources
            .filter(|it| !references.0.contains_key(it))
            .map(|it| format!("the variables in {it}")),
    );
    environment
        .retain(|name, value| command_line::is_resolved(value) && !name.contains("PASSWORD"));
    // Without this flag, etcd advertises the pod's address, and accepts any name for it in `--initial-cluster`.
    // That name then becomes the member's peer URL.
    const FLAG: &str = "initial-advertise-peer-urls";
    let entries = config.urls("initial-cluster");
    let prefix = format!("{}=", config.name());
    let own = Vec::from_iter(entries.iter().filter_map(|it| it.strip_prefix(&prefix)));
    if config.get(FLAG).is_none() && !own.is_empty() {
        config.defaults.insert(FLAG.to_owned(), own.join(","));
    }
    let launcher = Launcher::of(container, &config);
    let status = pod.status.as_ref();
    let etcd_status = status
        .and_then(|s| s.container_statuses.as_ref())
        .and_then(|list| list.iter().find(|s| s.name == container.name));
    let annotations = pod.metadata.annotations.as_ref();
    let name = pod.metadata.name.clone().unwrap_or_default();
    let namespace = pod.metadata.namespace.clone().unwrap_or_default();
    let termination = etcd_status.and_then(last_termination);
    let (state, state_text) = state_of(pod, etcd_status);
    let container_state = etcd_status.and_then(|s| s.state.as_ref());
    let waiting = container_state.and_then(|s| s.waiting.as_ref());
    let running = container_state.and_then(|s| s.running.as_ref());
    let node_description = spec.node_name.as_ref().map(|node| format!("node {node}"));
    let process = ProcessObservation {
        id: etcd_status.and_then(|s| s.container_id.clone()),
        seen_on: node_description.unwrap_or_default(),
        node: spec.node_name.clone(),
        image: container.image.clone(),
        state_text,
        exit_code: termination.map(|terminated| i64::from(terminated.exit_code)),
        oom_killed: termination
            .is_some_and(|terminated| terminated.reason.as_deref() == Some("OOMKilled")),
        restart_count: etcd_status.and_then(|s| u64::try_from(s.restart_count).ok()),
        started_at: running.and_then(|r| time(r.started_at.as_ref())),
        finished_at: termination.and_then(|terminated| time(terminated.finished_at.as_ref())),
        error: waiting.and_then(|w| w.message.clone()),
        restart_policy: spec.restart_policy.clone(),
        config,
        pod: Some(PodFacts {
            unknown_settings,
            ..pod_facts(pod, etcd_status)
        }),
        setup: model::ProcessSetup {
            limits: limits(container),
            ..Default::default()
        },
        ..ProcessObservation::new(ProcessKind::Pod, format!("{namespace}/{name}"), state)
    };
    let mut etcd = EtcdPod {
        process,
        launcher,
        arguments: words,
        mounts,
        container: container.name.clone(),
        node: spec.node_name.clone(),
        host_address: status.and_then(|s| s.host_ip.clone()),
        pod_address: status.and_then(|s| s.pod_ip.clone()),
        environment,
        annotated_client_urls: annotations
            .and_then(|a| a.get(CLIENT_URLS_ANNOTATION))
            .map_or_default(|urls| urls.split(',').map(|url| url.trim().to_owned()).collect()),
        namespace,
        name,
    };
    if replica::stateful_set_name(pod).is_some() {
        etcd.add_replica_facts(pod, etcd_status);
    }
    Some(etcd)
}

/// Extracts the pod's status. `events` stays empty, because they need a separate request.
fn pod_facts(pod: &Pod, etcd_status: Option<&ContainerStatus>) -> PodFacts {
    let (status, annotations) = (pod.status.as_ref(), pod.metadata.annotations.as_ref());
    let termination = etcd_status.and_then(last_termination);
    PodFacts {
        phase: status.and_then(|s| s.phase.clone()).unwrap_or_default(),
        reason: status.and_then(|s| s.reason.clone()),
        message: status.and_then(|s| s.message.clone()),
        ready: etcd_status.map(|s| s.ready),
        mirror: annotations.is_some_and(|a| a.contains_key(MIRROR_ANNOTATION)),
        deleting: pod.metadata.deletion_timestamp.is_some(),
        last_termination: termination.map(|terminated| Termination {
            exit_code: i64::from(terminated.exit_code),
            signal: terminated.signal.map(i64::from),
            reason: terminated.reason.clone(),
            message: terminated.message.clone(),
            started_at: time(terminated.started_at.as_ref()),
            finished_at: time(terminated.finished_at.as_ref()),
        }),
        ..PodFacts::default()
    }
}

fn runs_etcd(container: &Container) -> bool {
    let first = container.command.iter().flatten().next();
    first.is_some_and(|word| word.rsplit('/').next() == Some("etcd"))
}

/// Returns how the container's current run ended, or else its previous run.
fn last_termination(status: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    let ended_now = status.state.as_ref().and_then(|s| s.terminated.as_ref());
    ended_now.or_else(|| status.last_state.as_ref()?.terminated.as_ref())
}

/// Returns the state of the etcd container, and Kubernetes' word for it, such as CrashLoopBackOff.
fn state_of(pod: &Pod, etcd_status: Option<&ContainerStatus>) -> (ProcessState, String) {
    let status = pod.status.as_ref();
    let phase = status.and_then(|s| s.phase.clone()).unwrap_or_default();
    if phase == "Failed" {
        // The kubelet rejected or evicted the pod, so the container's status is irrelevant.
        let reason = status.and_then(|s| s.reason.clone());
        return (ProcessState::Exited, reason.unwrap_or(phase));
    }
    let Some(state) = etcd_status.and_then(|s| s.state.as_ref()) else {
        let text = if phase.is_empty() { "Unknown" } else { &phase };
        return (ProcessState::Unknown, text.to_owned());
    };
    if state.running.is_some() {
        return (ProcessState::Running, "Running".to_owned());
    }
    if let Some(waiting) = &state.waiting {
        let reason = waiting.reason.clone().unwrap_or_default();
        let kind = if reason == "CrashLoopBackOff" {
            ProcessState::Restarting
        } else {
            ProcessState::Created
        };
        return (kind, reason);
    }
    match &state.terminated {
        Some(ended) => {
            let reason = ended.reason.clone();
            let will_restart =
                pod.spec.as_ref().and_then(|s| s.restart_policy.as_deref()) == Some("Always");
            let kind = if will_restart {
                ProcessState::Restarting
            } else {
                ProcessState::Exited
            };
            (kind, reason.unwrap_or_else(|| "Terminated".to_owned()))
        }
        None => (ProcessState::Unknown, phase),
    }
}

fn time(time: Option<&Time>) -> Option<Timestamp> {
    super::timestamp(time?.0)
}
