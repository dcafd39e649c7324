// SPDX-License-Identifier: Apache-2.0

//! Finds the state and log of a machine's etcd when no container engine or API server reports them.
//!
//! The [`Installation`] says how etcd is set up on the machine, and `running` always holds its live
//! processes from `/proc`. A "service" is the installation's systemd unit. With RKE2, k3s and k0s,
//! that unit runs the distribution's own program, which in turn runs etcd.

use machine::systemd::journal_tail;
use std::time::Duration;

use etcd_api::config::may_share_cluster;
use futures_util::future::join_all;
use machine::Machine;
use machine::systemd::{GUARD_DROP_IN, RancherServer, Unit};
use model::{
    Distribution, EtcdConfig, LogTail, Probe, ProcessKind, ProcessObservation, ProcessState,
    STOPPED_MANIFEST,
};
use serde_json::{Value, json};

use super::logs::{PodLog, file_tail, pod_logs, pod_tail};
use super::logs::{crash_outside_pod, crash_signature};
use super::process::{RunningServer, running_servers};
use crate::access::nodes::Installation;
use crate::access::source::docker::container::{may_be_etcd, process_from_inspect};

pub(super) const DOCKER_CONTAINERS: &str = "/var/lib/docker/containers";

/// Observes the running or stopped processes of this installation, without those of other clusters.
/// Uses the first source that shows etcd: Docker's files, a static pod's logs, the process list
/// with the systemd unit, or the journal.
pub async fn processes(
    machine: &dyn Machine,
    installation: &Installation,
) -> Vec<ProcessObservation> {
    let is_same_cluster = |config: &EtcdConfig| may_share_cluster(&installation.config, config);
    let (running, container_ids, pod_logs, mut service) = tokio::join!(
        running_servers(machine),
        machine.list(DOCKER_CONTAINERS),
        pod_logs(machine),
        observe_service(machine, installation)
    );
    let mut running = running.unwrap_or_default();
    running.retain(|server| is_same_cluster(&server.config));
    // Servers with default settings all look alike, so one in a container is not the machine's own.
    let is_default_on_host = installation.config.has_only_local_peers()
        && installation.distribution.is_none()
        && (installation.unit.is_some() || running.iter().any(|it| !it.is_in_container()));
    running
        .retain(|server| !is_default_on_host || server.unit.is_some() || !server.is_in_container());

    let mut reads = Vec::new();
    for id in container_ids.as_deref().unwrap_or_default() {
        reads.push(observe_container(machine, id, &running));
    }
    let mut containers: Vec<_> = join_all(reads).await.into_iter().flatten().collect();
    containers.retain(|container| is_same_cluster(&container.config));
    if !containers.is_empty() && !is_default_on_host {
        return containers;
    }

    if installation.file == STOPPED_MANIFEST || !installation.moved_manifests.is_empty() {
        // The manifest was moved. Observe the pod all the same, so that its settings and files are checked
        // before a start.
        let name = pod_logs.last().map_or("etcd", |log| &log.pod);
        let tail = pod_tail(machine, &pod_logs).await;
        let mut pod = ProcessObservation {
            kind: ProcessKind::Pod,
            state: ProcessState::Exited,
            state_text: format!("Stopped; its manifest is {}", installation.file),
            ..new_process(machine, name, &installation.config, tail)
        };
        if let Some(server) = running.first() {
            set_live_state(&mut pod, server);
        }
        return vec![pod];
    }
    let is_static_pod = installation.manifest_directory().is_some()
        || installation.distribution == Some(Distribution::Rke2);
    let is_pod_down = is_static_pod && running.is_empty();
    // RKE2 opens a copy of the database before it starts a kubelet, so a panic can be in its journal alone.
    if is_pod_down
        && let Some(service) = &mut service
        && let Some(journal) = service.log.value()
        && let Some(crash) = crash_outside_pod(machine, journal, &pod_logs).await
    {
        service.log = log_probe(Some(crash));
        if service.state == ProcessState::Running {
            service.state = ProcessState::Restarting;
        }
        return vec![service.clone()];
    }
    // With RKE2 stopped there is no kubelet, so it is the service that has to be started.
    if is_pod_down
        && let Some(mut service) = service.take_if(|service| service.state == ProcessState::Exited)
    {
        if let Some(log) = pod_logs.last() {
            service.log = log_probe(file_tail(machine, &log.path).await);
        }
        return vec![service];
    }
    if is_static_pod && let Some(log) = pod_logs.last() {
        let tail = pod_tail(machine, &pod_logs).await;
        let pod = new_process(machine, &log.pod, &installation.config, tail);
        let mut pod = as_static_pod(pod, log, &running, service);
        // The starts of an earlier manifest are no crash loop of this one.
        if is_pod_down
            && installation.manifest_directory().is_some()
            && machine
                .metadata(&installation.file)
                .await
                .is_ok_and(|file| file.changed() > log.modified)
        {
            (pod.state, pod.restart_count) = (ProcessState::Created, None);
            pod.state_text = "Not started since its manifest changed".to_owned();
        }
        return vec![pod];
    }

    if !running.is_empty() {
        return observe_running(machine, &running, service).await;
    }
    // Only the service can be reported if etcd is down, about to restart, or embedded in k3s.
    if let Some(mut service) = service {
        let is_k0s = installation.distribution == Some(Distribution::K0s);
        // k0s runs etcd as a child process. None was found, so etcd is down although the unit runs.
        if is_k0s && service.state == ProcessState::Running {
            service.state = ProcessState::Restarting;
            service.state_text = "Not running; k0s restarts it".to_owned();
        }
        return vec![service];
    }
    // A static pod does not write to the journal.
    if is_static_pod {
        return vec![ProcessObservation {
            kind: ProcessKind::Pod,
            state: ProcessState::Created,
            state_text: "Not running, and no start has left a log".to_owned(),
            ..new_process(machine, "etcd", &installation.config, None)
        }];
    }
    Vec::from_iter(observe_from_journal(machine, installation).await)
}

/// Adds the state of a static pod to `process`. `log` is that of the pod's latest container.
fn as_static_pod(
    process: ProcessObservation,
    log: &PodLog,
    running: &[RunningServer],
    service: Option<ProcessObservation>,
) -> ProcessObservation {
    let mut pod = ProcessObservation {
        kind: ProcessKind::Pod,
        state: ProcessState::Restarting,
        state_text: "Not running; the kubelet restarts it".to_owned(),
        restart_count: Some(log.restarts),
        ..process
    };
    if let Some(server) = running.first() {
        set_live_state(&mut pod, server);
    }
    if let Some(service) = service {
        pod.state_text += &format!("; {} is {}", service.name, service.state_text);
        let is_retrying =
            service.restart_count > Some(0) && service.state_text.starts_with("activating");
        if !running.is_empty() && (service.state != ProcessState::Running || is_retrying) {
            let has_failed = service.state != ProcessState::Exited
                || service.exit_code.is_some_and(|it| (1..128).contains(&it));
            pod.setup.failing_unit = Some(model::FailingUnit {
                signature: service
                    .log
                    .value()
                    .filter(|_| has_failed)
                    .and_then(crash_signature)
                    .map(|it| it.id.clone()),
                name: service.name,
                state_text: service.state_text,
            });
        }
    }
    pod
}

/// Observes each running server. The first one that the service runs is reported as that service.
async fn observe_running(
    machine: &dyn Machine,
    running: &[RunningServer],
    mut service: Option<ProcessObservation>,
) -> Vec<ProcessObservation> {
    let mut observations = Vec::new();
    for server in running {
        let server_unit = service.take_if(|service| server.unit.as_ref() == Some(&service.name));
        let mut process = if let Some(mut process) = server_unit {
            if server.is_suspended {
                set_live_state(&mut process, server);
            }
            // Prefer the process's settings to the unit's, unless its `config-file` was unreadable.
            if server.config.get("config-file").is_none() {
                let configured = std::mem::replace(&mut process.config, server.config.clone());
                // This flag matters even if it was added after the start, because it makes a restart unsafe.
                if configured.is_true("force-new-cluster") {
                    process
                        .config
                        .flags
                        .insert("force-new-cluster".to_owned(), "true".to_owned());
                }
            }
            process
        } else {
            let name = server.unit.as_deref().unwrap_or("etcd");
            let log = journal_tail(machine, name).await;
            let mut process = new_process(machine, name, &server.config, log);
            set_live_state(&mut process, server);
            process
        };
        process.id = Some(server.pid.to_string());
        observations.push(process);
    }
    observations
}

/// Observes a unit through its journal alone, which is readable when systemd does not respond.
async fn observe_from_journal(
    machine: &dyn Machine,
    installation: &Installation,
) -> Option<ProcessObservation> {
    let default_unit = match installation.distribution {
        Some(Distribution::K3s) => "k3s",
        _ => "etcd",
    };
    let name = installation.unit.as_deref().unwrap_or(default_unit);
    let log = journal_tail(machine, name).await?;
    // `observe_service` found no unit. If systemd responds, trust that and ignore the journal.
    if Unit::list(machine, &[name]).await.is_ok() {
        return None;
    }
    Some(ProcessObservation {
        state_text: "Unknown, because systemd is not responding".to_owned(),
        ..new_process(machine, name, &installation.config, Some(log))
    })
}

async fn observe_service(
    machine: &dyn Machine,
    installation: &Installation,
) -> Option<ProcessObservation> {
    let names = [installation.unit.as_deref()?];
    let (units, log) = tokio::join!(Unit::list(machine, &names), journal_tail(machine, names[0]));
    let unit = units.ok()?.pop()?;
    let hazard = start_hazard(machine, installation, &unit).await;
    Some(ProcessObservation {
        error: hazard.map(str::to_owned),
        setup: model::ProcessSetup {
            limits: unit.limits(machine).await,
            ..Default::default()
        },
        config: installation.config.clone(),
        log: log_probe(log),
        ..unit.to_process_observation(machine.name())
    })
}

/// Returns the reason why a stopped unit must not be started, if there is one.
async fn start_hazard(
    machine: &dyn Machine,
    installation: &Installation,
    unit: &Unit,
) -> Option<&'static str> {
    if !unit.is_down() {
        return None;
    }
    // A repair installs this drop-in to keep the unit from starting.
    if unit.has_drop_in(GUARD_DROP_IN) {
        return Some("a drop-in blocks it, because its data may have been moved");
    }
    // The remaining hazard concerns only RKE2 and k3s, which join or create a cluster by themselves.
    let distribution = installation
        .distribution
        .filter(|distribution| distribution.has_rancher_server())?;
    let server = RancherServer::load(machine, distribution, Some(unit))
        .await
        .ok()?;
    // RKE2 and k3s set the data aside at the next start if it has a tombstone file.
    let wal = server.data_path("server/db/etcd/member/wal");
    let tombstone = server.data_path("server/db/etcd/tombstone");
    let keeps_data = machine.exists(&wal).await && !machine.exists(&tombstone).await;
    (!keeps_data && server.get("server").is_none()).then_some(
        "it has no usable data and no `server` setting, so it would create a new, empty cluster",
    )
}

/// Reads an etcd container from Docker's files (moby, container/container.go). The process list shows
/// whether it still runs.
async fn observe_container(
    machine: &dyn Machine,
    id: &str,
    running: &[RunningServer],
) -> Option<ProcessObservation> {
    let directory = format!("{DOCKER_CONTAINERS}/{id}");
    let config_path = format!("{directory}/config.v2.json");
    let text = machine.read_text(&config_path).await;
    let inspect = etcd_inspect_data(&text.ok()?)?;
    let mut container = process_from_inspect(&inspect, machine.name());
    container.id = Some(id.to_owned());
    container.log = log_probe(file_tail(machine, &format!("{directory}/{id}-json.log")).await);
    let name = container.config.get("name");
    let has_same_name = |server: &&RunningServer| server.config.get("name") == name;
    if let Some(server) = running.iter().find(has_same_name) {
        set_live_state(&mut container, server);
    } else if container.state == ProcessState::Running {
        container.state = ProcessState::Exited;
        container.state_text = "Not running, and Docker is not responding".to_owned();
    }
    Some(container)
}

/// Converts `config.v2.json` to the shape of `docker inspect`. Returns `None` unless it runs etcd.
fn etcd_inspect_data(text: &str) -> Option<Value> {
    let mut stored: Value = serde_json::from_str(text).ok()?;
    let mut command = vec![stored["Path"].as_str().unwrap_or_default()];
    command.extend(stored["Args"].as_array()?.iter().filter_map(Value::as_str));
    // `may_be_etcd` expects an entry of Docker's container list.
    let list_entry = json!({
        "Names": [stored["Name"]],
        "Labels": stored["Config"]["Labels"],
        "Image": stored["Config"]["Image"],
        "Command": command.join(" "),
    });
    if !may_be_etcd(&list_entry) {
        return None;
    }
    let state = stored.get_mut("State").filter(|state| state.is_object())?;
    // Docker writes year 1 for "never".
    let has_started = state["StartedAt"]
        .as_str()
        .is_some_and(|time| !time.starts_with("0001-"));
    let status = ["Restarting", "Paused", "Running"]
        .into_iter()
        .find(|flag| state[flag] == true)
        .unwrap_or(if has_started { "Exited" } else { "Created" });
    state["Status"] = json!(status.to_lowercase());

    Some(stored)
}

fn new_process(
    machine: &dyn Machine,
    name: &str,
    config: &EtcdConfig,
    log: Option<LogTail>,
) -> ProcessObservation {
    ProcessObservation {
        seen_on: machine.name().to_owned(),
        config: config.clone(),
        log: log_probe(log),
        ..ProcessObservation::new(
            ProcessKind::LocalProcess,
            name.to_owned(),
            ProcessState::Unknown,
        )
    }
}

fn set_live_state(process: &mut ProcessObservation, server: &RunningServer) {
    let pid = server.pid;
    (process.state, process.state_text) = match server.is_suspended {
        true => (ProcessState::Paused, "Stopped by a signal".to_owned()),
        false => (ProcessState::Running, format!("Running (pid {pid})")),
    };
}

fn log_probe(log: Option<LogTail>) -> Probe<LogTail> {
    match log {
        Some(log) => Probe::answered(log, Duration::ZERO),
        None => Probe::Skipped {
            reason: "etcd's log was not found on the node".to_owned(),
        },
    }
}
