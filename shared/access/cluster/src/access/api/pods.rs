// SPDX-License-Identifier: Apache-2.0

//! Reads the logs and events of the etcd pods.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kubernetes::pods::{log_tail, log_with_previous, pod_events};
use kubernetes::{ApiDiscovery, EtcdPod, KubeTarget};
use model::{LogTail, Probe, ProbeErrorKind, ProcessObservation, ProcessState};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::access::nodes::SourceResult;
use crate::access::settings::Settings;

/// Lines of a container's log that the diagnosis reads.
const LOG_LINES: u32 = 600;

/// Reads every pod's log and events concurrently, and sends each result as soon as it is complete.
pub fn spawn(
    target: &Arc<KubeTarget>,
    discovery: &ApiDiscovery,
    settings: &Settings,
) -> mpsc::UnboundedReceiver<SourceResult<ProcessObservation>> {
    let (sender, receiver) = mpsc::unbounded_channel();
    let deadline = settings.command_timeout;
    for mut pod in discovery.etcd.pods.iter().cloned() {
        let architecture = pod
            .node
            .as_ref()
            .and_then(|it| discovery.architectures.get(it));
        let helper = settings
            .helper
            .load_binary(architecture.map_or("amd64", String::as_str));
        let target = Arc::clone(target);
        let sender = sender.clone();
        tokio::spawn(async move {
            let (log, events) = tokio::join!(
                read_log(&target, &pod, deadline),
                timeout(deadline, pod_events(&target, &pod.namespace, &pod.name))
            );
            pod.process.log = log;
            if let Ok(helper) = &helper {
                super::replica_files::attach(&target, &mut pod, helper).await;
            }
            let mut process = pod.process;
            // Events are optional, so a missing permission is not an error.
            if let (Some(facts), Ok(Ok(events))) = (&mut process.pod, events) {
                facts.events = events;
            }
            let _ = sender.send(SourceResult::Found(process));
        });
    }
    receiver
}

/// Reads the end of a pod's log, including the previous run if the container is down or has restarted.
pub async fn read_log(target: &KubeTarget, pod: &EtcdPod, deadline: Duration) -> Probe<LogTail> {
    // The log is that of the run before the repair.
    if pod.control() == model::PodControl::Starting {
        return Probe::NotTried;
    }
    let container = pod.container_ref();
    let began = Instant::now();
    let is_first_run = pod.process.state == ProcessState::Running
        && pod.process.restart_count.unwrap_or_default() == 0;
    let lines = if is_first_run {
        let previous_run = false;
        log_tail(target, &container, LOG_LINES, previous_run, deadline).await
    } else {
        log_with_previous(target, &container, LOG_LINES, deadline).await
    };
    let (namespace, name) = (&pod.namespace, &pod.name);
    let source = format!("kubectl logs -n {namespace} {name} -c {}", pod.container);
    match lines {
        Ok(lines) => Probe::answered(LogTail { source, lines }, began.elapsed()),
        Err(error) => Probe::failed(ProbeErrorKind::Other, error.to_string()),
    }
}
