// SPDX-License-Identifier: Apache-2.0

//! Shell completion candidates for both plugins.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

use clap_complete::{ArgValueCandidates, CompletionCandidate};
use kubernetes::{KubeOptions, context_names};

use crate::access::{Topology, TopologyCache};

/// The kubeconfig and the context that the command line so far names.
pub fn selection(words: &[OsString]) -> KubeOptions {
    KubeOptions {
        kubeconfig: cli::completion::flag_value(words, "--kubeconfig").map(PathBuf::from),
        context: cli::completion::flag_value(words, "--context"),
        ..KubeOptions::default()
    }
}

/// Returns the completion candidates of the access flag `id`. `words` is the command line so far.
pub fn access_flags(id: &str, words: &[OsString]) -> Option<ArgValueCandidates> {
    let selection = selection(words);
    Some(match id {
        "context" => ArgValueCandidates::new(move || contexts(selection.kubeconfig.clone())),
        "namespace" | "statefulset" => {
            let (words, id) = (words.to_vec(), id.to_owned());
            ArgValueCandidates::new(move || hosted_clusters(&words, &id))
        }
        "endpoints" => ArgValueCandidates::new(move || endpoints(&selection)),
        "docker_host" => ArgValueCandidates::new(move || docker_hosts(&selection)),
        "docker_context" => ArgValueCandidates::new(|| {
            let names = docker_client::context_names(&docker_client::Environment::from_process());
            names.into_iter().map(CompletionCandidate::new).collect()
        }),
        _ => return None,
    })
}

/// Lists the contexts of the kubeconfig, without using the network.
pub fn contexts(kubeconfig: Option<PathBuf>) -> Vec<CompletionCandidate> {
    let selection = KubeOptions {
        kubeconfig,
        ..KubeOptions::default()
    };
    let names = context_names(&selection).unwrap_or_default();
    names.into_iter().map(CompletionCandidate::new).collect()
}

/// Lists the StatefulSets that run etcd, or their namespaces.
fn hosted_clusters(words: &[OsString], id: &str) -> Vec<CompletionCandidate> {
    let flag = |name| cli::completion::flag_value(words, name);
    let options = KubeOptions {
        kubeconfig: flag("--kubeconfig").map(PathBuf::from),
        context: flag("--context"),
        ..KubeOptions::default()
    };
    let namespace = flag("--namespace")
        .or_else(|| flag("-n"))
        .filter(|_| id != "namespace");
    let found = cli::completion::run_with_timeout(kubernetes::hosted_clusters_for_completion(
        &options,
        namespace.as_deref(),
    ));
    let pairs = found.into_iter().flatten().filter_map(|it| match id {
        "namespace" => it.namespace.zip(it.stateful_set),
        _ => it.stateful_set.zip(it.namespace),
    });
    with_descriptions(pairs.collect())
}

/// Lists the ids that the `explain` command accepts.
pub fn ids() -> Vec<CompletionCandidate> {
    let ids = diagnosis::explain::all_ids().unwrap_or_default();
    ids.into_iter().map(CompletionCandidate::new).collect()
}

/// Lists the client URLs of the cached members, without using the network.
fn endpoints(selection: &KubeOptions) -> Vec<CompletionCandidate> {
    let mut urls = BTreeMap::new();
    for member in cached_topologies(selection)
        .into_iter()
        .flat_map(|t| t.members)
    {
        for url in member.client_urls {
            urls.insert(url, member.name.clone());
        }
    }
    with_descriptions(urls)
}

/// Lists `NODE=` for each cached node, with its address.
fn docker_hosts(selection: &KubeOptions) -> Vec<CompletionCandidate> {
    let nodes = cached_topologies(selection)
        .into_iter()
        .flat_map(|t| t.nodes);
    let prefixes = nodes.map(|(name, address)| (format!("{name}="), address));
    with_descriptions(prefixes.collect())
}

/// Lists the cached member and node names. It adds the context's current nodes if the API server
/// responds quickly and needs no interactive login.
pub fn members(words: &[OsString]) -> ArgValueCandidates {
    let selection = selection(words);
    ArgValueCandidates::new(move || member_names(&selection))
}

fn member_names(selection: &KubeOptions) -> Vec<CompletionCandidate> {
    let topologies = cached_topologies(selection);
    let mut names = BTreeMap::new();
    for topology in &topologies {
        for member in &topology.members {
            let urls = member.peer_urls.join(",");
            names.insert(member.name.clone(), format!("member at {urls}"));
        }
        for (node, address) in &topology.nodes {
            names
                .entry(node.clone())
                .or_insert_with(|| format!("node at {address}"));
        }
    }
    // A member that has never started has an empty name.
    names.remove("");
    let live_nodes = cli::completion::run_with_timeout(kubernetes::etcd_node_names(selection));
    for (node, address) in live_nodes.unwrap_or_default() {
        names
            .entry(node)
            .or_insert_with(|| format!("node at {address}"));
    }
    with_descriptions(names)
}

/// The cached clusters that a command with these flags can mean.
fn cached_topologies(selection: &KubeOptions) -> Vec<Topology> {
    let mut topologies = TopologyCache::in_home().map_or_else(Vec::new, |cache| cache.all());
    let current = kubernetes::current_context(selection).ok().flatten();
    let is_current = |it: &Topology| current.as_ref().is_some_and(|own| it.matches_context(own));
    let is_named = selection.context.is_some() || selection.kubeconfig.is_some();
    if is_named || topologies.iter().any(is_current) {
        topologies.retain(is_current);
    } else if current.is_some() {
        // `--ssh` or `--endpoints` may follow, but no other context is selected without a flag.
        topologies.retain(|it| !it.keys.iter().any(|key| key.starts_with("context ")));
    }
    topologies
}

fn with_descriptions(values: BTreeMap<String, String>) -> Vec<CompletionCandidate> {
    values
        .into_iter()
        .map(|(value, help)| CompletionCandidate::new(value).help(Some(help.into())))
        .collect()
}
