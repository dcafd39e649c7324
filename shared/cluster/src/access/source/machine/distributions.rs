// SPDX-License-Identifier: Apache-2.0

//! Where each distribution keeps etcd's configuration and client certificates.

use diagnosis::model::{Distribution, EtcdConfig};
use futures_util::FutureExt as _;
use futures_util::future::join_all;

use super::installation::Installation;
use super::manifest_folder::etcd_config;
use super::process::{RunningServer, read_config_file, running_servers};
use crate::access::container::certificate_paths;
use crate::access::one_cluster::of_one_cluster;
use crate::machine::Machine;

/// How far to look. Each level includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Search {
    /// The files of a known distribution.
    Distributions,
    /// An etcd service, which need not be the one that a kubeconfig leads to.
    Services,
    /// Any etcd process, even one in a kind node. Only for a machine that the user named.
    Processes,
}

/// Finds the machine's etcd, whether or not it is running.
pub async fn find_installation(machine: &dyn Machine, search: Search) -> Option<Installation> {
    use Distribution::{Etcdadm, K3s, Kubespray, Rke2};
    // Over ssh every read is a round trip, so all are tried at once. The first match wins.
    let known = join_all([
        kubeadm(machine).boxed(),
        rancher(machine, Rke2, "rke2", "rke2-server").boxed(),
        rancher(machine, K3s, "k3s", "k3s").boxed(),
        environment_file(machine, Some(Kubespray), "/etc/etcd.env").boxed(),
        rke1(machine).boxed(),
        environment_file(machine, Some(Etcdadm), "/etc/etcd/etcd.env").boxed(),
        canonical(machine).boxed(),
        k0s(machine).boxed(),
    ]);
    let known = known.await.into_iter().flatten().next();
    if known.is_some() || search == Search::Distributions {
        return known;
    }
    let (running, debian, rpm) = tokio::join!(
        process(machine, search),
        environment_file(machine, None, "/etc/default/etcd"),
        environment_file(machine, None, "/etc/etcd/etcd.conf"),
    );
    running.or(debian).or(rpm)
}

/// The last two paths are where a replacement keeps the manifest while the member is stopped.
async fn kubeadm(machine: &dyn Machine) -> Option<Installation> {
    for file in [
        "/etc/kubernetes/manifests/etcd.yaml",
        "/etc/kubernetes/kubectl-etcd/etcd.yaml.new",
        "/etc/kubernetes/kubectl-etcd/etcd.yaml.stopped",
    ] {
        let text = machine.read_text(file).await;
        let Some(config) = text.ok().as_deref().and_then(etcd_config) else {
            continue;
        };
        // kubeadm mounts its `certificatesDir` at the same path in the pod.
        let ca = config.get("trusted-ca-file");
        let (directory, ca) = ca
            .and_then(|ca| ca.rsplit_once('/'))
            .unwrap_or(("/etc/kubernetes/pki/etcd", "ca.crt"));
        return Some(Installation {
            distribution: Some(Distribution::Kubeadm),
            file: file.to_owned(),
            certificates: Some(client_files(directory, ca, "healthcheck-client")),
            config,
        });
    }
    None
}

async fn rancher(
    machine: &dyn Machine,
    distribution: Distribution,
    name: &str,
    unit: &str,
) -> Option<Installation> {
    let directory = rancher_data_dir(machine, name, unit).await;
    let directory = directory.unwrap_or_else(|| format!("/var/lib/rancher/{name}"));
    let server = format!("{}/server", directory.trim_end_matches('/'));
    let file = format!("{server}/db/etcd/config");
    Some(Installation {
        distribution: Some(distribution),
        config: read_config_file(machine, "", &file).await?,
        certificates: Some(client_files(
            &format!("{server}/tls/etcd"),
            "server-ca.crt",
            "client",
        )),
        file,
    })
}

/// A flag in the unit overrides the configuration files, which override the environment.
async fn rancher_data_dir(machine: &dyn Machine, name: &str, unit: &str) -> Option<String> {
    machine
        .metadata(&format!("/etc/rancher/{name}"))
        .await
        .ok()?;
    let service = format!("/etc/systemd/system/{unit}.service");
    let text = machine.read_text(&service).await.unwrap_or_default();
    let lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    let mut words = lines
        .flat_map(|line| line.split([' ', '\t', '=', '\\', '\'', '"']))
        .filter(|word| !word.is_empty())
        .skip_while(|word| *word != "ExecStart")
        .skip_while(|word| !matches!(*word, "--data-dir" | "-d"));
    if let Some(directory) = words.nth(1) {
        return Some(directory.to_owned());
    }
    let main = format!("/etc/rancher/{name}/config.yaml");
    let mut files = vec![main.clone()];
    for file in machine.list(&format!("{main}.d")).await.unwrap_or_default() {
        if file.ends_with(".yaml") || file.ends_with(".yml") {
            files.push(format!("{main}.d/{file}"));
        }
    }
    while let Some(file) = files.pop() {
        let config = read_config_file(machine, "", &file).await;
        if let Some(directory) = config.and_then(|mut config| config.flags.remove("data-dir")) {
            return Some(directory);
        }
    }
    let wanted = format!("{}_DATA_DIR", name.to_uppercase());
    for file in [
        format!("{service}.env"),
        format!("/etc/sysconfig/{unit}"),
        format!("/etc/default/{unit}"),
    ] {
        if let Some(directory) = variable(&read_assignments(machine, &file).await, &wanted) {
            return Some(directory);
        }
    }
    None
}

async fn environment_file(
    machine: &dyn Machine,
    distribution: Option<Distribution>,
    file: &str,
) -> Option<Installation> {
    let environment = read_assignments(machine, file).await;
    let mut config = EtcdConfig::from_command([], environment.iter().map(String::as_str));
    if let Some(path) = &config.config_file {
        config = read_config_file(machine, "", path).await?;
    }
    let certificates = certificates(machine, "", &environment, &config).await;
    (!config.flags.is_empty()).then(|| Installation {
        distribution,
        file: file.to_owned(),
        config,
        certificates,
    })
}

/// RKE1 keeps only certificates on disk, named after the address with dashes (rke, pki/pki.go).
/// Every node has those of all members, and any of them works for a client.
async fn rke1(machine: &dyn Machine) -> Option<Installation> {
    let directory = "/etc/kubernetes/ssl";
    let names = machine.list(directory).await.ok()?;
    let dashed = names
        .iter()
        .filter_map(|name| name.strip_prefix("kube-etcd-")?.strip_suffix("-key.pem"))
        .find(|dashed| names.contains(&format!("kube-etcd-{dashed}.pem")))?;
    let url = format!(
        "--advertise-client-urls=https://{}:2379",
        dashed.replace('-', ".")
    );
    let file = format!("{directory}/kube-etcd-{dashed}.pem");
    let key = format!("{directory}/kube-etcd-{dashed}-key.pem");
    Some(Installation {
        distribution: Some(Distribution::Rke1),
        config: EtcdConfig::from_command([url.as_str()], []),
        certificates: Some([format!("{directory}/kube-ca.pem"), file.clone(), key]),
        file,
    })
}

/// The snap keeps one flag on each line.
async fn canonical(machine: &dyn Machine) -> Option<Installation> {
    let file = "/var/snap/k8s/common/args/etcd";
    let flags = read_assignments(machine, file).await;
    let config = EtcdConfig::from_command(flags.iter().map(String::as_str), []);
    let certificates = certificates(machine, "", &[], &config).await;
    (!flags.is_empty()).then(|| Installation {
        distribution: Some(Distribution::Canonical),
        file: file.to_owned(),
        config,
        certificates,
    })
}

/// k0s generates etcd's flags at every start and does not store them.
async fn k0s(machine: &dyn Machine) -> Option<Installation> {
    let data = "/var/lib/k0s/etcd";
    machine.metadata(data).await.ok()?;
    Some(Installation {
        distribution: Some(Distribution::K0s),
        file: data.to_owned(),
        config: EtcdConfig::from_command(
            [
                "--data-dir",
                data,
                "--listen-client-urls=https://127.0.0.1:2379",
            ],
            [],
        ),
        certificates: Some(client_files(
            "/var/lib/k0s/pki",
            "etcd/ca.crt",
            "apiserver-etcd-client",
        )),
    })
}

async fn process(machine: &dyn Machine, search: Search) -> Option<Installation> {
    let mut servers = running_servers(machine).await.ok()?;
    let is_service = |server: &RunningServer| server.unit.iter().any(|unit| unit.contains("etcd"));
    servers.retain(|server| search == Search::Processes || is_service(server));
    let configs: Vec<&EtcdConfig> = servers.iter().map(|server| &server.config).collect();
    let index = of_one_cluster(&configs, &[])
        .iter()
        .position(|is_meant| *is_meant)?;
    let server = servers.swap_remove(index);
    let root = format!("/proc/{}/root", server.pid);
    Some(Installation {
        distribution: None,
        file: format!("/proc/{}", server.pid),
        certificates: certificates(machine, &root, &server.environment, &server.config).await,
        config: server.config,
    })
}

fn client_files(directory: &str, ca: &str, pair: &str) -> [String; 3] {
    [ca, &format!("{pair}.crt"), &format!("{pair}.key")].map(|name| format!("{directory}/{name}"))
}

/// The first candidate whose key exists, or else the last, so that the error names a configured file.
async fn certificates(
    machine: &dyn Machine,
    root: &str,
    environment: &[String],
    config: &EtcdConfig,
) -> Option<[String; 3]> {
    let mut last = None;
    for paths in certificate_paths(|name| variable(environment, name), config) {
        let [_, _, key] = last.insert(paths.map(|path| format!("{root}{path}")));
        if machine.exists(key).await {
            break;
        }
    }
    last
}

fn variable(environment: &[String], name: &str) -> Option<String> {
    let mut pairs = environment.iter().rev();
    pairs.find_map(|pair| Some(pair.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
}

/// The `NAME=value` lines of a file, without comments and quotes.
async fn read_assignments(machine: &dyn Machine, file: &str) -> Vec<String> {
    let text = machine.read_text(file).await.unwrap_or_default();
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    lines
        .filter(|line| !line.starts_with(['#', ';']))
        .filter_map(|line| line.split_once('='))
        .map(|(name, value)| format!("{}={}", name.trim(), value.trim().trim_matches(['"', '\''])))
        .collect()
}
