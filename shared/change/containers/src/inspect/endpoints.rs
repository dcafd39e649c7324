// SPDX-License-Identifier: Apache-2.0
//! Recovers from inspect data how a container was asked to join its networks.

use serde_json::{Map, Value, json};

use super::InspectSource;
use super::json::{int, non_empty_entries, pairs, text, texts};

/// A container's requested attachment to a network.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Endpoint {
    /// The network as the request names it.
    pub network: String,
    /// The network's ID, which identifies it even if the docker CLI has converted its name to lower case.
    pub network_id: String,
    /// Those of `Aliases`, `IPAMConfig`, `Links`, `DriverOpts`, `MacAddress` and `GwPriority` that
    /// are set.
    pub settings: Map<String, Value>,
}

/// Returns whether `mode` names a user-defined network instead of a built-in mode.
pub(super) fn is_user_defined(mode: &str) -> bool {
    !matches!(
        mode,
        "" | "default" | "bridge" | "host" | "none" | "nat" | "private"
    ) && !mode.starts_with("container:")
        && !mode.starts_with("slirp4netns")
        && !mode.starts_with("ns:")
}

/// Returns the requested endpoints, starting with that of the network mode. Omits runtime state
/// such as assigned addresses and endpoint IDs.
pub(super) fn requested(source: &InspectSource) -> Vec<Endpoint> {
    let container = &source.container;
    let mode = text(&container["HostConfig"]["NetworkMode"]);
    if mode.starts_with("container:") {
        return Vec::new();
    }
    let networks = pairs(&container["NetworkSettings"]["Networks"]);
    // The mode selects the primary network: by name, by ID, or as the engine's default network.
    let mode_network = source.names_by_id.get(mode).and_then(Value::as_str);
    let is_primary = |name: &str, endpoint: &Value| {
        let id = text(&endpoint["NetworkID"]);
        let is_default_network = (mode == "default" && matches!(name, "bridge" | "nat" | "podman"))
            || (mode == "bridge" && name == "podman");
        let is_short_or_full_id = mode.len() >= 12 && id.starts_with(mode);
        name == mode || mode_network == Some(name) || is_default_network || is_short_or_full_id
    };
    let mut endpoints = Vec::new();
    for (name, endpoint) in networks {
        let primary = is_primary(name, endpoint);
        let is_named_by_mode = primary && !mode.is_empty();
        let endpoint = Endpoint {
            network: if is_named_by_mode { mode } else { name }.to_owned(),
            network_id: text(&endpoint["NetworkID"]).to_owned(),
            settings: settings(source, endpoint, primary),
        };
        let position = if primary { 0 } else { endpoints.len() };
        endpoints.insert(position, endpoint);
    }
    endpoints
}

/// Returns [`Endpoint::settings`]. The primary endpoint is the one that the network mode selects.
fn settings(source: &InspectSource, endpoint: &Value, primary: bool) -> Map<String, Value> {
    // Only a requested MAC address is kept. The engine reports generated addresses in the same field, but only
    // for a container that has run. A requested address of the first network also appears in
    // `Config.MacAddress`. Podman has no endpoint IDs and keeps a stopped container's address, so its status is
    // used instead.
    let container = &source.container;
    let requested_mac = text(&container["Config"]["MacAddress"]);
    let reported_mac = text(&endpoint["MacAddress"]);
    let has_run = text(&container["State"]["Status"]) != "created";
    let may_be_generated =
        !text(&endpoint["EndpointID"]).is_empty() || (source.engine.podman && has_run);
    let mac_address = match (primary, may_be_generated) {
        (true, _) if !requested_mac.is_empty() => requested_mac.to_owned(),
        (_, true) => String::new(),
        (_, false) => reported_mac.to_owned(),
    };
    non_empty_entries(&[
        ("Aliases", &json!(aliases(&source.container, endpoint))),
        ("IPAMConfig", &endpoint["IPAMConfig"]),
        ("Links", &endpoint["Links"]),
        ("DriverOpts", &endpoint["DriverOpts"]),
        ("GwPriority", &json!(int(&endpoint["GwPriority"]))),
        ("MacAddress", &json!(mac_address)),
    ])
}

/// Returns the aliases that the user set. Engines before API 1.44 append the short ID and then the
/// host name, if it differs. Later engines add both in any position, if the client uses an API before 1.45.
fn aliases<'a>(container: &'a Value, endpoint: &'a Value) -> Vec<&'a str> {
    let short_id = text(&container["Id"]).get(..12).unwrap_or_default();
    let mut aliases = texts(&endpoint["Aliases"]);
    let Some(index) = aliases.iter().position(|alias| *alias == short_id) else {
        return aliases;
    };
    let hostname = text(&container["Config"]["Hostname"]);
    let is_later_engine = endpoint.get("DNSNames").is_some();
    if is_later_engine {
        aliases.retain(|alias| *alias != hostname);
    } else if aliases.get(index + 1) == Some(&hostname) {
        aliases.remove(index + 1);
    }
    aliases.retain(|alias| *alias != short_id);
    aliases
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_aliases_that_were_asked_for_are_kept() {
        let container = json!({ "Id": "0123456789abcdef", "Config": { "Hostname": "h" } });
        for (endpoint, want) in [
            (json!({ "Aliases": ["a", "0123456789ab", "h"] }), vec!["a"]),
            // The user's aliases precede the ID.
            (json!({ "Aliases": ["h", "0123456789ab"] }), vec!["h"]),
            (json!({ "Aliases": ["h", "a"] }), vec!["h", "a"]),
            (
                json!({ "Aliases": ["h", "a", "0123456789ab"], "DNSNames": [] }),
                vec!["a"],
            ),
            (json!({ "Aliases": null }), vec![]),
        ] {
            assert_eq!(aliases(&container, &endpoint), want, "{endpoint}");
        }
    }
}
