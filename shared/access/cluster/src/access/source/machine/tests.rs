// SPDX-License-Identifier: Apache-2.0

//! Each node here is a directory tree with the files, `/proc` included, that the real one has.

use std::fs;

use machine::LocalMachine;
use model::{Distribution, ProcessKind, ProcessObservation, ProcessState};
use net::{Pem, TlsMaterial};
use tempfile::TempDir;

use super::process::{read_server, unit_from_cgroups};
use super::{
    InstallationSearch, find_installation, logs, manifest_folder, process_state, running_servers,
};

const MANIFEST: (&str, &str) = (
    "/etc/kubernetes/manifests/etcd.yaml",
    "apiVersion: v1\nkind: Pod\nmetadata:\n  name: etcd\nspec:\n  containers:\n  - name: etcd\n    \
     command:\n    - etcd\n    - --name=cp1\n    - --advertise-client-urls=https://10.0.0.1:2379\n",
);
const CONFIG: &str = "name: cp1\nadvertise-client-urls: https://10.0.0.1:2379\n";
const RKE2: &str = "/var/lib/rancher/rke2/server/db/etcd/config";
const ENVIRONMENT: &str = "# a comment\r\nETCD_NAME=cp1\r\nETCD_ADVERTISE_CLIENT_URLS=\"https://10.0.0.1:2379\"\r\n\
     ETCD_TRUSTED_CA_FILE=/ca\r\nETCD_PEER_CERT_FILE=/peer.crt\r\nETCD_PEER_KEY_FILE=/peer.key\r\n";
const POD_LOG: (&str, &str) = (
    "/var/log/pods/kube-system_etcd-cp1_01/etcd/12.log",
    "panic\n",
);

type Files<'a> = &'a [(&'a str, &'a str)];

fn node(files: Files<'_>) -> (LocalMachine, TempDir) {
    let root = tempfile::tempdir().unwrap();
    for (path, text) in files {
        let file = root.path().join(&path[1..]);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }
    (LocalMachine::with_root(root.path()), root)
}

async fn only_process(files: Files<'_>) -> ProcessObservation {
    let (machine, _root) = node(files);
    let installation = find_installation(&machine, InstallationSearch::Processes).await;
    let mut found = process_state::processes(&machine, &installation.unwrap()).await;
    assert_eq!(found.len(), 1, "{found:?}");
    found.remove(0)
}

#[tokio::test]
async fn each_distribution_is_recognized_while_etcd_is_down() {
    use Distribution::*;
    let minikube = format!(
        "{}    - --trusted-ca-file=/minikube/etcd/ca.crt\n",
        MANIFEST.1
    );
    let (moved, moved_key) = (
        ("/d/server/db/etcd/config", CONFIG),
        "/d/server/tls/etcd/client.key",
    );
    let snap = "--advertise-client-urls=\"https://10.0.0.1:2379\"\n--trusted-ca-file=/ca\n--cert-file=/c\n--key-file=/k\n";
    let rke1_key = "/etc/kubernetes/ssl/kube-etcd-10-0-0-1-key.pem";
    #[rustfmt::skip]
    let cases: [(Distribution, Files<'_>, &str); 10] = [
        (Kubeadm, &[MANIFEST], "/etc/kubernetes/pki/etcd/healthcheck-client.key"),
        (Kubeadm, &[(MANIFEST.0, &minikube)], "/minikube/etcd/healthcheck-client.key"),
        (Rke2, &[(RKE2, CONFIG)], "/var/lib/rancher/rke2/server/tls/etcd/client.key"),
        (Rke2, &[moved, ("/etc/rancher/rke2/config.yaml", "data-dir: /old"),
                 ("/etc/rancher/rke2/config.yaml.d/50.yaml", r#"{"data-dir": "/d/"}"#)], moved_key),
        (K3s, &[(&RKE2.replace("rke2", "k3s"), CONFIG)], "/var/lib/rancher/k3s/server/tls/etcd/client.key"),
        (Kubespray, &[("/etc/etcd.env", ENVIRONMENT)], "/peer.key"),
        (Etcdadm, &[("/etc/etcd/etcd.env", ENVIRONMENT)], "/peer.key"),
        (Canonical, &[("/var/snap/k8s/common/args/etcd", snap)], "/k"),
        (K0s, &[("/var/lib/k0s/etcd/member/snap/db", "")], "/var/lib/k0s/pki/apiserver-etcd-client.key"),
        (Rke1, &[(rke1_key, ""), (&rke1_key.replace("-key", ""), "")], rke1_key),
    ];
    for (distribution, files, key) in cases {
        let found = find_installation(&node(files).0, InstallationSearch::Distributions).await;
        let found = found.unwrap_or_else(|| panic!("{files:?}"));
        let host = if distribution == K0s {
            "127.0.0.1"
        } else {
            "10.0.0.1"
        };
        assert_eq!(found.distribution, Some(distribution));
        assert_eq!(
            found.endpoints()[0].to_string(),
            format!("https://{host}:2379")
        );
        assert_eq!(found.certificates.unwrap()[2], key);
    }
}

#[tokio::test]
async fn an_etcd_without_a_distribution_is_found_only_by_a_wider_search() {
    let process = ("/proc/7/cmdline", "/usr/bin/etcd\0--name=a\0");
    let cases: [(Files<'_>, _); 4] = [
        (
            &[("/etc/default/etcd", "# ETCD_NAME=a\n")],
            [false, false, false],
        ),
        (&[("/etc/default/etcd", ENVIRONMENT)], [false, true, true]),
        (
            &[
                process,
                ("/proc/7/cgroup", "0::/system.slice/etcd.service\n"),
            ],
            [false, true, true],
        ),
        (&[process], [false, false, true]),
    ];
    for (files, expected) in cases {
        let searches = [
            InstallationSearch::Distributions,
            InstallationSearch::Services,
            InstallationSearch::Processes,
        ];
        for (search, expected) in searches.into_iter().zip(expected) {
            let found = find_installation(&node(files).0, search).await;
            assert_eq!(found.is_some(), expected, "{files:?} {search:?}");
        }
    }
    assert_eq!(
        unit_from_cgroups("0::/system.slice/docker.service/docker/0123\n"),
        None
    );
}

#[tokio::test]
async fn given_certificates_replace_those_that_cannot_be_read() {
    let (machine, _root) = node(&[MANIFEST]);
    let found = find_installation(&machine, InstallationSearch::Distributions)
        .await
        .unwrap();
    let pem = Some(Pem {
        origin: "mine".to_owned(),
        text: Vec::new(),
    });
    let mut given = TlsMaterial::default();
    let error = found.read_client_tls(&machine, &given).await.unwrap_err();
    assert!(error.message().contains("ca.crt"), "{error}");
    given.ca.clone_from(&pem);
    assert!(found.read_client_tls(&machine, &given).await.is_err());
    (given.cert, given.key) = (pem.clone(), pem);
    assert_eq!(
        found.read_client_tls(&machine, &given).await.unwrap(),
        given
    );
}

#[tokio::test]
async fn a_crashing_static_pod_is_reported_with_its_own_newest_log() {
    for installation in [MANIFEST, (RKE2, CONFIG)] {
        let pod = only_process(&[
            installation,
            ("/var/log/pods/kube-system_etcd-cp1_01/etcd/3.log", "old\n"),
            POD_LOG,
            (
                "/var/log/pods/kube-system_etcd-events-cp1_01/etcd/0.log",
                "other\n",
            ),
            ("/var/log/pods/tenant_etcd-0_01/etcd/0.log", "other\n"),
        ])
        .await;
        assert_eq!(pod.name, "kube-system/etcd-cp1");
        assert_eq!(
            (pod.state, pod.restart_count),
            (ProcessState::Restarting, Some(12))
        );
        assert_eq!(pod.config.get("name"), Some("cp1"));
        assert_eq!(pod.log.value().unwrap().lines, ["panic"]);
    }
}

#[tokio::test]
async fn a_crash_is_reported_until_the_next_start_has_a_result() {
    let recorded = include_str!("../../../../../../../tests/fixtures/logs/3.5.16/multiref.log");
    let (start, _) = recorded.split_once("panic: freepages").unwrap();
    let ready = r#"{"level":"info","ts":"2026-11-22T11:00:00Z","caller":"embed/serve.go:1","msg":"ready to serve client requests"}"#;
    let serving = format!("{start}{ready}\n");
    let previous = POD_LOG.0.replace("12.log", "11.log");
    for (newest, expected) in [("", true), (start, true), (&serving, false)] {
        let pod = only_process(&[MANIFEST, (&previous, recorded), (POD_LOG.0, newest)]).await;
        let text = pod.log.value().unwrap().lines.concat();
        assert_eq!(text.contains("panic: freepages"), expected, "{newest}");
    }
}

#[tokio::test]
async fn a_removed_pod_does_not_hide_the_logs_of_the_current_one() {
    let (machine, root) = node(&[POD_LOG]);
    let removed = root
        .path()
        .join("var/log/pods/kube-system_etcd-cp1_02/etcd");
    fs::create_dir_all(&removed).unwrap();
    std::os::unix::fs::symlink("/nowhere", removed.join("0.log")).unwrap();
    assert_eq!(logs::pod_logs(&machine).await[0].path, POD_LOG.0);
}

#[tokio::test]
async fn a_process_is_identified_by_its_config_file() {
    let process = only_process(&[
        (RKE2, CONFIG),
        ("/proc/7/cmdline", &format!("etcd\0--config-file={RKE2}\0")),
        ("/proc/7/stat", "7 (etcd) T 1"),
        (&format!("/proc/7/root{RKE2}"), CONFIG),
    ])
    .await;
    assert_eq!(process.config.get("name"), Some("cp1"));
    assert_eq!(
        (process.kind, process.state),
        (ProcessKind::LocalProcess, ProcessState::Paused)
    );
}

#[tokio::test]
async fn proxies_and_other_programs_are_not_servers() {
    let (machine, _root) = node(&[
        ("/proc/1/cmdline", "etcd\0grpc-proxy\0start\0"),
        ("/proc/2/cmdline", "/bin/etcd\0gateway\0start\0"),
        ("/proc/3/cmdline", "etcdctl\0--name=a\0"),
        ("/proc/4/cmdline", "sh\0-c\0etcd --name=a\0"),
        ("/proc/5/cmdline", "etcd\0--data-dir\0gateway\0"),
        ("/proc/5/environ", "ETCD_NAME=a\0"),
    ]);
    let servers = running_servers(&machine).await.unwrap();
    let found: Vec<_> = servers
        .iter()
        .map(|s| (s.pid, s.config.get("name")))
        .collect();
    assert_eq!(found, [(5, Some("a"))]);
}

#[tokio::test]
async fn a_process_that_exits_is_never_reported_without_its_settings() {
    let machine = LocalMachine::with_root("/".as_ref());
    for _ in 0..200 {
        // This stand-in for etcd exits when its input is closed.
        let mut child = std::process::Command::new("cat")
            .env("ETCD_NAME", "a")
            .stdin(std::process::Stdio::piped())
            .spawn()
            .unwrap();
        let pid = child.id();
        let has_name = async || {
            let server = read_server(&machine, pid).await?;
            Some(server.config.get("name") == Some("a"))
        };
        while has_name().await != Some(true) {}
        drop(child.stdin.take());
        while let Some(has_name) = has_name().await {
            assert!(has_name);
        }
        child.wait().unwrap();
    }
}

#[tokio::test]
async fn a_container_of_another_cluster_is_left_out() {
    let stored = |name: &str, port: u16| {
        let url = format!("ETCD_ADVERTISE_CLIENT_URLS=https://10.0.0.1:{port}");
        let container = serde_json::json!({
            "Name": name, "Path": "etcd", "Args": [], "State": {"Running": true}, "Config": {"Env": [url]},
        });
        container.to_string()
    };
    let container = only_process(&[
        ("/etc/etcd.env", ENVIRONMENT),
        (
            "/var/lib/docker/containers/a/config.v2.json",
            &stored("/main", 2379),
        ),
        (
            "/var/lib/docker/containers/b/config.v2.json",
            &stored("/events", 2383),
        ),
    ])
    .await;
    assert_eq!(
        (&*container.name, container.state),
        ("main", ProcessState::Exited)
    );
}

#[tokio::test]
async fn every_manifest_counts_unless_it_is_hidden() {
    let (machine, _root) = node(&[
        ("/m/etcd.yaml", MANIFEST.1),
        ("/m/etcd.yaml.backup", MANIFEST.1),
        ("/m/.etcd.yaml.swp", MANIFEST.1),
        ("/m/etcd-old.yaml", "apiVersion: [\n"),
        ("/m/kube-apiserver.yaml", "kind: Pod\n"),
        ("/m/etcd-backup.yaml", &MANIFEST.1.replace("etcd", "backup")),
    ]);
    let files = manifest_folder::load(&machine, "/m").await.unwrap().files;
    let found: Vec<_> = files
        .iter()
        .map(|f| (&*f.name, f.problem.is_none()))
        .collect();
    assert_eq!(
        found,
        [
            ("etcd-old.yaml", false),
            ("etcd.yaml", true),
            ("etcd.yaml.backup", true)
        ]
    );
}

#[tokio::test]
async fn the_log_of_a_backup_job_is_not_that_of_the_member() {
    let job =
        "/var/log/pods/kube-system_etcd-cp1-x7k2p_3f2b8c1e-1111-4222-8333-444455556666/etcd/0.log";
    let (machine, _root) = node(&[(job, "saved\n")]);
    assert_eq!(logs::pod_logs(&machine).await, []);
}
