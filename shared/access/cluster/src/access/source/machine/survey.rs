// SPDX-License-Identifier: Apache-2.0

//! Collects the etcd processes, endpoints, certificates and host facts of one machine.
//! An *installation* is etcd's setup as the machine's configuration files describe it.

use futures_util::FutureExt as _;
use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use etcd_api::Endpoint;
use etcd_api::config::{endpoints_or_loopback, in_target_cluster, may_share_cluster};
use machine::Machine;
use model::{HostFacts, ManifestFolder, ProcessKind, ProcessObservation, ProcessState};
use net::TlsMaterial;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::{host, kubelet, manifest_folder, open_database, process_state, storage};
use crate::access::nodes::{Installation, SourceResult};
use crate::access::source::docker;
use crate::access::source::docker::{DiscoveryOptions, EngineTarget};

pub struct Survey {
    /// The user's certificates plus the installation's or, without an installation, only a container's.
    pub tls: Result<TlsMaterial, ShownError>,
    pub endpoints: Vec<Endpoint>,
    pub processes: Vec<ProcessObservation>,
    /// Why the Docker engine showed no container. `None` if etcd was found outside Docker.
    pub engine_failure: Option<SourceResult<ProcessObservation>>,
    pub manifest_folder: Option<ManifestFolder>,
}

/// Finds the machine's etcd processes, and adds what the node shows about each: host facts, a
/// database that was deleted or renamed while open ("displaced"), storage and a run's lock.
pub async fn survey(
    machine: &Arc<dyn Machine>,
    installation: Option<&Installation>,
    given_tls: &TlsMaterial,
    options: DiscoveryOptions,
    call_timeout: Duration,
) -> Survey {
    let has_failing_member = options.has_failing_member.clone();
    let find_displaced = Box::pin(open_database::find_displaced(
        machine.as_ref(),
        installation,
    ));
    let (mut survey, host, displaced) = tokio::join!(
        find_processes(machine, installation, given_tls, options, call_timeout),
        async { host::read(machine.as_ref(), installation?).await },
        timeout(call_timeout, find_displaced),
    );
    if let Some((installation, host)) = installation.zip(host) {
        attach_host_facts(machine, installation, &host, &mut survey).await;
    }
    let displaced = displaced.unwrap_or_default();
    for process in &mut survey.processes {
        if let Some(database) = displaced.iter().find(|db| db.belongs_to(process)) {
            let host = process.host.get_or_insert_default();
            host.displaced_database = Some(database.path.clone());
            host.data_directory_missing = database.is_directory_missing;
        }
    }
    let reads = survey.processes.iter_mut().map(async |process| {
        let seen = process.clone();
        let definition = Box::pin(super::read_definition(machine, installation, &seen)).shared();
        let chain = Box::pin(super::start::follow(
            machine,
            installation,
            definition.clone(),
            &seen,
            call_timeout,
        ));
        let files = async {
            if storage::may_have_fault(process) {
                has_failing_member.send_replace(true);
                storage::attach_storage(machine, definition.clone(), process, call_timeout).await;
            }
        };
        let lock = timeout(
            call_timeout,
            storage::locking_run(machine, definition.clone(), &seen),
        );
        let (chain, (), lock) = tokio::join!(chain, files, lock);
        let is_not_retried = chain
            .breaks
            .iter()
            .any(|found| found.fault != model::StartFault::DataNotMounted);
        if is_not_retried
            && process.kind == ProcessKind::Pod
            && process.state == ProcessState::Restarting
        {
            (process.state, process.state_text) = (ProcessState::Exited, "Not running".to_owned());
        }
        process.setup.start_chain = chain;
        if let Ok(Some(run)) = lock {
            let host = process.host.get_or_insert_default();
            match base::stamp::of_recovery(&run) {
                Some(_) => host.recovery_run = Some(run),
                None => host.other_run = Some(run),
            }
        }
    });
    futures_util::future::join_all(reads).await;
    survey
}

/// Copies `host` to the installation's processes, and reads why a restarted pod last stopped.
async fn attach_host_facts(
    machine: &Arc<dyn Machine>,
    installation: &Installation,
    host: &HostFacts,
    survey: &mut Survey,
) {
    let is_same_cluster = |process: &&mut ProcessObservation| {
        // Any two servers with default addresses look alike.
        let is_lookalike =
            process.kind == ProcessKind::DockerContainer && process.config.has_only_local_peers();
        may_share_cluster(&installation.config, &process.config) && !is_lookalike
    };
    for process in survey.processes.iter_mut().filter(is_same_cluster) {
        let mut host = host.clone();
        if process.kind == ProcessKind::Pod && process.restart_count > Some(0) {
            host.kubelet = kubelet::read(machine.as_ref(), &process.name, &installation.file).await;
        }
        if let Some(kubelet) = &host.kubelet
            && let Some(termination) = &kubelet.last_termination
            && termination.reason.as_deref() == Some("OOMKilled")
        {
            (process.oom_killed, process.finished_at) = (true, termination.finished_at);
        }
        process.host = Some(host);
    }
}

/// Asks the machine's Docker engine, and reads files and processes if that shows no etcd.
async fn find_processes(
    machine: &Arc<dyn Machine>,
    installation: Option<&Installation>,
    given_tls: &TlsMaterial,
    mut options: DiscoveryOptions,
    call_timeout: Duration,
) -> Survey {
    let configured = installation.map_or_else(Vec::new, Installation::endpoints);
    options.ports = configured.iter().map(|endpoint| endpoint.port).collect();
    options.skips_private_containers = match installation {
        Some(it) if it.distribution.is_some() || it.unit.is_some() => true,
        Some(_) => super::running_servers(machine.as_ref())
            .await
            .unwrap_or_default()
            .iter()
            .any(|it| !it.is_in_container()),
        None => false,
    };
    // Read certificates from the containers only if there is no installation to supply them.
    options.read_certificates &= installation.is_none();
    let (engine, tls, manifest_folder) = tokio::join!(
        machine.docker_engine(),
        async {
            let read = installation?.read_client_tls(machine.as_ref(), given_tls);
            Some(read.await)
        },
        async {
            manifest_folder::load(machine.as_ref(), installation?.manifest_directory()?).await
        },
    );
    let engine_target = engine.map(|engine| EngineTarget {
        node: None,
        is_named: false,
        engine: engine.with_call_timeout(call_timeout),
    });
    let (config_sender, mut config_receiver) = mpsc::unbounded_channel();
    let (result_sender, mut results) = mpsc::unbounded_channel();
    let targets = Vec::from_iter(engine_target);
    docker::spawn(targets, &options, &config_sender, &result_sender);
    // The reads below end only when every sender is gone.
    drop((config_sender, result_sender));
    let (_, container_tls) =
        docker::collect_endpoints(&mut config_receiver, options.dial_timeout).await;
    let (mut processes, mut engine_failure) = (Vec::new(), None);
    while let Some(result) = results.recv().await {
        match result {
            SourceResult::Found(process) => processes.push(process),
            missing => engine_failure = Some(missing),
        }
    }
    if let Some(SourceResult::Missing { error, .. }) = &engine_failure
        && error.id() == Some(docker::SEVERAL_CLUSTERS)
    {
        return Survey {
            tls: Err(error.clone()),
            endpoints: Vec::new(),
            processes,
            engine_failure,
            manifest_folder,
        };
    }
    if processes.is_empty()
        && let Some(installation) = installation
    {
        processes = process_state::processes(machine.as_ref(), installation).await;
        // Docker can be installed on a node whose etcd does not use it.
        let mut kinds = processes.iter().map(|process| &process.kind);
        if kinds.any(|kind| *kind != ProcessKind::DockerContainer) {
            engine_failure.take_if(|it| !matches!(it, SourceResult::Missing { error, .. } if error.id() == Some(docker::OTHER_CLUSTER)));
        }
    }
    // Prefer the endpoints that the processes use to those in the installation's files. The client ports
    // help to identify the cluster to check.
    let configs: Vec<_> = processes.iter().map(|process| &process.config).collect();
    let is_target = in_target_cluster(&configs, &options.ports);
    let mut endpoints = Vec::new();
    for (config, is_target) in configs.into_iter().zip(is_target) {
        if is_target {
            endpoints.extend(endpoints_or_loopback(config));
        }
    }
    if endpoints.is_empty() {
        endpoints = configured;
    }
    Survey {
        tls: tls.unwrap_or_else(|| Ok(container_tls.unwrap_or_default())),
        endpoints,
        processes,
        engine_failure,
        manifest_folder,
    }
}
