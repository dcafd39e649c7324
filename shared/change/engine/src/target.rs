// SPDX-License-Identifier: Apache-2.0

//! Observes the cluster of the member that an operation names.

use ::cluster::target::{ResolvedTarget, find};
use base::error::ShownError;
use diagnosis::view::ClusterView;
use journal::Run;
use model::Observation;

use crate::{Cluster, endpoints};

/// Observes the cluster that has the member `name`. Returns the observation, the name that matched, and the
/// member. With an `unfinished` run, `name` is ignored. The run's member name is tried first, because it
/// still matches after the entry is removed. The name that the user originally typed is tried second. `hint`
/// can add advice to the error about an unknown name.
pub async fn locate(
    cluster: &Cluster,
    name: &str,
    unfinished: Option<&Run>,
    hint: impl Fn(&Observation) -> Option<String>,
) -> Result<(Observation, String, ResolvedTarget), ShownError> {
    let find_by_names = |observation: &Observation| {
        let find_by = |name: &str| {
            let mut engines = cluster.settings().docker_hosts.iter();
            let nodes = cluster.settings().nodes.all();
            let is_known_node = engines.any(|engine| engine.node.as_deref() == Some(name))
                || nodes.iter().any(|node| node.has_name(name));
            let resolved = find(observation, name, is_known_node);
            resolved.map(|resolved| (name.to_owned(), resolved))
        };
        let result = match unfinished {
            Some(run) => find_by(&run.member).or_else(|error| find_by(&run.named).or(Err(error))),
            None => find_by(name),
        };
        result.map_err(|error| match hint(observation) {
            Some(hint) => error.with_hint(hint),
            None => error,
        })
    };
    let mut observation = cluster.observe_fully().await?;
    // Several clusters can share nodes. If the wrong cluster was observed, observe the member's instead.
    let target_cluster = match (unfinished, find_by_names(&observation)) {
        (Some(run), _) => run.cluster.parse().ok(),
        (None, Ok((_, member))) => ClusterView::new(&observation).other_cluster_of(&member.target),
        (None, Err(_)) => None,
    };
    let target_endpoints = match target_cluster {
        Some(id) if Some(id) != observation.cluster_id => endpoints::of_cluster(&observation, id),
        _ => Vec::new(),
    };
    if !target_endpoints.is_empty() {
        observation = cluster.observe_at(target_endpoints).await?;
    }
    let (matched_name, resolved) = find_by_names(&observation)?;
    Ok((observation, matched_name, resolved))
}
