// SPDX-License-Identifier: Apache-2.0
//! Reads a container's references to other containers: shared namespaces and links.

use serde_json::{Map, Value, json};

use super::json::{map_get, text};

/// Fields that name another container as `container:ID`.
const NAMESPACE_FIELDS: [&str; 3] = ["NetworkMode", "PidMode", "IpcMode"];

/// Returns the IDs of the containers whose network, PID or IPC namespace this container uses.
pub fn referred_ids(container: &Value) -> Vec<String> {
    let host = &container["HostConfig"];
    let mut ids: Vec<String> = NAMESPACE_FIELDS
        .iter()
        .filter_map(|key| text(&host[key]).strip_prefix("container:"))
        .map(str::to_owned)
        .collect();
    ids.dedup();
    ids
}

/// Splits a link, which the engine stores as `/source:/container/alias`, into its source and alias.
pub(super) fn parse_link(link: &str) -> (&str, &str) {
    let (source, target) = link.split_once(':').unwrap_or((link, link));
    let alias = target.rsplit('/').next().unwrap_or(target);
    (source.trim_start_matches('/'), alias)
}

/// Replaces `container:ID` with `container:NAME`.
pub fn resolve_references(host_config: &mut Map<String, Value>, names: &Map<String, Value>) {
    for key in NAMESPACE_FIELDS {
        if let Some(id) = text(map_get(host_config, key)).strip_prefix("container:")
            && let Some(name) = map_get(names, id).as_str()
        {
            let name = name.trim_start_matches('/');
            host_config.insert(key.to_owned(), json!(format!("container:{name}")));
        }
    }
}
