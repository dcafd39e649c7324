// SPDX-License-Identifier: Apache-2.0

use std::path::Path;

use diagnosis::model::{EtcdConfig, LogTail, Probe, ProcessKind, ProcessObservation, ProcessState};

use super::journal::UnitJournal;
use super::log_file::LogFile;
use super::process::{RunningEtcd, running};
use super::{LocalEtcd, docker_files, journal, pod_log};
use crate::access::one_cluster::may_be_one_cluster;

/// Where all of it was seen.
const HERE: &str = "this machine";

/// What this machine itself shows of its etcd, without any engine or API: the process, and the log
/// that a container engine, the kubelet or journald has kept of it. A static pod that does not run is
/// among it. What other clusters have on this machine (one for events, those of hosted control planes)
/// is left out.
pub fn processes(root: &Path, local: &LocalEtcd) -> Vec<ProcessObservation> {
    let is_own = |config: &EtcdConfig| may_be_one_cluster(&local.config, config);
    let mut running = running(root);
    running.retain(|process| is_own(&process.config));
    let mut containers = docker_files::find(root);
    containers.retain(|(kept, _)| is_own(&kept.config));
    if !containers.is_empty() {
        return containers
            .into_iter()
            .map(|(kept, log)| container(kept, log, &running))
            .collect();
    }
    let is_static_pod = local.manifest_folder().is_some();
    if is_static_pod && let Some(pod) = pod_log::find(root) {
        return vec![static_pod(local, pod, running.first())];
    }
    if running.is_empty() && !is_static_pod {
        return journal::tail(root, None)
            .map(|journal| silent(local, journal))
            .into_iter()
            .collect();
    }
    running
        .iter()
        .map(|process| plain(process, journal::tail(root, process.unit.as_deref())))
        .collect()
}

/// A container that its engine left on disk: whether it runs is the kernel's word.
fn container(
    kept: ProcessObservation,
    log: Option<LogFile>,
    running: &[RunningEtcd],
) -> ProcessObservation {
    let name = kept.config.get("name");
    let process = running.iter().find(|p| p.config.get("name") == name);
    let (state, state_text) = match process {
        Some(process) => state_of(process),
        None if kept.state == ProcessState::Running => (
            ProcessState::Exited,
            "Gone, and its engine does not answer".to_owned(),
        ),
        None => (kept.state, kept.state_text.clone()),
    };
    ProcessObservation {
        state,
        state_text,
        log: log.map_or(Probe::NotTried, from_file),
        ..kept
    }
}

/// A static pod by its manifest and the kubelet's log of it. The kubelet starts it again for as long
/// as the manifest is there.
fn static_pod(
    local: &LocalEtcd,
    pod: pod_log::PodLog,
    process: Option<&RunningEtcd>,
) -> ProcessObservation {
    let (state, state_text) = match process {
        Some(process) => state_of(process),
        None => (
            ProcessState::Restarting,
            "Not running, started again by the kubelet".to_owned(),
        ),
    };
    ProcessObservation {
        restart_count: Some(pod.restarts),
        log: from_file(pod.log),
        ..bare(
            ProcessKind::Pod,
            pod.pod,
            state,
            state_text,
            local.config.clone(),
        )
    }
}

/// A process that nothing but the kernel tells of.
fn plain(process: &RunningEtcd, journal: Option<UnitJournal>) -> ProcessObservation {
    let (state, state_text) = state_of(process);
    let config = process.config.clone();
    let bare = |name| bare(ProcessKind::LocalProcess, name, state, state_text, config);
    ProcessObservation {
        id: Some(process.pid.to_string()),
        ..match journal {
            Some(journal) => with_log(bare(journal.unit.clone()), journal),
            None => bare("etcd".to_owned()),
        }
    }
}

/// No process, but the journal of a unit that runs one: it is down, or about to be started again,
/// or a part of another program such as k3s.
fn silent(local: &LocalEtcd, journal: UnitJournal) -> ProcessObservation {
    let process = bare(
        ProcessKind::LocalProcess,
        journal.unit.clone(),
        ProcessState::Unknown,
        format!("No process of its own; unit {}", journal.unit),
        local.config.clone(),
    );
    with_log(process, journal)
}

fn with_log(process: ProcessObservation, journal: UnitJournal) -> ProcessObservation {
    let source = format!("journalctl --unit {} on this machine", journal.unit);
    ProcessObservation {
        log: answered(source, journal.lines),
        ..process
    }
}

fn bare(
    kind: ProcessKind,
    name: String,
    state: ProcessState,
    state_text: String,
    config: EtcdConfig,
) -> ProcessObservation {
    ProcessObservation {
        kind,
        name,
        id: None,
        seen_on: HERE.to_owned(),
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
        config,
        log: Probe::NotTried,
        pod: None,
    }
}

fn state_of(process: &RunningEtcd) -> (ProcessState, String) {
    if process.stopped {
        (ProcessState::Paused, "Stopped by a signal".to_owned())
    } else {
        (
            ProcessState::Running,
            format!("Running (pid {})", process.pid),
        )
    }
}

fn from_file(log: LogFile) -> Probe<LogTail> {
    answered(log.path.display().to_string(), log.lines)
}

fn answered(source: String, lines: Vec<String>) -> Probe<LogTail> {
    Probe::answered(LogTail { source, lines }, std::time::Duration::ZERO)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::process::CommandExt as _;
    use std::process::{Command, Stdio};

    use super::super::found::under;
    use super::*;

    fn write(root: &Path, path: &str, text: &str) {
        let file = under(root, path);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }

    #[test]
    fn a_static_pod_that_does_not_run_is_told_by_its_manifest_and_the_kubelets_log() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        write(
            root,
            "/etc/kubernetes/manifests/etcd.yaml",
            "apiVersion: v1\nkind: Pod\nmetadata:\n  name: etcd\nspec:\n  containers:\n  - name: etcd\n    \
             command:\n    - etcd\n    - --name=cp1\n    - --advertise-client-urls=https://10.0.0.1:2379\n",
        );
        let folder = "/var/log/pods/kube-system_etcd-cp1_0123456789abcdef/etcd";
        write(root, &format!("{folder}/3.log"), "old\n");
        // Another etcd's on the same node, and newer.
        let events = "/var/log/pods/kube-system_etcd-events-cp1_0123456789abcdef/etcd";
        let panic = "2026-11-22T07:41:43.251403Z stderr F panic: freepages: failed to get all reachable \
                     pages (page 7779: multiple references)\n";
        write(root, &format!("{folder}/12.log"), panic);
        write(
            root,
            "/var/log/pods/kube-system_kube-proxy-x_1/kube-proxy/0.log",
            "x\n",
        );
        write(root, &format!("{events}/0.log"), "well\n");
        let tenant = "/var/log/pods/tenant-a_etcd-0_8ee2b4a4-0000-4000-8000-000000000000/etcd";
        write(root, &format!("{tenant}/0.log"), "well\n");
        let local = LocalEtcd::find(root).unwrap();
        let found = processes(root, &local);
        assert_eq!(found.len(), 1, "{found:?}");
        let pod = &found[0];
        assert_eq!(pod.name, "kube-system/etcd-cp1");
        assert_eq!(
            (pod.state, pod.restart_count),
            (ProcessState::Restarting, Some(12))
        );
        assert_eq!(pod.config.get("name"), Some("cp1"));
        let log = pod.log.value().unwrap();
        assert!(log.source.ends_with("/12.log"), "{}", log.source);
        assert_eq!(log.lines, [panic.trim_end()]);
    }

    #[test]
    fn a_container_of_another_cluster_on_this_machine_is_not_shown() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        let certificates: String = ["CACERT", "CERT", "KEY"]
            .map(|name| format!("ETCDCTL_{name}=/x\n"))
            .concat();
        let variables = |name: &str, client: u16, peer: u16| {
            [
                format!("ETCD_NAME={name}"),
                format!("ETCD_ADVERTISE_CLIENT_URLS=https://10.0.0.1:{client}"),
                format!("ETCD_INITIAL_CLUSTER={name}=https://10.0.0.1:{peer}"),
            ]
        };
        let main = variables("etcd1", 2379, 2380);
        write(
            root,
            "/etc/etcd.env",
            &format!("{}\n{certificates}", main.join("\n")),
        );
        for (id, environment) in [("a", &main), ("b", &variables("etcd1-events", 2381, 2382))] {
            let kept = serde_json::json!({
                "ID": id, "Name": format!("/{id}"), "Path": "/usr/local/bin/etcd", "Args": [],
                "State": {"Running": true}, "Config": {"Env": environment},
            });
            let file = format!("/var/lib/docker/containers/{id}/config.v2.json");
            write(root, &file, &kept.to_string());
        }
        let local = LocalEtcd::find(root).unwrap();
        let names: Vec<String> = processes(root, &local)
            .into_iter()
            .map(|process| process.name)
            .collect();
        assert_eq!(names, ["a"]);
    }

    #[test]
    fn a_running_process_is_told_by_its_words_and_environment() {
        let name = format!("local-{}", std::process::id());
        let mut child = Command::new("sleep")
            .arg0("/usr/local/bin/etcd")
            .arg("60")
            .env("ETCD_NAME", &name)
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        let own = || {
            running(Path::new("/"))
                .into_iter()
                .find(|process| process.config.get("name") == Some(name.as_str()))
        };
        // Between fork and exec it still has the test's own words.
        let found = (0..500).find_map(|_| {
            std::thread::sleep(std::time::Duration::from_millis(20));
            own()
        });
        child.kill().unwrap();
        child.wait().unwrap();
        let found = found.expect("it is seen");
        assert_eq!(found.pid, child.id());
        let seen = plain(&found, None);
        assert_eq!(
            (seen.kind, seen.state),
            (ProcessKind::LocalProcess, ProcessState::Running)
        );
    }
}
