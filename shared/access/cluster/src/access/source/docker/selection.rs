// SPDX-License-Identifier: Apache-2.0

//! Decides which of an engine's etcd containers are checked. A name such as `etcd1` or `localhost` has a meaning
//! only inside one network or container, so unrelated clusters on one engine can have the same URLs and ids.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use base::error::ShownError;
use etcd_api::config::{endpoints_from_config, endpoints_or_loopback};
use etcd_api::{Endpoint, is_loopback_or_wildcard};
use model::EtcdConfig;
use serde_json::Value;

use super::container::strings;
use crate::access::nodes::ContainerAddresses;

/// The id of the error that asks the user to choose.
pub const SEVERAL_CLUSTERS: &str = "several-clusters";

/// The id of the note about containers beside the machine's own etcd.
pub const OTHER_CLUSTER: &str = "other-cluster";

/// Where a container's URLs are valid.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    Everywhere,
    HostLoopback,
    Network(String),
    Container(String),
}

pub(super) struct EtcdContainer {
    pub inspect: Value,
    pub config: EtcdConfig,
    /// The name without the suffix of a container that a replacement has set aside.
    pub name: String,
    pub compose_duplicates: Vec<String>,
}

impl EtcdContainer {
    pub fn new(inspect: Value, config: EtcdConfig) -> Self {
        let name = current_name(&inspect);
        let original = name
            .rsplit_once("-before-")
            .filter(|(_, stamp)| base::stamp::is_stamp(stamp));
        let name = original.map_or(name, |(original, _)| original).to_owned();
        Self {
            inspect,
            config,
            name,
            compose_duplicates: Vec::new(),
        }
    }

    /// The container's names and addresses in each of its networks.
    fn hosts_by_network(&self) -> BTreeMap<&str, Vec<&str>> {
        let networks = self.inspect["NetworkSettings"]["Networks"]
            .as_object()
            .into_iter()
            .flatten();
        let mut all = BTreeMap::new();
        for (name, network) in networks.filter(|(name, _)| *name != "host") {
            let fixed = &network["IPAMConfig"];
            let values = [
                &self.inspect["Config"]["Hostname"],
                &network["IPAddress"],
                &network["GlobalIPv6Address"],
                &fixed["IPv4Address"],
                &fixed["IPv6Address"],
            ];
            let hosts = values
                .into_iter()
                .filter_map(Value::as_str)
                .chain(strings(&network["Aliases"]));
            all.insert(name.as_str(), hosts.chain([self.name.as_str()]).collect());
        }
        all
    }

    fn urls(&self, flag: &str) -> Vec<Endpoint> {
        self.config
            .urls(flag)
            .iter()
            .flat_map(|url| Endpoint::parse(url, /* default_tls */ false))
            .collect()
    }

    fn scope(&self) -> Scope {
        let networks = self.hosts_by_network();
        let peers = self.urls("initial-advertise-peer-urls");
        let is_alone = self.config.has_only_local_peers()
            || peers.is_empty()
                && self.config.get("listen-peer-urls").is_some()
                && self.config.get("initial-cluster").is_none();
        let mut with_peer_url = networks
            .iter()
            .filter(|(_, hosts)| peers.iter().any(|it| hosts.contains(&it.host.as_str())));
        match with_peer_url.next() {
            Some((network, _)) => Scope::Network((*network).to_owned()),
            None if is_alone && !networks.is_empty() => Scope::Container(self.name.clone()),
            None if is_alone && endpoints_from_config(&self.config).is_empty() => {
                Scope::HostLoopback
            }
            None => Scope::Everywhere,
        }
    }

    pub fn private_scope(&self) -> Option<String> {
        match self.scope() {
            Scope::Network(name) => Some(format!("network {name}")),
            Scope::Container(name) => Some(format!("container {name}")),
            Scope::Everywhere | Scope::HostLoopback => None,
        }
    }

    pub fn endpoints(&self) -> Vec<Endpoint> {
        match self.scope() {
            Scope::Everywhere => endpoints_from_config(&self.config),
            _ => endpoints_or_loopback(&self.config),
        }
    }

    /// Returns `None` if the container's URLs lead to it from anywhere.
    pub fn addresses(&self) -> Option<ContainerAddresses> {
        let scope = Some(self.scope()).filter(|it| *it != Scope::Everywhere)?;
        let mut published_ports = BTreeMap::new();
        // A stopped container has only the ports that were asked for.
        for table in [
            &self.inspect["HostConfig"]["PortBindings"],
            &self.inspect["NetworkSettings"]["Ports"],
        ] {
            for (inner, bindings) in table.as_object().into_iter().flatten() {
                let pair = |binding: &Value| {
                    Some((
                        binding["HostPort"].as_str()?.parse::<u16>().ok()?,
                        inner.strip_suffix("/tcp")?.parse::<u16>().ok()?,
                    ))
                };
                published_ports.extend(bindings.as_array().into_iter().flatten().filter_map(pair));
            }
        }
        let mut advertised = self.urls("advertise-client-urls");
        advertised.retain(|it| !is_loopback_or_wildcard(&it.host));
        let hosts = self
            .hosts_by_network()
            .into_values()
            .flatten()
            .chain([self.name.as_str()]);
        Some(ContainerAddresses {
            container: self.name.clone(),
            hosts: hosts.map(str::to_owned).collect(),
            advertised,
            owns_loopback: !matches!(scope, Scope::Network(_))
                || endpoints_from_config(&self.config).is_empty(),
            listeners: [
                "listen-client-urls",
                "listen-peer-urls",
                "listen-metrics-urls",
                "listen-client-http-urls",
            ]
            .map(|flag| self.urls(flag))
            .concat(),
            published_ports,
        })
    }

    fn is_alive(&self) -> bool {
        matches!(
            self.inspect["State"]["Status"].as_str(),
            Some("running" | "paused" | "restarting")
        )
    }

    fn is_same_member(&self, other: &Self) -> bool {
        // If the settings are in a file that could not be read, the mounts distinguish the members.
        let mounts = |it: &Self| {
            it.config.get("config-file").map(|_| {
                BTreeSet::from_iter(
                    it.inspect["Mounts"]
                        .as_array()
                        .into_iter()
                        .flatten()
                        .map(Value::to_string),
                )
            })
        };
        self.scope() == other.scope()
            && mounts(self) == mounts(other)
            && ["name", "data-dir", "listen-client-urls", "config-file"]
                .iter()
                .all(|flag| self.config.get(flag) == other.config.get(flag))
    }
}

fn current_name(inspect: &Value) -> &str {
    inspect["Name"]
        .as_str()
        .unwrap_or_default()
        .trim_start_matches('/')
}

/// Keeps one container for each member: a running one, or else the newest. Earlier replacements and the
/// kubelet both leave stopped containers behind.
pub(super) fn one_for_each_member(mut containers: Vec<EtcdContainer>) -> Vec<EtcdContainer> {
    containers.sort_by_key(|it| Reverse((it.is_alive(), it.inspect["Created"].to_string())));
    let mut kept: Vec<EtcdContainer> = Vec::new();
    for container in containers {
        let is_in_compose =
            container.inspect["Config"]["Labels"]["com.docker.compose.project"].is_string();
        match kept
            .iter_mut()
            .find(|it| it.name == container.name || it.is_same_member(&container))
        {
            Some(current) if is_in_compose && current_name(&current.inspect) == container.name => {
                current
                    .compose_duplicates
                    .push(current_name(&container.inspect).to_owned())
            }
            Some(_) => {}
            None => kept.push(container),
        }
    }
    kept
}

/// Keeps the containers of one scope, and returns the names of the others. `named` are the user's endpoints.
pub(super) fn select_scope(
    engine: &str,
    containers: Vec<EtcdContainer>,
    named: &[Endpoint],
    skips_private: bool,
) -> Result<(Vec<EtcdContainer>, Vec<String>), ShownError> {
    let scopes_of = |is_wanted: &dyn Fn(&EtcdContainer) -> bool| {
        BTreeMap::from_iter(
            containers
                .iter()
                .filter(|it| is_wanted(it))
                .map(|it| (it.scope(), it)),
        )
    };
    let is_named = |container: &EtcdContainer, by: fn(&ContainerAddresses, &Endpoint) -> bool| {
        container
            .addresses()
            .is_some_and(|it| named.iter().any(|endpoint| by(&it, endpoint)))
    };
    let by_precedence = [
        scopes_of(&|it| {
            is_named(it, |addresses, endpoint| {
                addresses.container == endpoint.host
            })
        }),
        scopes_of(&|it| is_named(it, ContainerAddresses::has_address)),
        scopes_of(&|it| is_named(it, ContainerAddresses::publishes) && it.is_alive()),
        scopes_of(&|it| it.scope() == Scope::Everywhere),
        scopes_of(&|it| is_named(it, ContainerAddresses::publishes)),
        // An endpoint that matches no container belongs to another cluster, whose ids may be the same.
        scopes_of(&|it| !skips_private && (named.is_empty() || it.scope() == Scope::HostLoopback)),
    ];
    let scopes = by_precedence
        .into_iter()
        .find(|it| !it.is_empty())
        .unwrap_or_default();
    if scopes.len() > 1 {
        let choices = String::from_iter(scopes.values().filter_map(|it| {
            let endpoint = Endpoint {
                host: it.name.clone(),
                ..it.urls("listen-client-urls").pop()?
            };
            Some(format!(
                "\n  --endpoints {}",
                base::shell::quote(&endpoint.to_string())
            ))
        }));
        return Err(ShownError::usage(format!(
            "{engine} has {} separate etcd clusters",
            scopes.len()
        ))
        .with_id(SEVERAL_CLUSTERS)
        .with_hint(format!(
            "choose one by adding the name of one of its containers:{choices}"
        )));
    }
    let scope = scopes.into_keys().next();
    let (selected, others): (Vec<_>, Vec<_>) = containers
        .into_iter()
        .partition(|it| Some(it.scope()) == scope);
    Ok((selected, others.into_iter().map(|it| it.name).collect()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::container::config_from_inspect;
    use super::*;

    fn service(project: &str, status: &str, port: &str) -> EtcdContainer {
        let inspect = json!({
            "Name": format!("/{project}-etcd1-1"), "State": {"Status": status},
            "Config": {"Cmd": ["etcd", "--name=etcd1", "--initial-advertise-peer-urls=http://etcd1:2380"]},
            "HostConfig": {"PortBindings": {"2379/tcp": [{"HostPort": port}]}},
            "NetworkSettings": {"Networks": {project: {"Aliases": ["etcd1"]}}},
        });
        EtcdContainer::new(inspect.clone(), config_from_inspect(&inspect))
    }

    #[test]
    fn projects_with_the_same_urls_are_never_mixed() {
        let select = |endpoints: &[&str]| {
            let containers = one_for_each_member(vec![
                service("a", "exited", "1"),
                service("b", "running", "2"),
            ]);
            let named = Vec::from_iter(
                endpoints
                    .iter()
                    .map(|it| Endpoint::parse(it, false).unwrap()),
            );
            select_scope("engine", containers, &named, false)
                .map(|(selected, _)| Vec::from_iter(selected.into_iter().map(|it| it.name)))
        };
        assert!(select(&[]).unwrap_err().hints()[0].contains("--endpoints http://a-etcd1-1:2379"));
        assert!(select(&["etcd1"]).is_err());
        assert!(select(&["elsewhere:3"]).unwrap().is_empty());
        assert_eq!(select(&["a-etcd1-1"]).unwrap(), ["a-etcd1-1"]);
        assert_eq!(select(&["localhost:1"]).unwrap(), ["a-etcd1-1"]);
    }
}
