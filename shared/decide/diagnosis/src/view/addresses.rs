// SPDX-License-Identifier: Apache-2.0

//! Detects members whose nodes have changed their IP addresses. It compares the address in etcd's member list
//! (*listed*), the one in the member's flags (*advertised*) and those that the node has.

use std::net::IpAddr;

use model::url::{host, hosts, is_loopback};
use model::{HostFacts, ProbeErrorKind, ProcessKind, ProcessState};

use super::{ClusterView, MemberView};

/// The interfaces of container networks, whose addresses other nodes do not use for etcd.
const VIRTUAL_INTERFACES: &[&str] = &[
    "br-",
    "cali",
    "cilium",
    "cni",
    "docker",
    "flannel",
    "kube-",
    "nodelocaldns",
    "tunl",
    "virbr",
    "vxlan",
    "weave",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressChange {
    pub old: String,
    /// `None` unless exactly one address of the node can be identified as the new address.
    pub new: Option<String>,
    /// Whether the member's own settings still have the old address.
    pub has_old_settings: bool,
    /// Whether the member list still has the old address.
    pub is_listed_at_old: bool,
}

impl<'a> ClusterView<'a> {
    /// Returns the member's old and new address, or `None` if nothing shows a change.
    pub(crate) fn address_change(&self, member: &MemberView<'_>) -> Option<AddressChange> {
        let listed = hosts(&member.listed()?.peer_urls);
        let advertised = member.configured_hosts("initial-advertise-peer-urls");
        let is_lost = |host: &&String| self.has_lost_address(member, host);
        // Case 1: the member still advertises an address that its node has lost.
        if let Some(old) = advertised.iter().find(is_lost) {
            // The operator may already have changed the member list or a listen URL.
            let listening = member.configured_hosts("listen-peer-urls");
            let mut new_hosts = listed.iter().chain(&listening);
            let chosen = new_hosts.find(|host| member.has_address(host) == Some(true));
            return Some(AddressChange {
                new: chosen.cloned().or_else(|| member.replacement_address(old)),
                has_old_settings: true,
                is_listed_at_old: listed.contains(old),
                old: old.clone(),
            });
        }
        let (old, new) = (listed.first()?, advertised.first()?);
        if is_loopback(new) || advertised.iter().any(|host| listed.contains(host)) {
            return None;
        }
        // Case 2: the member advertises another address than the listed one. This is a move only if the
        // listed address is outdated. The flag may simply be wrong, because etcd ignores it once it has data.
        let is_outdated = |old: &String| member.is_listed_address_outdated(old, new);
        listed.iter().all(is_outdated).then(|| AddressChange {
            old: old.clone(),
            new: Some(new.clone()),
            has_old_settings: false,
            is_listed_at_old: true,
        })
    }

    /// Returns the members that have moved. Returns none if members were restored as separate clusters,
    /// because they need a recovery instead.
    pub(crate) fn moved_members(&self) -> Vec<(&MemberView<'a>, AddressChange)> {
        if !self.separately_restored().is_empty() {
            return Vec::new();
        }
        let members = self.members.iter();
        members
            .filter_map(|member| Some((member, self.address_change(member)?)))
            .collect()
    }

    /// Whether no voter is at its listed address, in which case the voters cannot find each other.
    pub fn have_all_moved(&self) -> bool {
        let has_moved = |member| {
            self.address_change(member)
                .is_some_and(|it| it.is_listed_at_old)
        };
        self.quorum.voters > 0 && self.voters().all(has_moved)
    }

    /// Whether the node lacks `address`, and the reason is a move rather than NAT in front of the node.
    fn has_lost_address(&self, member: &MemberView<'_>, address: &str) -> bool {
        if member.has_address(address) != Some(false) {
            return false;
        }
        let process = member.observed.process.as_ref();
        // A Docker container may have a network of its own, with addresses that the node does not show.
        let knows_etcd_interfaces = member.host().is_some_and(|host| !host.addresses.is_empty())
            && process.is_some_and(|p| p.kind != ProcessKind::DockerContainer);
        let listening = member.configured_hosts("listen-peer-urls");
        // etcd can listen only on its node's own addresses, so a listen address cannot be a NAT address.
        if knows_etcd_interfaces && listening.iter().any(|host| host == address) {
            return true;
        }
        if member.observed.answered() || member.peer_port_answered() {
            return false;
        }
        // Behind NAT, a member responds although its node lacks its listed address. The first responding member
        // whose node's addresses are known decides.
        let has_listed_address =
            |it: &MemberView<'_>| it.has_address(hosts(&it.listed()?.peer_urls).first()?);
        if let Some(is_without_nat) = self.responding_members().find_map(has_listed_address) {
            return is_without_nat;
        }
        // As a last resort, assume a move if etcd is unreachable while it listens on another node address.
        let unreachable = [ProbeErrorKind::DialTimeout, ProbeErrorKind::NoRoute];
        let is_on_node = |host: &String| member.has_address(host) == Some(true);
        knows_etcd_interfaces
            && member.process_state() == ProcessState::Running
            && member.no_response_error(&unreachable).is_some()
            && listening.iter().any(is_on_node)
    }
}

impl<'a> MemberView<'a> {
    fn is_listed_address_outdated(&self, listed: &str, advertised: &str) -> bool {
        // A restore without `--initial-advertise-peer-urls` lists the member at localhost.
        if is_loopback(listed) {
            return true;
        }
        // A listed address that works can be a public one behind NAT.
        if self.health.is_healthy() && self.peer_port_answered() {
            return false;
        }
        if self.has_address(advertised) == Some(true)
            && let Some(has_listed) = self.has_address(listed)
        {
            return !has_listed;
        }
        // Without access to the node, the evidence is that etcd listens only on the new address
        // and that its peer port did not answer.
        self.host().is_none_or(|host| host.addresses.is_empty())
            && listed.parse::<IpAddr>().is_ok()
            && self.configured_hosts("listen-peer-urls") == [advertised]
            && !self.peer_port_answered()
    }

    fn peer_port_answered(&self) -> bool {
        self.observed.peer_tls.value().is_some()
    }

    /// Returns the facts about the member's node, if the node itself was inspected.
    pub(crate) fn host(&self) -> Option<&'a HostFacts> {
        self.observed.process.as_ref()?.host.as_ref()
    }

    pub(crate) fn configured_hosts(&self, flag: &str) -> Vec<String> {
        let process = self.observed.process.as_ref();
        process.map_or_else(Vec::new, |process| hosts(&process.config.urls(flag)))
    }

    /// Returns the addresses of the machine's interfaces or, if those are unknown, of its Kubernetes Node.
    pub(crate) fn node_addresses(&self) -> Vec<IpAddr> {
        let interfaces = self.host().into_iter().flat_map(|host| &host.addresses);
        let assigned: Vec<_> = interfaces.map(|entry| entry.address).collect();
        let reported = self.observed.node.iter().flat_map(|node| &node.addresses);
        match assigned.is_empty() {
            true => reported.filter_map(|text| text.parse().ok()).collect(),
            false => assigned,
        }
    }

    /// Whether the machine is known to have every address that etcd is configured to listen on.
    pub(crate) fn has_listen_addresses(&self) -> bool {
        let flags = [
            "listen-peer-urls",
            "listen-client-urls",
            "listen-metrics-urls",
        ];
        let mut hosts = flags.iter().flat_map(|flag| self.configured_hosts(flag));
        self.host().is_some_and(|host| !host.addresses.is_empty())
            && hosts.all(|host| {
                is_loopback(&host) || is_wildcard(&host) || self.has_address(&host) == Some(true)
            })
    }

    /// Whether the node has the address `host`. `None` if the node's addresses are unknown, or
    /// `host` is a name, a wildcard or a loopback address.
    fn has_address(&self, host: &str) -> Option<bool> {
        let address: IpAddr = host.parse().ok()?;
        let addresses = self.node_addresses();
        (!addresses.is_empty() && !address.is_loopback() && !address.is_unspecified())
            .then(|| addresses.contains(&address))
    }

    /// Guesses which of the node's addresses has replaced `old`. `None` if no single address stands out.
    fn replacement_address(&self, old: &str) -> Option<String> {
        let old: IpAddr = old.parse().ok()?;
        let interfaces = self.host().into_iter().flat_map(|host| &host.addresses);
        let is_virtual = |address: &IpAddr| {
            interfaces.clone().any(|entry| {
                let has_prefix = |prefix: &&str| entry.interface.starts_with(*prefix);
                entry.address == *address && VIRTUAL_INTERFACES.iter().any(has_prefix)
            })
        };
        let mut candidates = self.node_addresses();
        candidates.retain(|address| address.is_ipv4() == old.is_ipv4() && !is_virtual(address));
        let is_in_old_network = |address: &IpAddr| share_network_prefix(*address, old);
        if candidates.iter().any(is_in_old_network) {
            candidates.retain(is_in_old_network);
        }
        // Among several, choose the address through which the node was reached. The others are usually
        // floating addresses.
        let user_at_host = host(&self.observed.process.as_ref()?.seen_on);
        let reached_at = user_at_host.and_then(|it| it.rsplit('@').next()?.parse().ok());
        match candidates[..] {
            [only] => Some(only),
            _ => reached_at.filter(|address| candidates.contains(address)),
        }
        .map(|address| address.to_string())
    }
}

/// Whether two addresses share the first 16 bits, or 48 in IPv6.
fn share_network_prefix(one: IpAddr, other: IpAddr) -> bool {
    match (one, other) {
        (IpAddr::V4(one), IpAddr::V4(other)) => one.octets()[..2] == other.octets()[..2],
        (IpAddr::V6(one), IpAddr::V6(other)) => one.octets()[..6] == other.octets()[..6],
        _ => false,
    }
}

fn is_wildcard(host: &str) -> bool {
    host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified())
}

#[cfg(test)]
mod tests {
    use super::{host, is_wildcard};

    #[test]
    fn both_address_families_have_a_wildcard() {
        assert!(host("https://0.0.0.0:2380").is_some_and(is_wildcard));
        assert!(host("https://[::]:2380").is_some_and(is_wildcard));
        assert!(!is_wildcard("fd00::1"));
    }
}
