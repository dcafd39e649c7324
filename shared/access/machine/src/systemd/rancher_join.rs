// SPDX-License-Identifier: Apache-2.0

//! The settings in which a joining RKE2 or k3s server must match its peer.
//!
//! The list is k3s's `CriticalControlArgs` (pkg/daemons/config/types.go). A server compares these settings
//! only when it has no data, so a difference goes unnoticed until a server has to join again. The entry for
//! `servicelb` is left out: k3s stores that setting outside this struct, so it is never compared.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use model::Distribution;

use super::{RancherServer, SettingSource};

/// Settings with their defaults. A default of `false` marks a boolean.
const COMMON_SETTINGS: [(&str, &str); 6] = [
    ("cluster-domain", "cluster.local"),
    ("disable-cloud-controller", "false"),
    ("egress-selector-mode", "agent"),
    ("embedded-registry", "false"),
    ("secrets-encryption-provider", "aescbc"),
    ("supervisor-metrics", "false"),
];
/// RKE2 ignores these, or always sets them itself (rke2, pkg/cli/cmds/server.go and pkg/rke2/rke2.go).
const K3S_SETTINGS: [(&str, &str); 6] = [
    ("disable-helm-controller", "false"),
    ("disable-network-policy", "false"),
    ("flannel-backend", "vxlan"),
    ("flannel-external-ip", "false"),
    ("flannel-ipv6-masq", "false"),
    ("secrets-encryption", "false"),
];
/// With these values of `cloud-provider-name`, RKE2 disables its own cloud controller.
const RKE2_CLOUD_PROVIDERS: [&str; 2] = ["rancher-vsphere", "harvester"];

/// A setting that differs, with its value on the joining server (`own`) and on the `peer`.
#[derive(Debug, PartialEq, Eq)]
pub struct Mismatch {
    pub setting: &'static str,
    pub own: String,
    pub peer: String,
}

impl RancherServer {
    /// Returns the settings that would prevent this server from joining through `peer`.
    pub fn mismatches(&self, peer: &Self) -> Vec<Mismatch> {
        std::iter::zip(self.critical_settings(), peer.critical_settings())
            .filter(|(own, peer)| own != peer)
            .map(|((setting, own), (_, peer))| Mismatch { setting, own, peer })
            .collect()
    }

    /// The value of one of the settings that all servers share, or its default.
    pub fn shared_setting(&self, key: &str) -> Option<String> {
        let mut settings = self.critical_settings().into_iter();
        settings.find(|it| it.0 == key).map(|it| it.1)
    }

    /// Returns the settings that must match, in a fixed order. Defaults are filled in and values
    /// are normalized, so that two spellings of one value compare equal.
    fn critical_settings(&self) -> Vec<(&'static str, String)> {
        let node_address = self.list_entries("node-ip").into_iter().next();
        let is_ipv6 = node_address.is_some_and(|address| address.contains(':'));
        let (default_pods, default_services) = match is_ipv6 {
            true => ("fd00:42::/56", "fd00:43::/112"),
            false => ("10.42.0.0/16", "10.43.0.0/16"),
        };
        let addresses = |key, default: &str| {
            let mut entries = self.list_entries(key);
            if entries.is_empty() {
                entries = default.split(',').collect();
            }
            let canonical = |text: &str| normalize(text).unwrap_or_else(|| text.to_owned());
            Vec::from_iter(entries.into_iter().map(canonical)).join(",")
        };
        let services = addresses("service-cidr", default_services);
        // By default, the DNS service has the tenth address of each service range.
        let tenth = |range: &str| nth_address(range, 10).unwrap_or_else(|| range.to_owned());
        let dns = Vec::from_iter(services.split(',').map(tenth));
        let mut settings = vec![
            ("cluster-cidr", addresses("cluster-cidr", default_pods)),
            ("service-cidr", services),
            ("cluster-dns", addresses("cluster-dns", &dns.join(","))),
        ];
        let is_k3s = self.distribution == Distribution::K3s;
        let provider = self.get("cloud-provider-name").unwrap_or_default();
        let has_provider = !is_k3s && RKE2_CLOUD_PROVIDERS.contains(&provider);
        let k3s_only: &[(&str, &str)] = if is_k3s { &K3S_SETTINGS } else { &[] };
        for &(key, default) in COMMON_SETTINGS.iter().chain(k3s_only) {
            let value = self.get(key).unwrap_or(default);
            let value = match (key, default) {
                ("disable-cloud-controller", _) if has_provider => "true".to_owned(),
                (_, "false") => is_true(value).to_string(),
                _ => value.to_owned(),
            };
            settings.push((key, value));
        }
        settings
    }

    /// The value of a flag in `kube-apiserver-arg`.
    pub fn api_server_flag(&self, name: &str) -> Option<&str> {
        let entries = self.list_entries("kube-apiserver-arg").into_iter();
        entries.rev().find_map(|it| {
            it.trim_start_matches('-')
                .strip_prefix(name)?
                .strip_prefix('=')
        })
    }

    /// The entries of a list. Flags add to the value from the files.
    fn list_entries(&self, key: &'static str) -> Vec<&str> {
        let flags = self
            .occurrences(key)
            .filter(|(_, source)| **source == SettingSource::Flag);
        let from_files = self.value_from_files(key).into_iter();
        let values = from_files.chain(flags.map(|(value, _)| value));
        // A value is either separated by commas or a JSON array.
        let entries = values.flat_map(|value| value.split(['[', ']', '"', ',', ' ']));
        entries.filter(|entry| !entry.is_empty()).collect()
    }
}

/// Accepts the spellings of Go's flags and of YAML 1.1.
fn is_true(value: &str) -> bool {
    matches!(
        value.to_lowercase().as_str(),
        "true" | "t" | "1" | "yes" | "y" | "on"
    )
}

/// Returns the canonical form of a valid address or range, such as `10.43.0.0/16` for `10.43.1.2/16`.
fn normalize(text: &str) -> Option<String> {
    let Some((_, prefix)) = text.split_once('/') else {
        return Some(text.parse::<IpAddr>().ok()?.to_string());
    };
    let prefix: u32 = prefix.parse().ok()?;
    Some(format!("{}/{prefix}", nth_address(text, 0)?))
}

/// Counts from the start of a valid range: address 10 of `10.43.1.2/16` is `10.43.0.10`.
fn nth_address(range: &str, index: u32) -> Option<String> {
    let (address, prefix) = range.split_once('/')?;
    let prefix: u32 = prefix.parse().ok()?;
    Some(match address.parse::<IpAddr>().ok()? {
        IpAddr::V4(address) => {
            let network = address.to_bits() & !u32::MAX.checked_shr(prefix).unwrap_or(0);
            Ipv4Addr::from_bits(network.checked_add(index)?).to_string()
        }
        IpAddr::V6(address) => {
            let network = address.to_bits() & !u128::MAX.checked_shr(prefix).unwrap_or(0);
            Ipv6Addr::from_bits(network.checked_add(index.into())?).to_string()
        }
    })
}
