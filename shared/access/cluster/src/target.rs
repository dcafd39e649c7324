// SPDX-License-Identifier: Apache-2.0

//! Finds the member that the user named by its node, name, id or address.
//!
//! An "entry" is a member's entry in etcd's member list. A removed member may have only a process.

use base::error::ShownError;
use diagnosis::view::{ClusterView, Target};
use etcd_api::Endpoint;
use model::{EtcdConfig, ListedMember, MemberObservation, Observation, ProcessObservation};

#[derive(Clone, Debug, Default)]
pub struct ResolvedTarget {
    pub target: Target,
    /// The process that runs the member. `None` if no Docker engine or node shows it.
    pub process: Option<ProcessObservation>,
}

/// Finds the member `name` in an observation. `is_node` says that `name` is a node known from the access
/// flags. A known node without a member gives an empty result instead of an error.
pub fn find(
    observation: &Observation,
    name: &str,
    is_node: bool,
) -> Result<ResolvedTarget, ShownError> {
    let members = &observation.members;
    let mut matching: Vec<&MemberObservation> = members
        .iter()
        .filter(|member| matches_name(member, observation, name))
        .collect();
    // RKE2 and k3s name a member after its node, plus a suffix that changes at each join. Without an exact
    // match, ignore the suffix. `is_same_node` needs a suffix on its first argument, so try both orders.
    if matching.is_empty()
        && let Some(distribution) = observation.distribution()
    {
        matching.extend(members.iter().filter(|member| {
            let member_name = Target::new(member.listed.as_ref(), member.process.as_ref()).name;
            distribution.is_same_node(&member_name, name)
                || distribution.is_same_node(name, &member_name)
        }));
    }
    // Ignore unlisted processes without a member's settings, such as a backup job on the node.
    if matching.len() > 1 {
        let settings = ["name", "initial-advertise-peer-urls", "data-dir"];
        let has_settings =
            |it: &ProcessObservation| settings.iter().any(|flag| it.config.get(flag).is_some());
        matching.retain(|it| it.listed.is_some() || it.process.as_ref().is_some_and(has_settings));
    }
    // An entry and an unlisted process are the same member if they share a peer URL.
    matching.dedup_by(|a, b| same_member(a, b));
    if let [first, rest @ ..] = matching.as_slice()
        && !rest.iter().all(|other| same_member(first, other))
    {
        let labels: Vec<_> = matching.iter().map(|m| unique_label(m)).collect();
        return Err(ShownError::usage(format!(
            "\"{name}\" names more than one member: {}",
            labels.join(", ")
        ))
        .with_hint("name it by its id or its peer address"));
    }
    // All matches are now the same member. Prefer the one with an entry, which has the id.
    let listed = matching.iter().find(|m| m.listed.is_some());
    let Some(member) = listed.or(matching.first()) else {
        // A Kubernetes node is a valid target even without an entry or a process, because the member can be
        // identified from the node's files.
        let mut nodes = observation.kubernetes.iter().flat_map(|k| &k.nodes);
        let is_kubernetes_node = nodes
            .any(|node| node.name == name || node.addresses.iter().any(|address| address == name));
        if is_node || is_kubernetes_node {
            return Ok(ResolvedTarget::default());
        }
        return Err(unknown_name_error(observation, name));
    };
    let process = process_of(member, observation).cloned();
    Ok(ResolvedTarget {
        target: Target::new(member.listed.as_ref(), process.as_ref()),
        process,
    })
}

/// Finds the process that advertises the member's peer URL. Falls back to `member.process`, unless that
/// process advertises another member's URL.
fn process_of<'a>(
    member: &'a MemberObservation,
    observation: &'a Observation,
) -> Option<&'a ProcessObservation> {
    let observed_process = member.process.as_ref();
    let Some(listed) = &member.listed else {
        return observed_process;
    };
    let all_processes = observation.members.iter().flat_map(|m| &m.process);
    let belongs_to_other_member = |process: &&ProcessObservation| {
        let mut others = observation.listed();
        others.any(|(other, _)| other.id != listed.id && shares_url(process, other))
    };
    observed_process
        .into_iter()
        .chain(all_processes)
        .find(|process| shares_url(process, listed))
        .or_else(|| observed_process.filter(|process| !belongs_to_other_member(process)))
}

/// Labels a member with its id and peer URLs, because two members can have the same name.
fn unique_label(member: &MemberObservation) -> String {
    let identity = match (&member.listed, &member.process) {
        (Some(listed), _) => listed.id.to_string(),
        (None, Some(process)) => process.name.clone(),
        (None, None) => return format!("\"{}\"", member.label),
    };
    let urls_text = peer_urls(member).join(",");
    format!("\"{}\" ({identity} at {urls_text})", member.label)
}

/// Fills the target's missing name and URLs from its settings on the node.
pub fn fill_from_config(target: &mut Target, config: &EtcdConfig) {
    if target.name.is_empty() {
        target.name = config.get("name").unwrap_or_default().to_owned();
    }
    if target.peer_urls.is_empty() {
        target.peer_urls = config.urls("initial-advertise-peer-urls");
    }
    if target.client_urls.is_empty() {
        target.client_urls = config.urls("advertise-client-urls");
    }
}

/// Whether `name` is the member's name, id or address, or the name of its node.
fn matches_name(member: &MemberObservation, observation: &Observation, name: &str) -> bool {
    let has_address =
        |urls: &[String], address: &str| urls.iter().any(|url| is_address(url, address));
    let by_entry = member.listed.as_ref().is_some_and(|listed| {
        listed.name == name
            || listed.id.to_string() == name
            || has_address(&listed.peer_urls, name)
            || has_address(&listed.client_urls, name)
    });
    let by_process = member.process.as_ref().is_some_and(|process| {
        process.config.get("name") == Some(name)
            || process.node.as_deref() == Some(name)
            || has_address(&advertised_peer_urls(process), name)
            || has_address(&process.config.urls("advertise-client-urls"), name)
    });
    let by_node_name = member.node.as_ref().is_some_and(|node| node.name == name);
    let by_node_address = member.listed.as_ref().is_some_and(|listed| {
        let nodes = observation.kubernetes.iter().flat_map(|k| &k.nodes);
        nodes
            .filter(|node| node.name == name)
            .flat_map(|node| &node.addresses)
            .any(|address| has_address(&listed.peer_urls, address))
    });
    by_entry || by_process || by_node_name || by_node_address
}

/// Whether `name` is the URL, its host, or its host and port.
fn is_address(url: &str, name: &str) -> bool {
    Endpoint::parse(url, /* default_tls */ true).is_ok_and(|endpoint| {
        endpoint.host == name.trim_matches(['[', ']'])
            || endpoint.authority() == name
            || endpoint.to_string() == name.trim_end_matches('/')
    })
}

fn advertised_peer_urls(process: &ProcessObservation) -> Vec<String> {
    process.config.urls("initial-advertise-peer-urls")
}

fn shares_url(process: &ProcessObservation, member: &ListedMember) -> bool {
    let advertised = advertised_peer_urls(process);
    member.peer_urls.iter().any(|url| advertised.contains(url))
}

/// Compares two entries by id, and anything else by peer URL.
fn same_member(a: &MemberObservation, b: &MemberObservation) -> bool {
    if let (Some(a), Some(b)) = (&a.listed, &b.listed) {
        return a.id == b.id;
    }
    let urls_of_b = peer_urls(b);
    peer_urls(a).iter().any(|url| urls_of_b.contains(url))
}

fn peer_urls(member: &MemberObservation) -> Vec<String> {
    match (&member.listed, &member.process) {
        (Some(entry), _) => entry.peer_urls.clone(),
        (None, Some(process)) => advertised_peer_urls(process),
        (None, None) => Vec::new(),
    }
}

fn unknown_name_error(observation: &Observation, name: &str) -> ShownError {
    // If the member list cannot be read, the name may be correct, so report that failure instead.
    if let Some(refusal) = ClusterView::new(observation).unreadable_list_refusal() {
        return refusal.to_error();
    }
    let mut known = Vec::from_iter(observation.members.iter().map(|m| m.label.clone()));
    if let Some(kubernetes) = &observation.kubernetes {
        known.extend(kubernetes.nodes.iter().map(|node| node.name.clone()));
    }
    known.sort();
    known.dedup();
    let error = ShownError::usage(format!("there is no node or member \"{name}\""));
    if known.is_empty() {
        return error.with_hint("list the members with `kubectl etcd-health`");
    }
    error.with_hint(format!("known are: {}. If its node is not a member, also name that with `--ssh` or `--docker-host`.", known.join(", ")))
}
