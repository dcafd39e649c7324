// SPDX-License-Identifier: Apache-2.0

//! Reads the state, settings and log of the service that runs etcd on a Talos node.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use jiff::{SignedDuration, Timestamp};
use machine::Machine;
use machine::talos::{Batch, TalosNode};
use model::{
    EtcdConfig, LogTail, Probe, ProbeErrorKind, ProcessKind, ProcessObservation, ProcessState,
    StorageFacts, TALOS_DATA_DIR, TalosReset, TalosVolume,
};
use serde_json::Value;

use super::{ControlPlane, TalosCluster};
use crate::access::read_storage;

/// Only Talos's own etcd has it. A pod on the node may run another.
const OWN_FLAG: &str = "--cert-file=/system/secrets/etcd/";

pub(crate) type PendingProcess =
    Shared<BoxFuture<'static, Result<ProcessObservation, Arc<io::Error>>>>;

/// Returns one result for each of the cluster's nodes, in order. Each node has `limit` to answer.
pub(crate) fn read_processes(cluster: &TalosCluster, limit: Duration) -> Vec<PendingProcess> {
    let processes = cluster.batch(None, &["processes"]);
    let logs = cluster.batch(None, &["logs", "etcd", "--tail=1000"]);
    let read = |node: &ControlPlane| {
        let read = read_process(node.clone(), processes.clone(), logs.clone(), limit);
        read.map(|it| it.map_err(Arc::new)).boxed().shared()
    };
    cluster.nodes.iter().map(read).collect()
}

async fn read_process(
    found: ControlPlane,
    processes: Batch,
    logs: Batch,
    limit: Duration,
) -> io::Result<ProcessObservation> {
    let address = &found.node.address;
    let log = async { Ok(logs.answer(address, limit).await) };
    let (table, log) = tokio::try_join!(processes.answer(address, limit), log)?;
    let mut process = ProcessObservation {
        seen_on: machine::NodeFiles::name(&*found.node).to_owned(),
        node: Some(found.hostname.clone()).filter(|it| !it.is_empty()),
        ..ProcessObservation::new(
            ProcessKind::TalosService,
            "etcd".to_owned(),
            ProcessState::Unknown,
        )
    };
    process.log = match log {
        Ok(text) => {
            let tail = LogTail {
                source: format!("talosctl logs etcd on {address}"),
                lines: found.node.log_lines(&text),
            };
            Probe::answered(tail, Duration::ZERO)
        }
        Err(error) => Probe::failed(ProbeErrorKind::Other, error.to_string()),
    };
    match table.lines().find(|it| it.contains(OWN_FLAG)) {
        Some(line) => {
            let words = line.split_whitespace();
            (process.state, process.state_text) = match words.clone().nth(2) {
                Some("T") => (ProcessState::Paused, "stopped by a signal".to_owned()),
                _ => (ProcessState::Running, "Running".to_owned()),
            };
            let flags = words.skip_while(|it| !it.starts_with("--"));
            process.config = EtcdConfig::from_command(flags, []);
        }
        None => {
            let machine: Arc<dyn Machine> = found.node.clone();
            add_details(&machine, &mut process).await;
            if process.config.get("name").is_none() {
                process
                    .config
                    .flags
                    .insert("name".to_owned(), found.hostname);
            }
        }
    }
    Ok(process)
}

/// Adds what only matters if the member has a fault, or if it is about to be reset. Each part stays unknown if its
/// call fails.
pub(crate) async fn add_details(machine: &Arc<dyn Machine>, process: &mut ProcessObservation) {
    let Some(node) = machine.as_talos().filter(|_| process.host.is_none()) else {
        return;
    };
    let (_, spec, reset, files, ()) = tokio::join!(
        read_service(node, process),
        node.get(&["etcdspecs.etcd.talos.dev"]),
        read_reset(node),
        node.data_files(),
        node.observed(/* is_serving */ false),
    );
    process.setup.reset = reset.ok();
    if let Some(spec) = spec.unwrap_or_default().pop() {
        apply_spec(&spec, process);
    }
    if process.state_text == "Preparing" {
        // Each failed attempt to join goes to the kernel's log.
        let text = node.text(&["dmesg"]).await.unwrap_or_default();
        let mut reasons = text
            .lines()
            .filter_map(|it| it.split_once("retrying error: "));
        process.error = reasons.next_back().map(|it| etcd_logs::sanitize(it.1));
    }
    let data_dir = TALOS_DATA_DIR.to_owned();
    process.host.get_or_insert_default().storage = match files.map(|it| it.into_iter().next()) {
        // The service may be waiting for the volume that has the data.
        Ok(None) if matches!(&*process.state_text, "Waiting" | "") => None,
        Ok(None) => Some(StorageFacts {
            data_dir,
            is_empty: true,
            raft: Some(model::StoredRaftState::default()),
            ..StorageFacts::default()
        }),
        Ok(_) => {
            let age = process
                .started_at
                .map(|it| Timestamp::now().duration_since(it));
            // Its files would change during each copy.
            let copied =
                match process.restart_count == Some(0) && age.is_some_and(|it| it.as_secs() < 20) {
                    true => Err(io::Error::other("etcd has just started")),
                    false => node.copy_files().await,
                };
            match copied {
                Ok(()) => Some(read_storage(machine.as_ref(), data_dir, /* wal_dir */ None).await),
                Err(error) => {
                    process.setup.files =
                        Some(etcd_files::FileCheck::NotChecked(error.to_string()));
                    None
                }
            }
        }
        Err(_) => None,
    };
}

/// Adds the state and the restarts of the service.
pub async fn read_service(node: &TalosNode, process: &mut ProcessObservation) -> io::Result<()> {
    match node.text(&["service", "etcd"]).await {
        Ok(text) => apply_events(&text, Timestamp::now(), process),
        // From Talos 1.15, the service exists only once the node has joined.
        Err(error) if error.to_string().contains("is not registered") => {
            let statuses = node.get(&["etcdmembershipstatuses.etcd.talos.dev"]).await;
            let status = statuses.unwrap_or_default().pop().unwrap_or_default();
            process.state = ProcessState::Created;
            process.state_text = match status["phase"].as_str() {
                Some("preparing") | None => "Waiting".to_owned(),
                Some(phase) => phase.to_owned(),
            };
            process.error = status["error"].as_str().map(etcd_logs::sanitize);
        }
        Err(error) => return Err(error),
    }
    Ok(())
}

pub async fn read_reset(node: &TalosNode) -> io::Result<TalosReset> {
    let (volumes, types) = tokio::join!(
        node.get(&["volumestatuses.block.talos.dev", "ETCD"]),
        node.get(&["machinetypes.config.talos.dev"])
    );
    let has_device = |it: &Value| {
        it["location"]
            .as_str()
            .is_some_and(|it| it.starts_with("/dev/"))
    };
    let volume = match volumes {
        Ok(volumes) if volumes.iter().any(has_device) => TalosVolume::Etcd,
        Ok(volumes) if volumes.iter().any(|it| it["type"] == "directory") => TalosVolume::Ephemeral,
        Err(error) if error.kind() == ErrorKind::NotFound => TalosVolume::Ephemeral,
        Ok(_) => return Err(io::Error::other("the volume ETCD has no location yet")),
        Err(error) => return Err(error),
    };
    let is_init = match types?.first().and_then(Value::as_str) {
        Some("controlplane") => false,
        Some("init") => true,
        _ => {
            return Err(io::Error::other(
                "its machine type is not that of a control plane",
            ));
        }
    };
    Ok(TalosReset { volume, is_init })
}

/// Takes the settings of a member that does not run from the resource `EtcdSpec`.
fn apply_spec(spec: &Value, process: &mut ProcessObservation) {
    process.image = spec["image"].as_str().map(str::to_owned);
    if process.config.flags.is_empty() {
        process.config = next_settings(spec);
    }
}

/// The settings of the next start. Talos adds `initial-cluster` when it joins.
pub fn next_settings(spec: &Value) -> EtcdConfig {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let urls = |port: u16| {
        let addresses = spec["advertisedAddresses"].as_array().into_iter().flatten();
        let url = |it| format!("https://{}:{port}", model::url::bracket_ipv6(&text(it)));
        Vec::from_iter(addresses.map(url)).join(",")
    };
    let mut config = EtcdConfig::default();
    for (flag, value) in [
        ("name", text(&spec["name"])),
        ("data-dir", TALOS_DATA_DIR.to_owned()),
        ("advertise-client-urls", urls(2379)),
        ("initial-advertise-peer-urls", urls(2380)),
    ] {
        config.flags.insert(flag.to_owned(), value);
    }
    for (flag, value) in spec["extraArgs"].as_object().into_iter().flatten() {
        // Later releases have a list of values.
        let last = value
            .get("values")
            .unwrap_or(value)
            .as_array()
            .and_then(|it| it.last());
        config
            .flags
            .insert(flag.clone(), text(last.unwrap_or(value)));
    }
    config
}

/// Reads `talosctl service etcd`, whose events start with the newest: `[Waiting]: MESSAGE (5s ago)`.
fn apply_events(text: &str, now: Timestamp, process: &mut ProcessObservation) {
    let mut events = Vec::new();
    for line in text.lines() {
        let line = line.trim_start_matches("EVENTS").trim();
        if let Some((state, rest)) = line.strip_prefix('[').and_then(|it| it.split_once("]: ")) {
            let (message, age) = rest.rsplit_once(" (").unwrap_or((rest, ""));
            let age = age.trim_end_matches(" ago)").parse::<SignedDuration>().ok();
            events.push((state, message, age.and_then(|it| now.checked_sub(it).ok())));
        }
    }
    let mut exits = events.iter().filter(|it| it.1.contains("going to restart"));
    process.restart_count = Some(exits.clone().count() as u64);
    if let Some((_, message, time)) = exits.next() {
        let code = message.split_once("exit code ").map_or("0", |it| it.1);
        process.exit_code = code.split(' ').next().and_then(|it| it.parse().ok());
        process.finished_at = *time;
    }
    let start = events.iter().find(|it| it.1.starts_with("Started task"));
    process.started_at = start.and_then(|it| it.2);
    let Some(&(state, message, _)) = events.first() else {
        return;
    };
    process.state = match state {
        _ if process.state == ProcessState::Paused => return,
        "Running" => ProcessState::Running,
        "Waiting" if message.contains("going to restart") => ProcessState::Restarting,
        "Finished" | "Failed" | "Stopping" | "Skipped" => ProcessState::Exited,
        _ => ProcessState::Created,
    };
    process.state_text = match process.state {
        ProcessState::Restarting => "Restarting".to_owned(),
        _ => state.to_owned(),
    };
    if state == "Failed" || process.state == ProcessState::Created {
        process.error = Some(etcd_logs::sanitize(message));
    }
}
