// SPDX-License-Identifier: Apache-2.0

//! Rules for duplicate, invalid or unapplied etcd manifests in the static pod directory.

use base::shell::quote;
use etcd_logs::redact_setting;
use model::{Distribution, EtcdConfig, ManifestFile, ManifestFolder};
use planner::Need;

use crate::report::{Finding, Severity, Subject};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "manifests",
    rules: &[EXTRA_MANIFEST, INVALID_MANIFEST, NOT_APPLIED],
    check,
};

const EXTRA_MANIFEST: Rule = Rule {
    id: "manifest-extra",
    title: "the static pod directory has a second etcd manifest",
    severity: Severity::Warning,
    rank: rank::CAUSE + 8,
    condition: "more than one file in the static pod directory defines an etcd pod",
    authority: "Kubernetes (kubelet reads every file that does not begin with a dot)",
    meaning: "The kubelet runs every file there, including a copy such as etcd.yaml.backup.",
    need: Need::NodeRepair,
    remedy: "Compare the data paths in the files, because etcd may be using those of the copy. Then \
             move the copy out of that directory; renaming it is not enough.",
    reference: "https://github.com/kubernetes/kubeadm/issues/2823",
};
pub(super) const INVALID_MANIFEST: Rule = Rule {
    id: "manifest-unreadable",
    title: "the etcd manifest is not a valid pod",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 8,
    condition: "a file in the static pod directory is named after etcd but does not define a pod",
    authority: "Kubernetes (kubelet)",
    meaning: "The kubelet ignores the file, so etcd is not restarted after the running pod exits.",
    need: Need::NodeRepair,
    remedy: "Fix a copy outside the static pod directory, then move it in.",
    reference: "https://kubernetes.io/docs/tasks/configure-pod-container/static-pod/",
};
const NOT_APPLIED: Rule = Rule {
    id: "manifest-not-applied",
    title: "the running pod differs from the etcd manifest",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "a flag differs between the manifest and the pod",
    authority: "kubectl-etcd",
    meaning: "The kubelet is down, has rejected the change, or uses another file.",
    need: Need::Attention,
    remedy: "Check the kubelet on that node.",
    reference: "https://kubernetes.io/docs/tasks/configure-pod-container/static-pod/",
};

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for folder in &view.observation.manifest_folders {
        let member = member_of(view, folder);
        let name = folder.node.as_deref().unwrap_or("this node").to_owned();
        let subject = member.map_or(Subject::Node { name }, MemberView::subject);
        let mut faults = Vec::from_iter(extra_manifests(view, folder, subject.clone()));
        // On kops, the files named after etcd run etcd-manager, so they are not reported as invalid.
        let mut breaks = view.presumed_members().filter_map(MemberView::start_break);
        let is_reported = breaks.any(|found| {
            folder
                .files
                .iter()
                .any(|file| file.problem.as_ref() == Some(&found.message))
        });
        if view
            .observation
            .distribution()
            .is_none_or(Distribution::has_one_etcd_manifest)
            && !is_reported
        {
            for file in &folder.files {
                if let Some(problem) = &file.problem {
                    let path = format!("{}/{}", folder.path.trim_end_matches('/'), file.name);
                    let cause = "the kubelet cannot parse it";
                    let finding = INVALID_MANIFEST.finding(subject.clone(), cause);
                    faults.push(finding.with_evidence(path, problem));
                }
            }
        }
        for mut finding in faults {
            // A healthy member has no failure for the file to explain, so do not rank it as a cause.
            if member.is_some_and(|member| member.health.is_healthy()) {
                finding.rank = rank::INDEPENDENT;
            }
            findings.push(finding);
        }
        findings.extend(member.and_then(|member| unapplied_manifest(folder, member)));
    }
}

fn member_of<'a, 'b>(
    view: &'b ClusterView<'a>,
    folder: &ManifestFolder,
) -> Option<&'b MemberView<'a>> {
    let by_node = view.members.iter().find(|member| {
        let node = member.observed.node.as_ref();
        folder.node.is_some() && node.map(|node| &node.name) == folder.node.as_ref()
    });
    let configs = folder.files.iter().filter_map(|file| file.config.as_ref());
    let names = Vec::from_iter(configs.filter_map(|config| config.get("name")));
    let is_named = |member: &MemberView<'_>| names.contains(&member.observed.label.as_str());
    by_node.or_else(|| view.members.iter().find(|member| is_named(member)))
}

/// Whether two manifests share a data directory or a port. A separate etcd for events shares neither.
fn manifests_conflict(one: &ManifestFile, other: &ManifestFile) -> bool {
    let (Some(one), Some(other)) = (&one.config, &other.config) else {
        return false;
    };
    let share_port = |flag: &str, default: &str| {
        let ports = |config: &EtcdConfig| -> Vec<String> {
            let urls = config.get(flag).unwrap_or(default);
            let urls = urls.split(',').filter_map(|url| url.rsplit_once(':'));
            urls.map(|(_, port)| port.to_owned()).collect()
        };
        let others = ports(other);
        ports(one).iter().any(|port| others.contains(port))
    };
    let share_data_dir =
        one.get("data-dir").is_some() && one.get("data-dir") == other.get("data-dir");
    share_data_dir
        || share_port("listen-client-urls", "http://localhost:2379")
        || share_port("listen-peer-urls", "http://localhost:2380")
}

fn extra_manifests(
    view: &ClusterView<'_>,
    folder: &ManifestFolder,
    subject: Subject,
) -> Option<Finding> {
    // A file has a `config` only if it defines an etcd pod.
    let etcd_manifests = || folder.files.iter().filter(|file| file.config.is_some());
    let names: Vec<&str> = etcd_manifests()
        .filter(|file| {
            etcd_manifests().any(|other| other.name != file.name && manifests_conflict(file, other))
        })
        .map(|file| file.name.as_str())
        .collect();
    if names.len() < 2 {
        return None;
    }
    let path = folder.path.trim_end_matches('/');
    let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
    let main_manifest = "etcd.yaml";
    if !names.contains(&main_manifest) {
        let cause = "the kubelet runs all of them, and none is named etcd.yaml";
        let finding = EXTRA_MANIFEST
            .finding(subject, cause)
            .with_evidence(&folder.path, names.join(", "))
            .with_remedy("Keep the correct one and move the others out of that directory.");
        return Some(finding);
    }
    let copies = Vec::from_iter(names.iter().copied().filter(|n| *n != main_manifest));
    let move_out = |name: &&str| {
        let file = quote(&format!("{path}/{name}"));
        let command = format!("mv --no-clobber {file} {}", quote(&format!("{parent}/")));
        view.commands().on_node(folder.node.as_deref(), &command)
    };
    let cause = format!(
        "the kubelet may run {} instead of etcd.yaml",
        copies.join(", ")
    );
    let finding = EXTRA_MANIFEST.finding(subject, cause);
    let files = Vec::from_iter(etcd_manifests().filter(|it| names.contains(&it.name.as_str())));
    if files.iter().any(|it| it.data_dir != files[0].data_dir) {
        return Some(with_data_directories(finding, &files));
    }
    Some(
        finding
            .with_evidence(&folder.path, names.join(", "))
            .with_script(
                view.effects(planner::Effect::Cure, member_of(view, folder)),
                copies.iter().map(move_out),
            ),
    )
}

/// Prints no command, because moving a file could restart etcd on older or empty data.
fn with_data_directories(mut finding: Finding, files: &[&ManifestFile]) -> Finding {
    finding.cause += ", and they use different data directories";
    for file in files {
        let directory = match &file.data_dir {
            Some(path) => format!("the data is in {path:?}"),
            None => "the data is on no host path".to_owned(),
        };
        finding = finding.with_evidence(&file.name, directory);
    }
    finding.with_remedy(
        "Find the directory with the current data, which `kubectl etcd-health db DIRECTORY` shows on the node. \
         Make etcd.yaml use that one before you move the other files out of the static pod directory.",
    )
}

/// Whether a setting comes from a variable that the kubelet sets for a Service called etcd. For example,
/// `ETCD_SERVICE_HOST` is read as `service-host`, which is not an etcd setting.
fn is_service_variable(name: &str) -> bool {
    name == "port" || name.starts_with("port-") || name.starts_with("service-")
}

/// Reports the flags that differ between etcd.yaml and the pod, if the pod's flags are known.
fn unapplied_manifest(folder: &ManifestFolder, member: &MemberView<'_>) -> Option<Finding> {
    let process = member.observed.process.as_ref()?;
    let file = folder.files.iter().find(|file| file.name == "etcd.yaml")?;
    let (in_file, in_pod) = (file.config.as_ref()?, &process.config);
    if in_pod == &EtcdConfig::default() {
        return None;
    }
    let mut names: Vec<&String> = in_file.flags.keys().chain(in_pod.flags.keys()).collect();
    names.sort_unstable();
    names.dedup();
    let changed: Vec<String> = names
        .into_iter()
        .filter(|name| in_file.get(name) != in_pod.get(name) && !is_service_variable(name))
        .map(|name| {
            let shown = |config: &EtcdConfig| {
                let value = config.get(name);
                value.map_or_else(|| "nothing".to_owned(), |value| redact_setting(name, value))
            };
            let (in_file, in_pod) = (shown(in_file), shown(in_pod));
            format!("--{name}: {in_file} in the file, {in_pod} in the pod")
        })
        .collect();
    if changed.is_empty() {
        return None;
    }
    let path = format!("{}/{}", folder.path.trim_end_matches('/'), file.name);
    let finding = NOT_APPLIED.finding(member.subject(), "the kubelet has not applied the file");
    Some(finding.with_evidence(path, changed.join("; ")))
}
