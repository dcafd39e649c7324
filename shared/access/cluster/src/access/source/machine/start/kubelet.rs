// SPDX-License-Identifier: Apache-2.0

//! Finds why a node's kubelet or container runtime cannot run a static pod.

use std::path::Path;

use machine::systemd::Unit;
use machine::{Machine, cri};
use model::{Break, Setting, StartFault};

use super::evidence::{Files, ScriptError, error_place, log_lines, recognize};

pub(super) const SOURCE: &str = "the kubelet's log";
pub(super) const LOG_FILE: &str = "/var/log/kubelet.log";
pub(super) const STARTED: &str = "Started kubelet";
/// The lines with which a kubelet exits, or with which systemd fails to run it.
const EXITS: &str = "\"command failed\"|Failed to (run|load|parse|validate) kubelet|Failed to start \
                     (ContainerManager|cAdvisor)|Failed to listen|Failed at step|^F[0-9]{4} |^Error: ";
/// This line says what is wrong with the certificate. The exit after it names only a missing fallback.
const CERTIFICATE: &str = "existing bootstrap client";
/// A kubelet that fails does so within seconds. After this time, the errors in its log did not end it.
const SETTLED_SECONDS: f64 = 60.0;
/// Linux reports times in these units on every architecture that Kubernetes supports.
const TICKS_PER_SECOND: f64 = 100.0;
pub(crate) const CONFIG: &str = "/var/lib/kubelet/config.yaml";
const FLAG_FILES: [&str; 6] = [
    CONFIG,
    "/usr/lib/systemd/system/kubelet.service.d/10-kubeadm.conf",
    "/etc/systemd/system/kubelet.service.d/10-kubeadm.conf",
    "/var/lib/kubelet/kubeadm-flags.env",
    "/etc/default/kubelet",
    "/etc/sysconfig/kubelet",
];

/// Returns the first fault of the kubelet or its runtime. An etcd that still runs does not show them.
pub async fn kubelet_break(machine: &dyn Machine) -> Result<Option<Break>, ScriptError> {
    let pattern = format!("{EXITS}|{STARTED}|{CERTIFICATE}");
    let (process, log, runtime) = tokio::join!(
        find_process(machine),
        log_lines(machine, "kubelet", LOG_FILE, &pattern),
        runtime_break(machine)
    );
    let process = process.map_err(|error| ScriptError::Failed(error.to_string()))?;
    if let Some(process) = &process
        && process.age_seconds > Some(SETTLED_SECONDS)
    {
        return Ok(wrong_pod_path(machine, &process.command).await.or(runtime));
    }
    // A kubelet that keeps failing can have a new process at any moment, so its log decides.
    let (certificates, exits): (Vec<_>, Vec<_>) = log
        .iter()
        .flatten()
        .partition(|line| line.contains(CERTIFICATE));
    if let Some(line) = exits.last().filter(|line| !line.contains(STARTED)) {
        let (mut found, value) = recognize(SOURCE, line, StartFault::KubeletDown);
        if let Some(line) = certificates
            .last()
            .filter(|_| found.fault == StartFault::KubeletCertificate)
        {
            found.message = recognize(SOURCE, line, found.fault).0.message;
        }
        if runtime.is_some()
            && matches!(
                found.fault,
                StartFault::KubeletDown | StartFault::RuntimeDown
            )
        {
            return Ok(runtime);
        }
        let setting = locate(machine, &found, value).await;
        return Ok(Some(found.at(setting)));
    }
    if let Some(process) = process {
        return match wrong_pod_path(machine, &process.command).await.or(runtime) {
            Some(found) => Ok(Some(found)),
            None => log.map(|_| None),
        };
    }
    let unit = Unit::list(machine, &["kubelet.service"])
        .await
        .unwrap_or_default()
        .pop();
    let state = unit.map(|unit| {
        format!(
            "; its unit is {} and {}",
            unit.get("ActiveState"),
            unit.get("UnitFileState")
        )
    });
    Ok(runtime.or(Some(Break::new(
        StartFault::KubeletDown,
        "node",
        format!(
            "no kubelet runs on {}{}{}",
            machine.name(),
            state.unwrap_or_default(),
            log.as_ref().err().map(unread_log).unwrap_or_default()
        ),
    ))))
}

fn unread_log(error: &ScriptError) -> String {
    format!("; its log was not read, because {error}")
}

pub(crate) struct Process {
    pub command: Vec<String>,
    age_seconds: Option<f64>,
}

pub(crate) async fn find_process(machine: &dyn Machine) -> std::io::Result<Option<Process>> {
    for pid in machine.process_ids(&["kubelet", "hyperkube"]).await? {
        let stat = format!("/proc/{pid}/stat");
        let (command, stat, uptime) = tokio::join!(
            machine.process_strings(pid, "cmdline"),
            machine.read_text(&stat),
            machine.read_text("/proc/uptime")
        );
        // The command starts with `kubelet` or with `hyperkube kubelet`.
        if command.iter().take(2).any(|word| word.ends_with("kubelet")) {
            let age_seconds = age_seconds(&stat.unwrap_or_default(), &uptime.unwrap_or_default());
            return Ok(Some(Process {
                command,
                age_seconds,
            }));
        }
    }
    // A lost connection must not be mistaken for a missing kubelet.
    machine.check_connection().map(|()| None)
}

/// The start time is the twentieth field after the program's name (proc_pid_stat(5)).
pub(crate) fn age_seconds(stat: &str, uptime: &str) -> Option<f64> {
    let started: f64 = stat.rsplit_once(") ")?.1.split(' ').nth(19)?.parse().ok()?;
    let now: f64 = uptime.split(' ').next()?.parse().ok()?;
    Some(now - started / TICKS_PER_SECOND)
}

pub(crate) async fn locate(
    machine: &dyn Machine,
    found: &Break,
    value: Option<String>,
) -> Option<Setting> {
    Some(match found.fault {
        StartFault::KubeletFlag => {
            Files::read(machine, &FLAG_FILES)
                .await
                .setting("the setting", "", &value?)
        }
        StartFault::KubeletConfig => {
            let path = value.as_deref().unwrap_or(CONFIG);
            let files = Files::read(machine, &[path]).await;
            // An error about a value names its key instead of its line.
            let is_named = |key: &str| {
                key.contains(char::is_uppercase)
                    && !key.starts_with("apiVersion")
                    && found
                        .message
                        .split(|c: char| !c.is_alphanumeric())
                        .any(|word| word == key)
            };
            let line =
                files.find(|line| line.split_once(':').is_some_and(|(key, _)| is_named(key)));
            match line.and_then(|(place, line)| Some((place, line.split_once(':')?))) {
                Some((place, (key, value))) => Setting::new(key, value.trim(), Some(place)),
                None => Setting::new("the file", path, error_place(path, &found.message)),
            }
        }
        StartFault::KubeletCertificate => {
            Setting::new("the kubeconfig", "/etc/kubernetes/kubelet.conf", None)
        }
        StartFault::KubeletSwap => {
            let fstab = Files::read(machine, &["/etc/fstab"]).await;
            let (place, line) =
                fstab.find(|line| line.split_whitespace().nth(2) == Some("swap"))?;
            Setting::new(
                "the swap device",
                line.split_whitespace().next()?,
                Some(place),
            )
        }
        _ => return None,
    })
}

pub(crate) async fn wrong_pod_path(machine: &dyn Machine, command: &[String]) -> Option<Break> {
    // These flags override the file.
    if command
        .iter()
        .any(|word| word.starts_with("--pod-manifest-path") || word.starts_with("--config-dir"))
    {
        return None;
    }
    let path = command
        .iter()
        .find_map(|word| word.strip_prefix("--config="))?;
    let files = Files::read(machine, &[path]).await;
    let config = match base::yaml::parse_with_duplicates(&files.0.first()?.1) {
        Ok(config) => config,
        Err(error) => {
            let error = error.to_string();
            let message = error.lines().next()?;
            return Some(
                Break::new(StartFault::KubeletConfig, path, message).at(Setting::new(
                    "the file",
                    path,
                    error_place(path, message),
                )),
            );
        }
    };
    let value = config["staticPodPath"].as_str().unwrap_or_default();
    let wanted = model::ACTIVE_MANIFEST.rsplit_once('/')?.0;
    if Path::new(value) == Path::new(wanted) {
        return None;
    }
    let resolved = if value.starts_with('/') {
        value.to_owned()
    } else {
        format!("{}/{value}", path.rsplit_once('/')?.0)
    };
    if machine.real_path(&resolved).await.ok() == machine.real_path(wanted).await.ok() {
        return None;
    }
    let found = Break::new(
        StartFault::KubeletPodPath,
        path,
        format!("staticPodPath is {value:?}, but etcd's manifest belongs in {wanted:?}"),
    );
    Some(
        found.at(files
            .setting("staticPodPath", "staticPodPath", value)
            .wanting(wanted)),
    )
}

async fn runtime_break(machine: &dyn Machine) -> Option<Break> {
    let (has_crio, has_docker) = tokio::join!(
        machine.exists("/etc/crio"),
        machine.exists("/var/lib/dockershim")
    );
    let unit = if has_crio {
        "crio"
    } else if has_docker {
        "docker"
    } else {
        "containerd"
    };
    let (stopped, answer) = tokio::join!(
        stopped_runtime(machine, &["containerd", "crio", "dockerd"], unit),
        cri::is_running(
            machine,
            cri::SOCKETS[0],
            &[("io.kubernetes.container.name", "etcd")]
        )
    );
    if stopped.is_some() || answer.is_some() || unit != "containerd" {
        return stopped;
    }
    // Docker's own containerd serves no CRI, and a runtime may listen elsewhere.
    let is_expected = machine.exists(cri::SOCKETS[0]).await
        && machine.process_ids(&["dockerd"]).await.ok()?.is_empty();
    let config = Files::read(machine, &["/etc/containerd/config.toml"]).await;
    let disabled = config.find(|line| line.starts_with("disabled_plugins") && line.contains("cri"));
    let reason = String::from_iter(
        disabled.map(|(place, _)| format!(", because `disabled_plugins` in {place} turns CRI off")),
    );
    is_expected.then(|| {
        Break::new(
            StartFault::RuntimeDown,
            "node",
            format!("{} does not answer CRI requests{reason}", cri::SOCKETS[0]),
        )
        .at(Setting::new("the service", unit, None))
    })
}

/// Reports the service `unit` if none of `programs` runs.
pub(super) async fn stopped_runtime(
    machine: &dyn Machine,
    programs: &[&str],
    unit: &str,
) -> Option<Break> {
    if !machine.process_ids(programs).await.ok()?.is_empty() {
        return None;
    }
    let pattern = format!(
        "^{unit}: |^unable to |^failed to |level=fatal|successfully booted|API listen \
                           on"
    );
    let log = log_lines(machine, unit, &format!("/var/log/{unit}.log"), &pattern).await;
    let error = match log {
        Ok(log) => log
            .last()
            .filter(|line| !line.contains("level=info"))
            .map(|line| format!("; its last error is: {}", etcd_logs::sanitize(line))),
        Err(error) => Some(unread_log(&error)),
    };
    let found = Break::new(
        StartFault::RuntimeDown,
        "node",
        format!("{unit} is not running{}", error.unwrap_or_default()),
    );
    Some(found.at(Setting::new("the service", unit, None)))
}
