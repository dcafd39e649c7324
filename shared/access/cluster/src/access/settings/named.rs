// SPDX-License-Identifier: Apache-2.0

//! The endpoints and nodes that the user named, each of which the report must account for.

use etcd_api::Endpoint;
use model::Via;

use super::{Origin, Settings};

/// The targets that the user named in flags, the environment or a settings file. Patterns such as
/// `{address}` name nothing in particular, so their nodes are not included.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NamedTargets {
    pub(crate) endpoints: Vec<Endpoint>,
    pub(crate) nodes: Vec<NamedNode>,
}

/// An ssh destination or a Docker engine.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct NamedNode {
    /// The node's URL, which is also the `ProcessObservation::seen_on` of its processes.
    pub address: String,
    /// The node name, member name and hosts, as far as they are known.
    pub names: Vec<String>,
}

/// Whether this access method connects to the endpoints in the settings. With ssh, they must come
/// from a flag or from the same source as the ssh hosts, or they could be another cluster's.
pub(crate) fn uses_endpoints(settings: &Settings, via: Via) -> bool {
    let origin = settings.endpoints_origin;
    via == Via::Endpoints
        || via == Via::Ssh && (origin == Origin::Flag || origin == settings.ssh_origin)
}

/// Returns a note about the named targets that this access method ignores, if there are any.
pub(crate) fn unused_targets_note(settings: &Settings, via: Via) -> Option<String> {
    let mut unused = Vec::new();
    if !uses_endpoints(settings, via) {
        unused.extend(settings.endpoints.iter().cloned());
    }
    if via != Via::Ssh {
        let destinations = settings.ssh.iter().filter(|ssh| !ssh.is_pattern());
        unused.extend(destinations.map(ToString::to_string));
    }
    if !matches!(via, Via::Endpoints | Via::Docker | Via::Local) {
        let engines = settings.docker_hosts.iter();
        let engines = engines.filter(|engine| !engine.is_pattern());
        unused.extend(engines.map(ToString::to_string));
        unused.extend(settings.docker_context.clone());
    }
    (!unused.is_empty())
        .then(|| format!("the access method {via} does not use {}", unused.join(", ")))
}
