// SPDX-License-Identifier: Apache-2.0

//! Recognizes the files about etcd in a directory or a support bundle.
//!
//! The layouts come from `rancher2_logs_collector.sh` in rancherlabs/support-tools, `gather_etcd` in
//! openshift/must-gather, `inspect/pod.go` in openshift/oc, `collectors.go` in
//! siderolabs/go-talos-support, and `etcd.py`, `crio.py` and `plugins/__init__.py` in sosreport/sos.

use etcd_logs::{Platform, Section};
use memchr::memmem;

use crate::etcdctl::may_be_etcdctl_output;

pub(crate) const SEARCHED_PATHS_HINT: &str = "\
looked for files that start with etcd's log lines or etcdctl's output, for system logs, and in these places:
  Rancher      podlogs/kube-system-etcd-*, containerlogs/etcd, journald/, etcd/
  must-gather  namespaces/openshift-etcd/pods/*/etcd/, etcd_info/
  Talos        service-logs/etcd.log
  sosreport    sos_commands/etcd/, var/log/pods/*/etcd/";

/// Bundles have other programs' output here. It can quote etcd, or come from an application's own etcd.
const UNRELATED_DIRECTORIES: &[&str] = &[
    "podlogs",
    "containerlogs",
    "podinspect",
    "containerinspect",
    "kubectl",
    "journald",
    "systemlogs",
    "namespaces",
    "cluster-scoped-resources",
    "host_service_logs",
    "service-logs",
    "kubernetes-logs",
    "sos_commands",
    "sos_strings",
    "sos_logs",
    "sos_reports",
    "proc",
    "sys",
    ".git",
];
const UNRELATED_EXTENSIONS: &[&str] = &[
    ".yaml", ".yml", ".md", ".html", ".go", ".sh", ".py", ".pem", ".key", ".crt", ".wal", ".snap",
    ".db", ".journal",
];
const ETCDCTL_COMMANDS: &[&str] = &[
    "memberlist",
    "endpointstatus",
    "endpointhealth",
    "alarmlist",
];

/// What a file's path shows about its contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BundleFileKind<'p> {
    /// The log of etcd or of the service that runs it, with its pod or node if the path shows that.
    Log(Option<&'p str>),
    Etcdctl,
    /// The log of a whole node. It is used only if etcd has no log of its own.
    SystemLog,
    /// The log of an application's etcd, with its pod.
    OtherEtcd(&'p str),
    /// Only the contents can show what it is.
    Unknown,
    Unrelated,
}

pub(crate) fn classify(path: &str) -> BundleFileKind<'_> {
    let parts = Vec::from_iter(path.split('/'));
    let Some((name, directories)) = parts.split_last() else {
        return BundleFileKind::Unrelated;
    };
    let name_starts_with =
        |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
    let is_etcdctl = || {
        let letters = name.replace(['_', '-'], "");
        ETCDCTL_COMMANDS.iter().any(|it| letters.contains(it))
    };
    // macOS stores file attributes in entries that start with "._".
    if name.starts_with("._") || UNRELATED_EXTENSIONS.iter().any(|it| name.ends_with(it)) {
        return BundleFileKind::Unrelated;
    }
    let is_unrelated = |directory: &&str| UNRELATED_DIRECTORIES.contains(directory);
    // The first match decides, so etcd's own places come before the directories that are excluded.
    match directories {
        [.., "etcd" | "etcd_info"] if is_etcdctl() => BundleFileKind::Etcdctl,
        [.., "podlogs"]
            if name_starts_with(&["kube-system-etcd-"]) && !etcd_logs::is_etcd_tool(name) =>
        {
            BundleFileKind::Log(
                name.trim_end_matches("-previous")
                    .strip_prefix("kube-system-"),
            )
        }
        [.., "containerlogs"] if *name == "etcd" => BundleFileKind::Log(None),
        [.., "journald"] if name_starts_with(&["k3s", "rke2-server", "etcd"]) => {
            BundleFileKind::Log(None)
        }
        // must-gather repeats the container's name in the path.
        [parents @ .., pod, "etcd", "etcd", "logs"]
        | [parents @ .., pod, "etcd", "etcd", "logs", "rotated"]
            if parents.ends_with(&["openshift-etcd", "pods"]) =>
        {
            BundleFileKind::Log(Some(pod))
        }
        // A Talos bundle has a directory for each node.
        [node @ .., "service-logs"] if name_starts_with(&["etcd.log"]) => {
            BundleFileKind::Log(node.last().copied())
        }
        // The kubelet names the directory NAMESPACE_POD_UID.
        [.., pod, "etcd"]
            if pod.starts_with("kube-system_") || pod.starts_with("openshift-etcd_") =>
        {
            BundleFileKind::Log(pod.split('_').nth(1))
        }
        [.., "sos_commands" | "sos_strings", "etcd"]
            if name.contains("journalctl") || name.contains("log") =>
        {
            BundleFileKind::Log(None)
        }
        // sos saves the end of a large file under its path with dots for slashes, and links to that.
        [.., "sos_strings", _]
            if name_starts_with(&["var.log.pods.kube-system_", "var.log.pods.openshift-etcd_"])
                && name.contains(".etcd.") =>
        {
            BundleFileKind::Log(name.split('_').nth(1))
        }
        // The kubelet's links, which kind exports, are named POD_NAMESPACE_CONTAINER-ID.log.
        [.., "containers"]
            if name.matches('_').count() == 2
                && name.ends_with(".log")
                && !name.contains("_logs") =>
        {
            let mut parts = name.rsplit_once('-').map_or(*name, |(it, _)| it).split('_');
            let [pod, namespace, container] = [(); 3].map(|()| parts.next().unwrap_or_default());
            container_kind(namespace, pod, container)
        }
        [.., "pods", pod, container]
            if pod.matches('_').count() == 2 && !directories.contains(&"log") =>
        {
            let mut parts = pod.split('_');
            let [namespace, pod] = [(); 2].map(|()| parts.next().unwrap_or_default());
            container_kind(namespace, pod, container)
        }
        [.., "sos_commands" | "sos_strings", "logs"] => BundleFileKind::SystemLog,
        _ if name_starts_with(&[
            "syslog",
            "messages",
            "dmesg",
            "journal.log",
            "kubelet.log",
            "etcd.state",
            "kube-apiserver",
        ]) =>
        {
            BundleFileKind::SystemLog
        }
        // Any container's log may be etcd's, so check its contents even in an excluded directory.
        _ if name_starts_with(&["crictl_logs", "podman_logs", "docker_logs"]) => {
            BundleFileKind::Unknown
        }
        // The kubelet's logs of all other containers, in log/pods/POD/CONTAINER.
        [.., "log", "pods", _, _] => BundleFileKind::Unrelated,
        _ if directories.iter().any(is_unrelated) => BundleFileKind::Unrelated,
        _ if name_starts_with(&["etcd", "k3s", "rke2-server"]) && name.contains(".log") => {
            BundleFileKind::Log(None)
        }
        _ => BundleFileKind::Unknown,
    }
}

fn container_kind<'p>(namespace: &str, pod: &'p str, container: &str) -> BundleFileKind<'p> {
    match Section::of_container(namespace, pod, container) {
        Section::Etcd(_) => BundleFileKind::Log(Some(pod)),
        Section::OtherEtcd(_) => BundleFileKind::OtherEtcd(pod),
        Section::System => BundleFileKind::SystemLog,
        _ => BundleFileKind::Unrelated,
    }
}

/// Returns the platform if the path shows it. Only the layout of Talos is recognized.
pub(crate) fn platform(path: &str) -> Option<Platform> {
    path.contains("service-logs/etcd.log")
        .then_some(Platform::Talos)
}

/// Looks at the start of a file for text that only an etcd server, etcdctl or a dump of several logs has.
pub(crate) fn classify_contents(start: &[u8]) -> BundleFileKind<'static> {
    const MARKERS: &[&str] = &[
        "etcdmain",
        "etcdserver/",
        "rafthttp",
        "mvcc/",
        "embed/",
        "wal/wal.go",
        "raft.node: ",
        " at term ",
        "| etcdserver: ",
        "| mvcc: ",
        "| embed: ",
        "| wal: ",
        " etcd[",
        "go.etcd.io/bbolt",
        "Starting k3s v",
        "Starting rke2 v",
        "==== START logs for container ",
        "\"kind\": \"NodeList\"",
        "==> Audit <==",
        "==> container status <==",
    ];
    // FF FE and FE FF are the byte order marks of UTF-16. Without its zero bytes, it has the same markers.
    let without_zeros: Vec<u8>;
    let text = match start {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
            without_zeros = start.iter().copied().filter(|byte| *byte != 0).collect();
            &without_zeros
        }
        _ => start,
    };
    if MARKERS
        .iter()
        .any(|marker| memmem::find(text, marker.as_bytes()).is_some())
    {
        BundleFileKind::Unknown
    } else if may_be_etcdctl_output(text) {
        BundleFileKind::Etcdctl
    } else {
        BundleFileKind::Unrelated
    }
}
