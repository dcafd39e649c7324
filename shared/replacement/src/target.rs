// SPDX-License-Identifier: Apache-2.0

//! Who is meant: a Kubernetes node, a member's name, its id, or its address.

use base::error::ShownError;
use cluster::etcd::Endpoint;
use diagnosis::model::{
    EtcdConfig, ListedMember, MemberObservation, Observation, ProcessObservation,
};

use super::state::Target;

/// The member that is meant, and the process that runs it.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// Its name and URLs.
    pub target: Target,
    /// Its process, where an engine or node shows one.
    pub process: Option<ProcessObservation>,
}

/// Finds the member that `name` means. With `is_node` an engine was named so: neither the list nor that engine
/// may show a member of it, and what stands against working there is a refusal then, not a wrong name.
///
/// # Errors
/// Nobody or more than one is meant.
pub fn find(observation: &Observation, name: &str, is_node: bool) -> Result<Found, ShownError> {
    let members = &observation.members;
    let mut matching: Vec<&MemberObservation> = members
        .iter()
        .filter(|member| is_meant(member, observation, name))
        .collect();
    if let Some(distribution) = observation.distribution().filter(|_| matching.is_empty()) {
        matching.extend(members.iter().filter(|member| {
            let own = Target::of(member.listed.as_ref(), member.process.as_ref()).name;
            distribution.is_same_node(&own, name) || distribution.is_same_node(name, &own)
        }));
    }
    // What only lies on the node and says of no member that it is one (a backup's container, a
    // helper that a killed run left) does not make the node's name ambiguous.
    if matching.len() > 1 {
        matching.retain(|member| member.listed.is_some() || says_who_it_is(member));
    }
    // An entry and the process that no list names are one where they share a peer URL or name.
    matching.dedup_by(|a, b| same_member(a, b));
    if matching.len() > 1 {
        let (first, rest) = matching.split_at(1);
        let all_same = first.iter().all(|a| rest.iter().all(|b| same_member(a, b)));
        if !all_same {
            let labels: Vec<_> = matching.iter().map(|m| told_apart(m)).collect();
            return Err(ShownError::usage(format!(
                "\"{name}\" names more than one member: {}",
                labels.join(", ")
            ))
            .hinted("name it by its id or its peer address"));
        }
    }
    let Some(member) = matching
        .iter()
        .find(|m| m.listed.is_some())
        .or(matching.first())
    else {
        let is_known = is_node || is_of_node(observation, name);
        return is_known
            .then(Found::default)
            .ok_or_else(|| unknown(observation, name));
    };
    let process = process_of(member, observation).cloned();
    Ok(Found {
        target: Target::of(member.listed.as_ref(), process.as_ref()),
        process,
    })
}

/// The process that runs a member: the one at its peer URL, which no other member has; else one that has its
/// name, unless it is at another member's URL.
fn process_of<'a>(
    member: &'a MemberObservation,
    observation: &'a Observation,
) -> Option<&'a ProcessObservation> {
    let own = member.process.as_ref();
    let Some(listed) = &member.listed else {
        return own;
    };
    let all = observation
        .members
        .iter()
        .filter_map(|m| m.process.as_ref());
    let is_anothers = |process: &&ProcessObservation| {
        let mut others = observation.listed();
        others.any(|(other, _)| other.id != listed.id && shares_url(process, other))
    };
    own.into_iter()
        .chain(all)
        .find(|process| shares_url(process, listed))
        .or_else(|| own.filter(|process| !is_anothers(process)))
}

/// Whether a process that no list names has a member's settings.
fn says_who_it_is(member: &MemberObservation) -> bool {
    member.process.as_ref().is_some_and(|process| {
        let settings = ["name", "initial-advertise-peer-urls", "data-dir"];
        settings
            .iter()
            .any(|flag| process.config.get(flag).is_some())
    })
}

/// A member in words that no other one has: two may have one name.
fn told_apart(member: &MemberObservation) -> String {
    let (who, peer_urls) = match (&member.listed, &member.process) {
        (Some(listed), _) => (listed.id.to_string(), listed.peer_urls.clone()),
        (None, Some(process)) => (process.name.clone(), own_peer_urls(process)),
        (None, None) => return format!("\"{}\"", member.label),
    };
    let at = peer_urls.join(",");
    format!("\"{}\" ({who} at {at})", member.label)
}

/// Whether a node is meant that shows neither a member nor a process: where both are gone for the moment, its
/// files tell who it was. Name and URLs are empty until then.
fn is_of_node(observation: &Observation, name: &str) -> bool {
    let mut nodes = observation.kubernetes.iter().flat_map(|k| &k.nodes);
    let is_meant = |address: &String| address == name;
    nodes.any(|node| node.name == name || node.addresses.iter().any(is_meant))
}

/// The target by the settings that its definition on the node has, where nothing else told it.
pub fn complete(target: &mut Target, config: &EtcdConfig) {
    if target.name.is_empty() {
        config
            .get("name")
            .unwrap_or_default()
            .clone_into(&mut target.name);
    }
    if target.peer_urls.is_empty() {
        target.peer_urls = config.urls("initial-advertise-peer-urls");
    }
    if target.client_urls.is_empty() {
        target.client_urls = config.urls("advertise-client-urls");
    }
}

fn is_meant(member: &MemberObservation, observation: &Observation, name: &str) -> bool {
    if let Some(listed) = &member.listed {
        if listed.name == name || listed.id.to_string() == name {
            return true;
        }
        let urls = listed.peer_urls.iter().chain(&listed.client_urls);
        if urls.into_iter().any(|url| is_address(url, name)) {
            return true;
        }
    }
    if let Some(process) = &member.process {
        if process.config.get("name") == Some(name) || process.node.as_deref() == Some(name) {
            return true;
        }
        let config = &process.config;
        let all = [
            config.urls("initial-advertise-peer-urls"),
            config.urls("advertise-client-urls"),
        ];
        if all.iter().flatten().any(|url| is_address(url, name)) {
            return true;
        }
    }
    let of_member = member.node.as_ref().is_some_and(|node| node.name == name);
    let by_address = observation.kubernetes.as_ref().is_some_and(|kubernetes| {
        kubernetes
            .nodes
            .iter()
            .filter(|node| node.name == name)
            .any(|node| {
                let urls = member.listed.iter().flat_map(|listed| &listed.peer_urls);
                urls.into_iter().any(|url| {
                    node.addresses
                        .iter()
                        .any(|address| is_address(url, address))
                })
            })
    });
    of_member || by_address
}

/// Whether `name` is the URL, its host, or its host and port.
fn is_address(url: &str, name: &str) -> bool {
    Endpoint::parse(url, true).is_ok_and(|endpoint| {
        endpoint.host == name.trim_matches(['[', ']'])
            || endpoint.authority() == name
            || endpoint.to_string() == name.trim_end_matches('/')
    })
}

fn own_peer_urls(process: &ProcessObservation) -> Vec<String> {
    process.config.urls("initial-advertise-peer-urls")
}

fn shares_url(process: &ProcessObservation, member: &ListedMember) -> bool {
    let own = own_peer_urls(process);
    member.peer_urls.iter().any(|url| own.contains(url))
}

/// An entry and a process that no list names, or two such processes, are one member where they share a peer
/// URL. Two entries never are, whatever processes they were taken to have.
fn same_member(a: &MemberObservation, b: &MemberObservation) -> bool {
    let is_at = |member: &MemberObservation, urls: &[String]| {
        let own = member.process.as_ref().map(own_peer_urls);
        own.unwrap_or_default().iter().any(|url| urls.contains(url))
    };
    match (&a.listed, &b.listed) {
        (Some(a), Some(b)) => a.id == b.id,
        (Some(entry), None) => is_at(b, &entry.peer_urls),
        (None, Some(entry)) => is_at(a, &entry.peer_urls),
        (None, None) => {
            let urls = b.process.as_ref().map(own_peer_urls);
            is_at(a, &urls.unwrap_or_default())
        }
    }
}

fn unknown(observation: &Observation, name: &str) -> ShownError {
    let mut known: Vec<String> = observation
        .members
        .iter()
        .map(|m| m.label.clone())
        .collect();
    if let Some(kubernetes) = &observation.kubernetes {
        known.extend(kubernetes.nodes.iter().map(|node| node.name.clone()));
    }
    known.sort();
    known.dedup();
    let error = ShownError::usage(format!("there is no node or member \"{name}\""));
    if known.is_empty() {
        return error.hinted("list the members with `kubectl etcd-health`");
    }
    error.hinted(format!("known are: {}", known.join(", ")))
}
