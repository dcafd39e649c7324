// SPDX-License-Identifier: Apache-2.0

//! Reads a node's addresses, certificates and settings files, for the diagnosis and its printed commands.

use std::collections::BTreeMap;

use etcd_api::certificate_facts;
use futures_util::future::join_all;
use kubernetes::pod_from_yaml;
use machine::Machine;
use machine::systemd::{Unit, UnitError, inherited_etcd_variable};
use model::{
    ACTIVE_MANIFEST, CertificateFile, CertificateRole, Distribution, EtcdConfig, HostAddress,
    HostFacts, Place, RequestFiles, STOPPED_MANIFEST, SigningFiles,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::access::nodes::Installation;

pub(super) const API_SERVER_MANIFEST: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";

/// The files in which kubeadm writes a control-plane node's address.
const KUBEADM_FILES: &[&str] = &[
    ACTIVE_MANIFEST,
    STOPPED_MANIFEST,
    API_SERVER_MANIFEST,
    "/etc/kubernetes/admin.conf",
    "/etc/kubernetes/super-admin.conf",
    "/etc/kubernetes/kubelet.conf",
    "/etc/kubernetes/controller-manager.conf",
    "/etc/kubernetes/scheduler.conf",
    "/var/lib/kubelet/kubeadm-flags.env",
    "/etc/default/kubelet",
    "/etc/sysconfig/kubelet",
];

struct CertificatePaths<'a> {
    role: CertificateRole,
    path: &'a str,
    key: Option<&'a str>,
    ca: Option<&'a str>,
}

/// Returns `None` if etcd was only found as a process, because it may
/// then have its own network and files.
pub(super) async fn read(machine: &dyn Machine, installation: &Installation) -> Option<HostFacts> {
    if installation.file.starts_with("/proc/") {
        return None;
    }
    let (
        addresses,
        (certificates, empty_certificates),
        settings_files,
        setting_places,
        unchecked,
        server,
    ) = tokio::join!(
        addresses(machine),
        certificates(machine, installation),
        settings_files(machine, installation),
        setting_places(machine, installation),
        unchecked_settings(machine, installation),
        installation.rancher_server(machine)
    );
    let is_unit_understood = !installation.unit_files.is_empty() && unchecked.is_none();
    Some(HostFacts {
        addresses,
        certificates,
        empty_certificates,
        settings_files,
        setting_places,
        moved_manifests: installation.moved_manifests.clone(),
        unit: installation.unit.clone(),
        server: server.map(|it| it.facts()),
        unchecked_settings: unchecked.map(|reason| reason.to_string()),
        unit_forces_new_cluster: is_unit_understood
            .then(|| installation.config.is_true("force-new-cluster")),
        ..HostFacts::default()
    })
}

async fn unchecked_settings(
    machine: &dyn Machine,
    installation: &Installation,
) -> Option<UnitError> {
    let units = Unit::list(machine, &[installation.unit.as_deref()?]).await;
    let Ok(units) = units else {
        return Some(UnitError::new("`systemctl show`", "failed"));
    };
    let unit = units.first()?;
    let (change, variable) = tokio::join!(
        unit.unloaded_change(machine),
        inherited_etcd_variable(machine)
    );
    change.or(variable)
}

/// It is empty if they cannot be read.
pub(crate) async fn addresses(machine: &dyn Machine) -> Vec<HostAddress> {
    let output = machine.run(&["ip", "-oneline", "address", "show"]).await;
    parse_addresses(&String::from_utf8_lossy(&output.unwrap_or_default().stdout))
}

/// Parses the global addresses in `ip address`, except kube-proxy's Service addresses.
fn parse_addresses(text: &str) -> Vec<HostAddress> {
    // A line starts like `2: eth0 inet 10.0.0.5/24 scope global`.
    let parse = |line: &str| {
        let words: Vec<_> = line.split_whitespace().collect();
        let (interface, address) = (words.get(1)?, words.get(3)?.split('/').next()?);
        let is_node_address = *interface != "kube-ipvs0" && words.contains(&"global");
        Some(HostAddress {
            address: address.parse().ok().filter(|_| is_node_address)?,
            interface: (*interface).to_owned(),
        })
    };
    text.lines().filter_map(parse).collect()
}

/// Lists the configuration files that may contain the node's address.
async fn settings_files(machine: &dyn Machine, installation: &Installation) -> Vec<String> {
    let candidates = match installation.distribution {
        Some(Distribution::Kubeadm) => KUBEADM_FILES,
        Some(Distribution::Rke2) => &["/etc/rancher/rke2/config.yaml"],
        Some(Distribution::K3s) => &["/etc/rancher/k3s/config.yaml"],
        _ => {
            // A unit's files often hold no URL, and some belong to a package.
            let has_url = async |path: &String| {
                let text = machine.read_text(path).await.ok()?;
                text.lines().any(sets_url).then(|| path.clone())
            };
            let files = join_all(installation.unit_files.iter().map(has_url)).await;
            return files.into_iter().flatten().collect();
        }
    };
    let existing = async |path: &&str| machine.exists(path).await.then(|| (*path).to_owned());
    let files = join_all(candidates.iter().map(existing)).await;
    files.into_iter().flatten().collect()
}

/// Finds the lines that set each flag: as an argument, a variable or a key of a configuration file.
async fn setting_places(
    machine: &dyn Machine,
    installation: &Installation,
) -> BTreeMap<String, Vec<Place>> {
    let paths = match installation.distribution {
        Some(Distribution::Kubeadm) => std::slice::from_ref(&installation.file),
        _ => &installation.unit_files,
    };
    let texts = join_all(paths.iter().map(|path| machine.read_text(path))).await;
    let mut places: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (path, text) in paths.iter().zip(texts) {
        let text = text
            .unwrap_or_default()
            .to_lowercase()
            .replace("etcd_", "--")
            .replace('_', "-");
        for (line, content) in (1..)
            .zip(text.lines())
            .filter(|(_, content)| !content.trim_start().starts_with(['#', ';']))
        {
            let words = content.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
            let key = content.split_once(':').map(|(key, _)| key);
            for flag in words
                .filter_map(|word| word.strip_prefix("--"))
                .chain(key)
                .filter(|flag| installation.config.get(flag).is_some())
            {
                places.entry(flag.to_owned()).or_default().push(Place {
                    path: path.clone(),
                    line,
                });
            }
        }
    }
    places
}

/// Whether a line sets a URL, or a bare address from which URLs may be built.
fn sets_url(line: &str) -> bool {
    let line = line.trim();
    let value = line.rsplit('=').next().unwrap_or_default();
    !line.starts_with(['#', ';'])
        && !line.starts_with("Documentation")
        && (line.contains("://") || value.trim_matches('"').parse::<std::net::IpAddr>().is_ok())
}

/// Returns the configured certificates, and the paths of etcd's empty or truncated certificate files.
async fn certificates(
    machine: &dyn Machine,
    installation: &Installation,
) -> (Vec<CertificateFile>, Vec<String>) {
    // `EtcdConfig` serves only as a parser for kube-apiserver's flags here.
    let text = machine.read_text(API_SERVER_MANIFEST).await;
    let spec = text.ok().and_then(|text| pod_from_yaml(&text)?.spec);
    let containers = spec.iter().flat_map(|spec| &spec.containers);
    let words = containers.flat_map(|container| container.command.iter().chain(&container.args));
    let api_server = EtcdConfig::from_command(words.flatten().map(String::as_str), []);
    let to_load = configured_paths(installation, &api_server);
    let files = join_all(to_load.iter().map(|paths| load_certificate(machine, paths))).await;
    let mut empty_paths = Vec::new();
    for (paths, file) in to_load.iter().zip(&files) {
        let path = paths.path.to_owned();
        let is_for_etcd = paths.role != CertificateRole::ApiServer;
        if file.is_none()
            && is_for_etcd
            && !empty_paths.contains(&path)
            && let Ok(text) = machine.read_text(&path).await
            && !text.contains("-----END CERTIFICATE-----")
        {
            empty_paths.push(path);
        }
    }
    (files.into_iter().flatten().collect(), empty_paths)
}

/// Lists the certificates of etcd, the API server and this tool, followed by etcd's CAs.
fn configured_paths<'a>(
    installation: &'a Installation,
    api_server: &'a EtcdConfig,
) -> Vec<CertificatePaths<'a>> {
    use CertificateRole::{ApiServer, Ca, Client, Peer, Server};
    let etcd = &installation.config;
    let peer_flags = ["peer-cert-file", "peer-key-file", "peer-trusted-ca-file"];
    let client_flags = ["etcd-certfile", "etcd-keyfile", "etcd-cafile"];
    let serving_flags = ["tls-cert-file", "tls-private-key-file", "client-ca-file"];
    let configured = [
        (etcd, Server, ["cert-file", "key-file", "trusted-ca-file"]),
        (etcd, Peer, peer_flags),
        (api_server, Client, client_flags),
        (api_server, ApiServer, serving_flags),
    ];
    let mut to_load = Vec::new();
    for (config, role, [cert_flag, key_flag, ca_flag]) in configured {
        if let Some(path) = config.get(cert_flag) {
            to_load.push(CertificatePaths {
                role,
                path,
                key: config.get(key_flag),
                ca: config.get(ca_flag),
            });
        }
    }
    // The client certificate that this tool uses. On kubeadm it is that of the health check.
    if let Some([ca, path, key]) = &installation.certificates
        && to_load.iter().all(|known| known.path != path)
    {
        to_load.push(CertificatePaths {
            role: Client,
            path,
            key: Some(key.as_str()),
            ca: Some(ca.as_str()),
        });
    }
    let etcd_certificates = to_load.iter().filter(|paths| paths.role != ApiServer);
    let mut authorities: Vec<_> = etcd_certificates.filter_map(|paths| paths.ca).collect();
    authorities.sort_unstable();
    authorities.dedup();
    to_load.extend(authorities.into_iter().map(|path| CertificatePaths {
        role: Ca,
        path,
        key: None,
        ca: Some(path),
    }));
    to_load
}

/// Parses a certificate, and finds the files with which it could be issued again.
async fn load_certificate(
    machine: &dyn Machine,
    paths: &CertificatePaths<'_>,
) -> Option<CertificateFile> {
    // No flag names the CA's key, so try the usual names: `ca-key.pem` or `ca.key`.
    let ca_key = paths.ca.and_then(|ca| match ca.strip_suffix(".pem") {
        Some(stem) => Some(format!("{stem}-key.pem")),
        None => Some(format!("{}.key", ca.strip_suffix(".crt")?)),
    });
    let existing_ca_key = async {
        machine.metadata(ca_key.as_ref()?).await.ok()?;
        ca_key
    };
    let changed_at = async {
        match paths.role {
            CertificateRole::Ca => Some(machine.metadata(paths.path).await.ok()?.changed()),
            _ => None,
        }
    };
    let (text, existing_ca_key, changed_at) =
        tokio::join!(machine.read_text(paths.path), existing_ca_key, changed_at);
    let text = text.ok()?;
    let chain = CertificateDer::pem_slice_iter(text.as_bytes()).map_while(Result::ok);
    let mut chain: Vec<_> = chain
        .filter_map(|der| certificate_facts(&der).ok())
        .collect();
    // A bundle can keep an expired CA beside its successor.
    if paths.role == CertificateRole::Ca {
        chain.sort_by_key(|facts| std::cmp::Reverse(facts.not_after));
    }
    // Only a file with one PEM block can be issued again. The printed openssl command writes one
    // certificate, so a chain, a bundle or a key in the same file would be lost.
    let can_be_reissued = text.matches("-----BEGIN ").count() == 1;
    let (mut request, mut signing) = (None, None);
    if can_be_reissued && let Some(ca) = paths.ca {
        // Any node can make a signing `request`, but `signing` needs the CA's key on this node.
        request = Some(RequestFiles {
            key: paths.key.map(str::to_owned),
            ca: ca.to_owned(),
        });
        signing = existing_ca_key.map(|ca_key| SigningFiles {
            // A CA's entry has no `key`, because its key is `ca_key`.
            key: paths.key.map_or_else(|| ca_key.clone(), str::to_owned),
            ca: ca.to_owned(),
            ca_key,
        });
    }
    Some(CertificateFile {
        role: paths.role,
        path: paths.path.to_owned(),
        facts: chain.into_iter().next()?,
        changed_at,
        request,
        signing,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_machine_s_own_global_addresses_are_read() {
        let text = "1: lo    inet 127.0.0.1/8 scope host lo\\       valid_lft forever\n\
                    2: eth0    inet 10.0.0.5/24 brd 10.0.0.255 scope global dynamic eth0\\  valid_lft 8sec\n\
                    2: eth0    inet6 2001:db8::5/64 scope global \\       valid_lft forever\n\
                    2: eth0    inet6 fe80::1/64 scope link \\       valid_lft forever\n\
                    3: tun0    inet 10.8.0.6 peer 10.8.0.5/32 scope global tun0\n\
                    4: kube-ipvs0    inet 10.96.0.1/32 scope global kube-ipvs0\n";
        let found = parse_addresses(text);
        let found: Vec<_> = found
            .iter()
            .map(|entry| format!("{} {}", entry.interface, entry.address))
            .collect();
        assert_eq!(
            found,
            ["eth0 10.0.0.5", "eth0 2001:db8::5", "tun0 10.8.0.6"]
        );
    }
}
