// SPDX-License-Identifier: Apache-2.0

//! The commands that return the Kubernetes objects which a repair has given up.

use std::collections::BTreeSet;

use base::plugin::Plugin;
use diagnosis::rules::Commands;
use engine::Context;
use kube_objects::{DEFAULT_PREFIX, ObjectKey, ResourceName};
use member_manager::view::NodeView;
use model::{Observation, Via};

use super::{Namespaces, Request};
use crate::member_files::losses;

/// With more namespaces, one command covers them all.
const MAX_COMMANDS: usize = 3;

/// `node_of` finds the node of a member whose data this run has set aside.
pub(crate) fn return_commands<'n>(
    context: &Context,
    observation: &Observation,
    node_of: impl Fn(&str) -> Option<&'n NodeView>,
) -> Option<String> {
    // No node has the volume of a StatefulSet at a known path, and its objects belong to another API server.
    if observation.stateful_set().is_some() || observation.access.talos.is_some() {
        return None;
    }
    let flags = match observation.access.via {
        Via::Ssh | Via::Local => context.options.access_flags.clone(),
        _ => Commands(observation).ssh_flags(),
    };
    let (run, mut lines) = (context.run(), Vec::new());
    for difference in losses::load(&run) {
        let (member, path) = difference
            .a
            .name
            .split_once(':')
            .unwrap_or((&difference.a.name, ""));
        let Some((node, on_node)) =
            node_of(member).and_then(|it| Some((it, it.data.paths_on_node.first()?)))
        else {
            continue;
        };
        let (paths, stamp) = (node.paths(), &run.stamp);
        let aside = match &node.data.aside {
            Some(aside) => format!("{}/etcd-before-{stamp}/member", aside.folder),
            None => format!("{on_node}.before-{stamp}"),
        };
        // A container sees the data directory at another path than its node.
        let path = match (
            path.strip_prefix(&paths.member_dir()),
            path.strip_prefix(&paths.data_dir),
            on_node.rsplit_once('/'),
        ) {
            _ if path.is_empty() => aside,
            (Some(rest), ..) if rest.is_empty() || rest.starts_with('/') => aside + rest,
            (_, Some(rest), Some((data_dir, _))) => format!("{data_dir}{rest}"),
            _ => path.to_owned(),
        };
        let keys = difference
            .only_in_a
            .iter()
            .filter_map(|it| ObjectKey::parse(DEFAULT_PREFIX, it.as_bytes()));
        // The server allocates a Service's address again.
        let lost =
            keys.filter(|it| !it.resource.is_transient() && it.resource.plural() != "ipaddresses");
        let mut scopes = BTreeSet::from_iter(lost.map(|it| {
            if it.resource.as_str() == ResourceName::NAMESPACES {
                Some(it.name)
            } else {
                it.namespace
            }
        }));
        if scopes.len() > MAX_COMMANDS || scopes.contains(&None) {
            scopes = BTreeSet::from([None]);
        }
        for scope in scopes {
            let request = Request {
                all: true,
                namespaces: scope.map_or(Namespaces::All, Namespaces::One),
                from: Some(format!("{member}:{path}").into()),
                ..Request::default()
            };
            lines.push(Plugin::Replace.line_with(&request.arguments(), &flags));
        }
    }
    (!lines.is_empty()).then(|| {
        format!(
            "To create the objects that were given up again, before you delete the old data:\n  {}",
            lines.join("\n  ")
        )
    })
}
