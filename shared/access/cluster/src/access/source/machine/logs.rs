// SPDX-License-Identifier: Apache-2.0

//! Reads the end of etcd's log on a node, from the files of the kubelet or Docker, or from journald.

use etcd_logs::MemberState;
use jiff::Timestamp;
use machine::Machine;
use model::LogTail;

/// Enough for several runs of a crash loop.
const TAIL_BYTES: u64 = 256 << 10;
/// A run with a longer log has finished starting, so the run before it need not be read.
const STARTUP_LINES: usize = 200;

/// The log of one run of etcd's container in a static pod.
#[derive(Clone, Debug, PartialEq)]
pub struct PodLog {
    /// `namespace/name`.
    pub pod: String,
    /// The number of runs before this one.
    pub restarts: u64,
    pub path: String,
    pub modified: Timestamp,
}

/// Lists the logs of the etcd pod that wrote last, oldest first. The kubelet names them
/// `NAMESPACE_POD_UID/CONTAINER/RUN.log` (kubernetes, pkg/kubelet/kuberuntime/helpers.go).
pub async fn pod_logs(machine: &dyn Machine) -> Vec<PodLog> {
    let mut pods = Vec::new();
    for name in machine.list("/var/log/pods").await.unwrap_or_default() {
        // Skip the etcd pods of hosted control planes, which are in other namespaces, and those for events.
        let pod_and_uid = name.strip_prefix("kube-system_").unwrap_or_default();
        let (pod, uid) = pod_and_uid.rsplit_once('_').unwrap_or_default();
        // The API server gives a pod a UUID, while a static pod has a hash. A backup job can use the same names.
        let is_static = uid.split('-').map(str::len).ne([8, 4, 4, 4, 12]);
        if !is_static || !pod.contains("etcd") || pod.starts_with("etcd-events") {
            continue;
        }
        let directory = format!("/var/log/pods/{name}/etcd");
        let mut logs = Vec::new();
        for file in machine.list(&directory).await.unwrap_or_default() {
            let path = format!("{directory}/{file}");
            if let Some(Ok(restarts)) = file.strip_suffix(".log").map(str::parse)
                && let Ok(metadata) = machine.metadata(&path).await
            {
                logs.push(PodLog {
                    pod: format!("kube-system/{pod}"),
                    restarts,
                    path,
                    modified: metadata.modified(),
                });
            }
        }
        logs.sort_by_key(|log| log.restarts);
        pods.push(logs);
    }
    let last_write = |logs: &Vec<PodLog>| logs.iter().map(|log| log.modified).max();
    pods.into_iter().max_by_key(last_write).unwrap_or_default()
}

/// Reads the end of a pod's newest log. A crash-looping etcd that has just restarted has not logged its
/// error yet, so the log of the run that crashed is then included.
pub(super) async fn pod_tail(machine: &dyn Machine, logs: &[PodLog]) -> Option<LogTail> {
    let (newest, older) = logs.split_last()?;
    let tail = file_tail(machine, &newest.path).await?;
    if let Some(previous) = older.last().filter(|it| it.restarts + 1 == newest.restarts)
        && tail.lines.len() < STARTUP_LINES
        && !shows_crash(&tail)
        && let Some(mut both) = file_tail(machine, &previous.path).await
    {
        both.lines.extend_from_slice(&tail.lines);
        if shows_crash(&both) {
            return Some(both);
        }
    }
    Some(tail)
}

/// Whether the log ends with a crash, or with a restart after one that has no result yet.
fn shows_crash(tail: &LogTail) -> bool {
    etcd_logs::catalogue().is_ok_and(|catalogue| {
        let scan = catalogue.scan(tail.lines.iter().map(String::as_str));
        scan.is_ok_and(|scan| catalogue.diagnose(&scan).state == MemberState::Crashed)
    })
}

pub(super) fn crash_signature(tail: &LogTail) -> Option<&'static etcd_logs::Signature> {
    let catalogue = etcd_logs::catalogue().ok()?;
    let diagnosis =
        catalogue.diagnose(&catalogue.scan(tail.lines.iter().map(String::as_str)).ok()?);
    catalogue.get(
        &diagnosis
            .cause
            .filter(|_| diagnosis.state == MemberState::Crashed)?
            .id,
    )
}

/// Returns what RKE2 logged after its etcd pod last ran, if that explains more than the pod's log. The journal
/// does not show etcd's starts, so an older panic in it would look current.
pub(super) async fn crash_outside_pod(
    machine: &dyn Machine,
    journal: &LogTail,
    logs: &[PodLog],
) -> Option<LogTail> {
    let since = logs.last().map_or(0, |it| it.modified.as_second());
    let time = |line: &String| line.split(' ').next()?.parse::<Timestamp>().ok();
    let lines = journal
        .lines
        .iter()
        .skip_while(|line| time(line).is_none_or(|it| it.as_second() < since));
    let recent = LogTail {
        source: journal.source.clone(),
        lines: lines.cloned().collect(),
    };
    // Without etcd, RKE2 also exits with errors that are only symptoms.
    let cause =
        crash_signature(&recent).filter(|it| it.origin != etcd_logs::Origin::Other && !it.echo)?;
    let in_pod = pod_tail(machine, logs)
        .await
        .as_ref()
        .and_then(crash_signature);
    in_pod
        .is_none_or(|it| cause.rank < it.rank)
        .then_some(recent)
}

/// Reads the last lines of a file, in the format that the container runtime wrote.
pub async fn file_tail(machine: &dyn Machine, path: &str) -> Option<LogTail> {
    let size_bytes = machine.metadata(path).await.ok()?.size_bytes;
    let offset = size_bytes.saturating_sub(TAIL_BYTES);
    let bytes = machine.read_range(path, offset, TAIL_BYTES).await.ok()?;
    let text = String::from_utf8_lossy(&bytes);
    // A read from the middle of the file can start inside a line.
    let complete_lines = text.lines().skip(usize::from(offset > 0));
    Some(LogTail {
        source: match machine.is_local() {
            true => path.to_owned(),
            false => format!("{path} on {}", machine.name()),
        },
        lines: complete_lines.map(str::to_owned).collect(),
    })
}
