// SPDX-License-Identifier: Apache-2.0

//! Detects how etcd is installed on a machine, from the files in which each distribution keeps its
//! configuration and client certificates. `--via local` and `--ssh` do this first on each node.

use etcd_api::config::{certificate_paths, in_target_cluster, may_share_cluster};
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use machine::systemd::{EtcdService, LastStart, RancherServer, Unit};
use machine::{Machine, systemd};
use model::{Distribution, EtcdConfig};

use super::manifest_folder::etcd_config;
use super::process::{RunningServer, read_config_file, running_servers};
use crate::access::nodes::Installation;

/// The path prefix for files that are read directly, and not through `/proc/PID/root`.
const NO_ROOT: &str = "";

/// Which kinds of etcd installation to look for. Each level includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InstallationSearch {
    /// The files of a known distribution.
    Distributions,
    /// An etcd systemd service, which may be unrelated to the kubeconfig's cluster.
    Services,
    /// Any etcd process, even one in a kind node. Only for a machine that the user named.
    Processes,
}

/// Finds the machine's etcd, whether or not it is running.
pub async fn find_installation(
    machine: &dyn Machine,
    search: InstallationSearch,
) -> Option<Installation> {
    use Distribution::{Etcdadm, K3s, Kubespray, Rke2};
    // Over ssh every read is a round trip, so all are tried at once. The earliest match in the list wins.
    let detected = join_all([
        detect_kubeadm(machine).boxed(),
        detect_rancher(machine, Rke2, &["rke2-server.service"]).boxed(),
        detect_rancher(machine, K3s, &["k3s.service", "k3s-*.service"]).boxed(),
        detect_env_file(machine, Some(Kubespray), "/etc/etcd.env").boxed(),
        detect_rke1(machine).boxed(),
        detect_env_file(machine, Some(Etcdadm), "/etc/etcd/etcd.env").boxed(),
        detect_canonical(machine).boxed(),
        detect_k0s(machine).boxed(),
    ]);
    let detected = detected.await.into_iter().flatten().next();
    // kubespray and etcdadm run etcd as a plain systemd service, whose unit is still to be found.
    let may_be_service = match &detected {
        Some(detected) => matches!(detected.distribution, Some(Kubespray | Etcdadm)),
        None => search != InstallationSearch::Distributions,
    };
    if !may_be_service {
        return detected;
    }
    let (running, debian, rpm) = tokio::join!(
        from_running_process(machine, search),
        detect_env_file(machine, /* distribution */ None, "/etc/default/etcd"),
        detect_env_file(machine, /* distribution */ None, "/etc/etcd/etcd.conf"),
    );
    match with_systemd_unit(machine, detected.or(running).or(debian).or(rpm)).await {
        // A package may have been installed only for its etcdctl.
        Some(package) if package.config.has_only_local_peers() && package.unit.is_some() => {
            Box::pin(super::moved_manifests::detect(machine))
                .await
                .or(Some(package))
        }
        None => Box::pin(super::moved_manifests::detect(machine)).await,
        installation => installation,
    }
}

/// Starts the reads that [`find_installation`] makes last, for a machine that remembers their results.
pub async fn read_ahead(machine: &dyn Machine) {
    let service = async {
        let units = EtcdService::candidates(machine).await;
        join_all(units.iter().map(async |unit| {
            let name = [unit.name()];
            let _ = tokio::join!(
                EtcdService::load(machine, unit),
                Unit::list(machine, &name),
                unit.unloaded_change(machine)
            );
        }))
        .await;
    };
    let _ = tokio::join!(
        service,
        from_running_process(machine, InstallationSearch::Processes),
        machine.read_text("/etc/default/etcd"),
        machine.read_text("/etc/etcd/etcd.conf"),
        machine.exists("/var/run/docker.sock"),
        machine.read_text(super::host::API_SERVER_MANIFEST),
        super::logs::pod_logs(machine)
    );
}

/// Adds the systemd unit to an installation that was found, or finds an installation from its unit.
async fn with_systemd_unit(
    machine: &dyn Machine,
    installation: Option<Installation>,
) -> Option<Installation> {
    let units = EtcdService::candidates(machine).await;
    let loaded = join_all(units.iter().map(|unit| EtcdService::load(machine, unit))).await;
    let (mut services, mut unparsed_units) = (Vec::new(), Vec::new());
    for (unit, service) in units.iter().zip(loaded) {
        match service {
            Ok(service) => {
                // An installed package leaves a unit behind even if it is unused.
                let is_configured = service
                    .config
                    .flags
                    .contains_key("initial-advertise-peer-urls");
                let is_in_use = is_configured
                    || unit.get("ActiveState") != "inactive"
                    || machine.exists(&service.config.data_dir()).await;
                // Without a peer URL, nothing ties the unit to an etcd that runs outside it.
                let is_same_etcd = |etcd: &Installation| {
                    may_share_cluster(&etcd.config, &service.config)
                        && (is_configured
                            || etcd.unit.as_deref() == Some(unit.name())
                            || !etcd.file.starts_with("/proc/") && etcd.distribution.is_none())
                };
                if is_in_use && installation.as_ref().is_none_or(is_same_etcd) {
                    services.push((unit, service));
                }
            }
            Err(_) => unparsed_units.push(unit.name()),
        }
    }

    // Running units come first, and then enabled ones.
    services.sort_by_key(|(unit, _)| (unit.is_down(), unit.get("UnitFileState") != "enabled"));
    let configs = Vec::from_iter(services.iter().map(|(_, service)| &service.config));
    let Some(index) = first_in_main_cluster(&configs) else {
        // The state and the log of a unit are useful even if it cannot be interpreted.
        let Some(mut installation) = installation else {
            return Box::pin(from_broken_unit(machine, &units, &unparsed_units)).await;
        };
        let standard_unit = ["etcd.service", "etcd-member.service"]
            .into_iter()
            .find(|name| unparsed_units.contains(name));
        installation.unit = installation.unit.or(standard_unit.map(str::to_owned));
        return Some(installation);
    };
    let (unit, service) = services.swap_remove(index);
    let environment = &service.environment;
    let environment_files = unit.environment_files().map(|(path, _)| path);
    let files = unit
        .files()
        .chain(environment_files)
        .chain(service.wrapper_files());
    let config_file = service.config.config_file.as_deref();
    Some(Installation {
        moved_manifests: Vec::new(),
        unit_files: files.chain(config_file).map(str::to_owned).collect(),
        distribution: installation.and_then(|installation| installation.distribution),
        file: unit.get("FragmentPath").to_owned(),
        unit: Some(unit.name().to_owned()),
        certificates: find_client_files(machine, NO_ROOT, environment, &service.config).await,
        config: service.config,
    })
}

/// Identifies the member of a unit that does not run and cannot be loaded, so that its fault can be reported.
async fn from_broken_unit(
    machine: &dyn Machine,
    units: &[Unit],
    unparsed: &[&str],
) -> Option<Installation> {
    let runs_etcd = |unit: &Unit| {
        unit.name() == "etcd.service"
            || unit
                .programs("ExecStart")
                .any(|path| path.ends_with("/etcd"))
    };
    let unit = units.iter().find(|unit| {
        unparsed.contains(&unit.name()) && unit.get("ActiveState") != "active" && runs_etcd(unit)
    })?;
    let mut environment = Vec::from_iter(unit.get("Environment").split(' ').map(str::to_owned));
    for (path, _) in unit.environment_files() {
        environment.extend(systemd::parse_environment_file(
            &machine.read_text(path).await.unwrap_or_default(),
        ));
    }
    let mut command = unit.get("ExecStart").to_owned();
    // A wrapper's settings are not in the unit, but etcd logged them.
    let error = EtcdService::load(machine, unit).await.err();
    if error.is_some_and(|error| error.is_in_wrapper())
        && let Some(start) = LastStart::read(machine, unit).await
    {
        (command, environment) = (start.arguments.join(" "), start.environment);
    }
    let config = super::start::remaining_settings(machine, &command, &environment).await?;
    Some(Installation {
        unit: Some(unit.name().to_owned()),
        file: unit.get("FragmentPath").to_owned(),
        certificates: find_client_files(machine, NO_ROOT, &environment, &config).await,
        config,
        ..Installation::default()
    })
}

/// Reads kubeadm's manifest, or the copy that a replacement keeps while the member is stopped.
async fn detect_kubeadm(machine: &dyn Machine) -> Option<Installation> {
    let files = [
        model::ACTIVE_MANIFEST,
        "/etc/kubernetes/kubectl-etcd/etcd.yaml.new",
        model::STOPPED_MANIFEST,
    ];
    let texts = join_all(files.map(|file| machine.read_text(file))).await;
    let parsed = files.iter().zip(&texts).find_map(|(file, text)| {
        Some(kubeadm_installation(
            file,
            etcd_config(text.as_ref().ok()?)?,
        ))
    });
    if parsed.is_some() {
        return parsed;
    }
    let (file, text) = files
        .into_iter()
        .zip(texts)
        .find_map(|(file, text)| Some((file, text.ok()?)))?;
    let config = Box::pin(super::start::remaining_settings(machine, &text, &[])).await?;
    Some(kubeadm_installation(file, config))
}

pub(super) fn kubeadm_installation(file: &str, config: EtcdConfig) -> Installation {
    // kubeadm mounts its `certificatesDir` at the same path in the pod.
    let ca = config.get("trusted-ca-file");
    let (directory, ca) = ca
        .and_then(|ca| ca.rsplit_once('/'))
        .unwrap_or(("/etc/kubernetes/pki/etcd", "ca.crt"));
    Installation {
        distribution: Some(Distribution::Kubeadm),
        file: file.to_owned(),
        certificates: Some(client_files(directory, ca, "healthcheck-client")),
        config,
        ..Installation::default()
    }
}

/// Detects an RKE2 or k3s server that runs etcd.
async fn detect_rancher(
    machine: &dyn Machine,
    distribution: Distribution,
    unit_patterns: &[&str],
) -> Option<Installation> {
    let defaults = RancherServer::with_defaults(distribution);
    let config_directory = format!("/etc/rancher/{}", defaults.program());
    let default_data = defaults.data_path("server");
    let (has_config, has_data) = tokio::join!(
        machine.exists(&config_directory),
        machine.exists(&default_data)
    );
    if !has_config && !has_data {
        return None;
    }
    let mut units = match has_config {
        true => Unit::list(machine, unit_patterns).await.unwrap_or_default(),
        false => Vec::new(),
    };
    // Servers come before agents.
    units.sort_by_key(|unit| !unit.get("ExecStart").contains(" server "));
    // If the settings cannot be loaded with the unit, try without it, and then assume the defaults.
    let server = match RancherServer::load(machine, distribution, units.first()).await {
        Ok(server) => server,
        Err(_) => RancherServer::load(machine, distribution, /* unit */ None)
            .await
            .unwrap_or(defaults),
    };
    let tls_directory = server.data_path("server/tls/etcd");
    let sqlite_file = server.data_path("server/db/state.db");
    let is_etcd_enabled = server.get("datastore-endpoint").is_none()
        && matches!(server.get("disable-etcd"), None | Some("false"));
    let config = match server.etcd_config(machine).await {
        Some(config) => config,
        // Certificates without etcd's data mean that the data was deleted or moved, unless the server uses
        // SQLite (`state.db`) or an external datastore, or has etcd disabled.
        None if machine.exists(&tls_directory).await
            && !machine.exists(&sqlite_file).await
            && is_etcd_enabled =>
        {
            server.etcd_config_without_data(machine).await
        }
        None => return None,
    };
    Some(Installation {
        distribution: Some(distribution),
        file: server.data_path("server/db/etcd/config"),
        unit: units.first().map(|unit| unit.name().to_owned()),
        config,
        certificates: Some(client_files(&tls_directory, "server-ca.crt", "client")),
        ..Installation::default()
    })
}

/// Detects an etcd whose `ETCD_*` variables are in `file`.
async fn detect_env_file(
    machine: &dyn Machine,
    distribution: Option<Distribution>,
    file: &str,
) -> Option<Installation> {
    let environment = systemd::parse_environment_file(&machine.read_text(file).await.ok()?);
    let mut config = EtcdConfig::from_command([], environment.iter().map(String::as_str));
    if let Some(path) = &config.config_file {
        config = read_config_file(machine, NO_ROOT, path).await?;
    }
    let certificates = find_client_files(machine, NO_ROOT, &environment, &config).await;
    (!config.flags.is_empty()).then(|| Installation {
        distribution,
        file: file.to_owned(),
        config,
        certificates,
        ..Installation::default()
    })
}

/// Detects RKE1, which keeps only certificates on disk, named after the address with dashes (rke,
/// pki/pki.go). Every node has those of all members, and any of them works for a client.
async fn detect_rke1(machine: &dyn Machine) -> Option<Installation> {
    let directory = "/etc/kubernetes/ssl";
    let names = machine.list(directory).await.ok()?;
    let dashed_ip = names
        .iter()
        .filter_map(|name| name.strip_circumfix("kube-etcd-", "-key.pem"))
        .find(|dashed_ip| names.contains(&format!("kube-etcd-{dashed_ip}.pem")))?;
    let address = dashed_ip.replace('-', ".");
    let url = format!("--advertise-client-urls=https://{address}:2379");
    let file = format!("{directory}/kube-etcd-{dashed_ip}.pem");
    let key = format!("{directory}/kube-etcd-{dashed_ip}-key.pem");
    Some(Installation {
        distribution: Some(Distribution::Rke1),
        config: EtcdConfig::from_command([url.as_str()], []),
        certificates: Some([format!("{directory}/kube-ca.pem"), file.clone(), key]),
        file,
        ..Installation::default()
    })
}

/// Reads the arguments of the Canonical Kubernetes snap, which has one flag on each line.
async fn detect_canonical(machine: &dyn Machine) -> Option<Installation> {
    let file = "/var/snap/k8s/common/args/etcd";
    // Read the `NAME=value` lines, without comments, quotes and a byte order mark.
    let text = machine.read_text(file).await.unwrap_or_default();
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    let flags: Vec<_> = lines
        .filter(|line| !line.starts_with(['#', ';']))
        .filter_map(|line| line.split_once('='))
        .map(|(name, value)| format!("{}={}", name.trim(), value.trim().trim_matches(['"', '\''])))
        .collect();
    let config = EtcdConfig::from_command(flags.iter().map(String::as_str), []);
    let certificates = find_client_files(machine, NO_ROOT, &[], &config).await;
    (!flags.is_empty()).then(|| Installation {
        distribution: Some(Distribution::Canonical),
        unit: Some("snap.k8s.etcd.service".to_owned()),
        file: file.to_owned(),
        config,
        certificates,
        ..Installation::default()
    })
}

/// Assumes the default settings of k0s, which generates etcd's flags and does not store them.
async fn detect_k0s(machine: &dyn Machine) -> Option<Installation> {
    let data = "/var/lib/k0s/etcd";
    machine.metadata(data).await.ok()?;
    let host = machine.read_text("/proc/sys/kernel/hostname").await;
    let host = host.unwrap_or_default();
    let listener = "--listen-client-urls=https://127.0.0.1:2379";
    let certificates = client_files("/var/lib/k0s/pki", "etcd/ca.crt", "apiserver-etcd-client");
    Some(Installation {
        distribution: Some(Distribution::K0s),
        unit: Some("k0scontroller.service".to_owned()),
        file: data.to_owned(),
        config: EtcdConfig::from_command(["--name", host.trim(), "--data-dir", data, listener], []),
        certificates: Some(certificates),
        ..Installation::default()
    })
}

/// Detects etcd from its process. Unless `search` allows any process, it must be an etcd service.
async fn from_running_process(
    machine: &dyn Machine,
    search: InstallationSearch,
) -> Option<Installation> {
    let mut servers = running_servers(machine).await.ok()?;
    let is_service = |server: &RunningServer| server.unit.iter().any(|unit| unit.contains("etcd"));
    servers.retain(|server| search == InstallationSearch::Processes || is_service(server));
    // The engine describes its own containers, which must not hide the machine's etcd.
    if servers.iter().any(RunningServer::is_private_container)
        && machine.exists("/var/run/docker.sock").await
    {
        servers.retain(|server| !server.is_private_container());
    }
    let configs: Vec<&EtcdConfig> = servers.iter().map(|server| &server.config).collect();
    let index = first_in_main_cluster(&configs)?;
    let server = servers.swap_remove(index);
    let root = format!("/proc/{}/root", server.pid);
    let manifests = machine.list("/etc/kubernetes/manifests").await;
    let manifests = manifests.unwrap_or_default();
    let unit = server.unit.as_ref().filter(|_| is_service(&server));
    Some(Installation {
        distribution: manifests.iter().find_map(|name| match name.as_str() {
            "etcd-pod.yaml" => Some(Distribution::OpenShift),
            name => (name.starts_with("etcd-main") && name.ends_with(".manifest"))
                .then_some(Distribution::Kops),
        }),
        unit: unit.map(|unit| format!("{unit}.service")),
        file: format!("/proc/{}", server.pid),
        certificates: find_client_files(machine, &root, &server.environment, &server.config).await,
        config: server.config,
        ..Installation::default()
    })
}

/// Returns the index of the first member of the main cluster, as opposed to one for Kubernetes events.
fn first_in_main_cluster(configs: &[&EtcdConfig]) -> Option<usize> {
    let is_main = in_target_cluster(configs, /* ports */ &[]);
    is_main.iter().position(|is_main| *is_main)
}

/// Returns the paths in `directory` of `ca`, `{pair}.crt` and `{pair}.key`.
fn client_files(directory: &str, ca: &str, pair: &str) -> [String; 3] {
    [ca, &format!("{pair}.crt"), &format!("{pair}.key")].map(|name| format!("{directory}/{name}"))
}

/// Returns the paths of a client's CA, certificate and key: the first set whose key exists, or else
/// the last set, so that an error names a configured file. `root` prefixes each path.
async fn find_client_files(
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
