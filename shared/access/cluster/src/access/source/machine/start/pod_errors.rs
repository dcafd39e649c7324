// SPDX-License-Identifier: Apache-2.0

//! Reads the errors of the kubelet and the runtime about a member's own static pod.

use machine::{Machine, cri};
use model::{Break, StartFault};

use super::super::logs::{self, PodLog};
use super::evidence::{ScriptError, log_lines, recognize};
use super::kubelet::{SOURCE, STARTED};
use crate::access::nodes::Installation;

/// Returns the last error about the pod, unless etcd itself has failed since.
pub(super) async fn pod_error(
    machine: &dyn Machine,
    installation: &Installation,
    manifest: &str,
    log_file: &str,
) -> Result<Option<(Break, Option<String>)>, ScriptError> {
    let starts = logs::pod_logs(machine).await;
    let names = pod_names(installation.config.name(), starts.last());
    let Some(name) = names.first() else {
        return Ok(None);
    };
    let labels = [
        ("io.kubernetes.pod.namespace", "kube-system"),
        ("io.kubernetes.pod.name", name.as_str()),
        ("io.kubernetes.container.name", "etcd"),
    ];
    let pattern = pattern(&names);
    let (file, runtime, log) = tokio::join!(
        machine.metadata(manifest),
        cri::inspect(machine, &labels),
        log_lines(machine, "kubelet", log_file, &pattern),
    );
    let Ok(edited) = file.map(|file| file.changed()) else {
        return Ok(None);
    };
    let of_this_kubelet = log
        .iter()
        .flatten()
        .rev()
        .take_while(|line| !line.contains(STARTED));
    // A back-off only follows an error of the container, which the runtime or etcd's log has.
    let errors = Vec::from_iter(
        of_this_kubelet
            .take_while(|line| !line.contains("CrashLoopBackOff"))
            .map(|line| recognize(SOURCE, line, StartFault::StartFailed)),
    );
    if let Some((found, value)) = errors
        .iter()
        .take(3)
        .find(|(found, _)| found.fault != StartFault::StartFailed)
    {
        return Ok(Some((found.clone().indirectly(), value.clone())));
    }
    let last_run = runtime
        .and_then(|it| it.last_termination)
        .filter(|run| run.finished_at >= Some(edited));
    if let Some(message) = last_run.and_then(|run| run.message) {
        return Ok(Some(recognize(
            "the container runtime",
            &message,
            StartFault::StartFailed,
        )));
    }
    log?;
    // A kubelet logs many passing errors, so one that is not known counts only if it repeats or etcd never ran.
    let is_lasting = errors.len() > 2 || starts.last().is_none_or(|log| log.modified < edited);
    let last = errors.into_iter().next().filter(|_| is_lasting);
    Ok(last.map(|(found, value)| (found.of_last_attempt(), value)))
}

/// The names that the pod may have, the most likely first. The kubelet calls it `etcd-NODE`. kubeadm names
/// the member after the node, and RKE2 adds a random suffix of eight digits.
fn pod_names(member: &str, last_start: Option<&PodLog>) -> Vec<String> {
    let logged = last_start.and_then(|log| log.pod.strip_prefix("kube-system/"));
    let mut names = Vec::from_iter(logged.map(str::to_owned));
    if let Some((node, suffix)) = member.rsplit_once('-')
        && suffix.len() == 8
        && suffix.chars().all(|c| c.is_ascii_hexdigit())
    {
        names.push(format!("etcd-{node}"));
    }
    names.push(format!("etcd-{}", member.to_lowercase()));
    // Anything else is not a pod's name, and would have a meaning in the pattern.
    names.retain(|name| {
        name.chars()
            .all(|c| c.is_ascii_alphanumeric() || "-.".contains(c))
    });
    names
}

/// Selects the kubelet's starts, and its errors about these pods or etcd's manifest.
fn pattern(names: &[String]) -> String {
    let pod = format!("({})", names.join("|").replace('.', r"\."));
    format!(
        r#"(Error syncing pod|[Aa]dmit|[Aa]dmission|Predicate failed).*(kube-system/{pod}[\"( ]|"{pod}_kube-system)|MountVolume.*failed.* pod \\?"{pod}\\?"|(process|read) manifest file.*/etcd\.yaml|{STARTED}"#
    )
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    /// The pattern is for the node's grep.
    fn is_selected(member: &str, line: &str) -> bool {
        let script = r#"printf '%s\n' "$1" | grep -qaE "$0""#;
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", script, &pattern(&pod_names(member, None)), line]);
        shell.status().unwrap().success()
    }

    #[test]
    fn only_errors_about_the_members_own_pod_are_selected() {
        for line in [
            r#""Error syncing pod, skipping" err="ErrImagePull" pod="kube-system/POD" podUID="1""#,
            r#"Error syncing pod 5f1c ("POD_kube-system(5f1c)"), skipping: failed"#,
            r#""Predicate failed on Pod" pod="kube-system/POD" err="Node didn't have enough resource""#,
            r#"Error: MountVolume.SetUp failed for volume "data" (UniqueName: "x") pod "POD" (UID: "1")"#,
            r#"err="MountVolume.SetUp failed for volume \"data\" (UniqueName: \"x\") pod \"POD\" (UID""#,
        ] {
            for member in ["n2", "N2", "n2-0a1b2c3d"] {
                assert!(
                    is_selected(member, &line.replace("POD", "etcd-n2")),
                    "{line}"
                );
            }
            for other in [
                "etcd-backup-29012345-x7k2p",
                "etcd-0",
                "etcd-events-n2",
                "etcd-n2-backup",
                "etcd-n22",
            ] {
                assert!(
                    !is_selected("n2", &line.replace("POD", other)),
                    "{other}: {line}"
                );
            }
        }
    }
}
