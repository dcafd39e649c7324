// SPDX-License-Identifier: Apache-2.0

//! The state and log of a machine's etcd, without the help of a container engine or an API server.

use std::time::Duration;

use diagnosis::model::{
    Distribution, EtcdConfig, LogTail, Probe, ProcessKind, ProcessObservation, ProcessState,
};
use etcd_api::config::may_share_cluster;
use futures_util::future::join_all;
use machine::Machine;
use machine::systemd::{GUARD_DROP_IN, RancherServer, Unit};
use serde_json::{Value, json};

use super::logs::{file_tail, journal_tail, pod_logs};
use super::process::{RunningServer, running_servers};
use crate::access::nodes::Installation;
use crate::access::source::docker::container::{may_be_etcd, process_from_inspect};

const DOCKER_CONTAINERS: &str = "/var/lib/docker/containers";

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
    let (mut running, container_ids) = (
        running.unwrap_or_default(),
        container_ids.unwrap_or_default(),
    );
    running.retain(|server| is_same_cluster(&server.config));

    let containers = join_all(
        container_ids
            .iter()
            .map(|id| observe_container(machine, id, &running)),
    )
    .await;
    let mut observations: Vec<_> = containers.into_iter().flatten().collect();
    observations.retain(|container| is_same_cluster(&container.config));
    if !observations.is_empty() {
        return observations;
    }

    let is_static_pod = installation.manifest_directory().is_some()
        || installation.distribution == Some(Distribution::Rke2);
    // With RKE2 stopped there is no kubelet, so it is the service that has to be started.
    if is_static_pod
        && running.is_empty()
        && let Some(mut service) = service.take_if(|service| service.state == ProcessState::Exited)
    {
        if let Some(log) = pod_logs.last() {
            service.log = log_probe(file_tail(machine, &log.path).await);
        }
        return vec![service];
    }
    if is_static_pod && let Some(log) = pod_logs.last() {
        let restarting_state = (
            ProcessState::Restarting,
            "Not running; the kubelet restarts it".to_owned(),
        );
        let (state, mut state_text) = running.first().map_or(restarting_state, state_of);
        if let Some(service) = &service {
            state_text += &format!("; {} is {}", service.name, service.state_text);
        }
        let state = (state, state_text);
        let tail = file_tail(machine, &log.path).await;
        return vec![ProcessObservation {
            kind: ProcessKind::Pod,
            restart_count: Some(log.restarts),
            ..local_process(machine, &log.pod, state, &installation.config, tail)
        }];
    }

    for server in &running {
        // A server that the unit runs updates the unit's observation. Any other gets its own.
        let Some(mut unit_process) =
            service.take_if(|service| server.unit.as_ref() == Some(&service.name))
        else {
            let name = server.unit.as_deref().unwrap_or("etcd");
            let log = journal_tail(machine, name).await;
            observations.push(ProcessObservation {
                id: Some(server.pid.to_string()),
                ..local_process(machine, name, state_of(server), &server.config, log)
            });
            continue;
        };
        if server.is_suspended {
            (unit_process.state, unit_process.state_text) = state_of(server);
        }
        // Prefer the process's settings. If they still include `config-file`, that file could not be read.
        if server.config.get("config-file").is_none() {
            unit_process.config = server.config.clone();
        }
        unit_process.id = Some(server.pid.to_string());
        observations.push(unit_process);
    }
    // Only the unit can be reported if etcd is down, about to restart, or embedded in k3s.
    if running.is_empty()
        && let Some(mut service) = service
    {
        if installation.distribution == Some(Distribution::K0s)
            && service.state == ProcessState::Running
        {
            (service.state, service.state_text) = (
                ProcessState::Restarting,
                "Not running; k0s restarts it".to_owned(),
            );
        }
        observations.push(service);
    }
    if observations.is_empty() && !is_static_pod {
        observations.extend(observe_from_journal(machine, installation).await);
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
    // If systemd responds, this journal belongs to a unit that does not run the member.
    if Unit::list(machine, &[name]).await.is_ok() {
        return None;
    }
    let state = (
        ProcessState::Unknown,
        "Unknown, because systemd is not responding".to_owned(),
    );
    Some(local_process(
        machine,
        name,
        state,
        &installation.config,
        Some(log),
    ))
}

/// Observes the installation's systemd unit, with its journal.
async fn observe_service(
    machine: &dyn Machine,
    installation: &Installation,
) -> Option<ProcessObservation> {
    let names = [installation.unit.as_deref()?];
    let (units, log) = tokio::join!(Unit::list(machine, &names), journal_tail(machine, names[0]));
    let unit = units.ok()?.pop()?;
    Some(ProcessObservation {
        error: start_hazard(machine, installation, &unit)
            .await
            .map(str::to_owned),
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
    if unit.has_drop_in(GUARD_DROP_IN) {
        return Some("a drop-in blocks it, because its data may have been moved");
    }
    let distribution = installation
        .distribution
        .filter(|distribution| distribution.joins_automatically())?;
    let server = RancherServer::load(machine, distribution, Some(unit))
        .await
        .ok()?;
    // RKE2 and k3s set the data aside at the next start if it has a tombstone file.
    let keeps_data = machine
        .exists(&server.data_path("server/db/etcd/member/wal"))
        .await
        && !machine
            .exists(&server.data_path("server/db/etcd/tombstone"))
            .await;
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
    let text = machine
        .read_text(&format!("{directory}/config.v2.json"))
        .await;
    let mut stored: Value = serde_json::from_str(&text.ok()?).ok()?;
    let mut command = vec![stored["Path"].as_str().unwrap_or_default()];
    command.extend(stored["Args"].as_array()?.iter().filter_map(Value::as_str));
    // Convert the stored JSON to the shape of Docker's API, so that its parsers apply.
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

    let mut container = process_from_inspect(&stored, machine.name());
    container.id = Some(id.to_owned());
    container.log = log_probe(file_tail(machine, &format!("{directory}/{id}-json.log")).await);
    let name = container.config.get("name");
    if let Some(server) = running
        .iter()
        .find(|server| server.config.get("name") == name)
    {
        (container.state, container.state_text) = state_of(server);
    } else if container.state == ProcessState::Running {
        container.state = ProcessState::Exited;
        container.state_text = "Not running, and Docker is not responding".to_owned();
    }
    Some(container)
}

fn local_process(
    machine: &dyn Machine,
    name: &str,
    (state, state_text): (ProcessState, String),
    config: &EtcdConfig,
    log: Option<LogTail>,
) -> ProcessObservation {
    ProcessObservation {
        kind: ProcessKind::LocalProcess,
        name: name.to_owned(),
        id: None,
        seen_on: machine.name().to_owned(),
        node: None,
        image: None,
        state,
        state_text,
        exit_code: None,
        oom_killed: false,
        restart_count: None,
        started_at: None,
        finished_at: None,
        error: None,
        restart_policy: None,
        config: config.clone(),
        log: log_probe(log),
        pod: None,
        host: None,
    }
}

fn state_of(server: &RunningServer) -> (ProcessState, String) {
    match server.is_suspended {
        true => (ProcessState::Paused, "Stopped by a signal".to_owned()),
        false => (
            ProcessState::Running,
            format!("Running (pid {})", server.pid),
        ),
    }
}

fn log_probe(log: Option<LogTail>) -> Probe<LogTail> {
    match log {
        Some(log) => Probe::answered(log, Duration::ZERO),
        None => Probe::Skipped {
            reason: "etcd's log was not found on the node".to_owned(),
        },
    }
}
