// SPDX-License-Identifier: Apache-2.0

//! The `docker run` options for user-defined networks. The first network uses plain options. The
//! others use the long form, `--network name=…,alias=…`, or else `docker network connect`.

use serde_json::{Map, Value};

use super::view::RequestView;
use crate::inspect::endpoints::{Endpoint, is_user_defined};
use crate::inspect::json::{int, map_get, pairs, text, texts};
use crate::inspect::spec::{NetworkConnect, RunSpec};

const FIELD: &str = "NetworkSettings.Networks";

/// Attaches the container to each of its networks, starting with the one that `network_mode` names.
pub(super) fn emit(view: &RequestView<'_>, network_mode: &str, spec: &mut RunSpec) {
    let mut endpoints = view.request.endpoints.iter().peekable();
    let mode_endpoint = endpoints.next_if(|first| first.network == network_mode);
    // The mode has no endpoint if its network was removed, or if saved inspect output lists no networks.
    if mode_endpoint.is_none() && is_user_defined(network_mode) {
        spec.add_option("--network", network_mode, "HostConfig.NetworkMode");
    }
    // Use the long form only where `--network` can repeat: from API 1.44, on user-defined networks.
    let allows_long_form = view.facts.supports_api(1, 44) && is_user_defined(network_mode);
    let mac = text(view.config("MacAddress"));
    if let Some(first) = mode_endpoint {
        add_first_endpoint(first, network_mode, mac, allows_long_form, spec);
    } else if !mac.is_empty() {
        spec.add_option("--mac-address", mac, "Config.MacAddress");
    }
    for endpoint in endpoints {
        if allows_long_form && let Some(value) = long_form(endpoint) {
            spec.add_option("--network", value, FIELD);
        } else {
            add_connect_command(endpoint, /* reconnect */ false, spec);
        }
    }
}

/// Adds the options for the network that `network_mode` names. Driver options and a gateway priority have
/// no plain option, so they need the long form or a reconnect. `mac` is `Config.MacAddress`.
fn add_first_endpoint(
    endpoint: &Endpoint,
    network_mode: &str,
    mac: &str,
    allows_long_form: bool,
    spec: &mut RunSpec,
) {
    let settings = &endpoint.settings;
    let needs_long_form = !pairs(map_get(settings, "DriverOpts")).is_empty()
        || int(map_get(settings, "GwPriority")) != 0;
    if needs_long_form && is_user_defined(network_mode) {
        if allows_long_form && let Some(value) = long_form(endpoint) {
            spec.add_option("--network", value, FIELD);
        } else {
            spec.add_option("--network", network_mode, "HostConfig.NetworkMode");
            add_connect_command(endpoint, /* reconnect */ true, spec);
        }
        return;
    }
    if is_user_defined(network_mode) {
        spec.add_option("--network", network_mode, "HostConfig.NetworkMode");
        for alias in texts(map_get(settings, "Aliases")) {
            spec.add_option("--network-alias", alias, FIELD);
        }
        for link in texts(map_get(settings, "Links")) {
            spec.add_option("--link", link, FIELD);
        }
    }
    for (option, address) in address_options(settings) {
        spec.add_option(option, address, FIELD);
    }
    let mac = if mac.is_empty() {
        text(map_get(settings, "MacAddress"))
    } else {
        mac
    };
    if !mac.is_empty() {
        spec.add_option("--mac-address", mac, "Config.MacAddress");
    }
}

fn address_options(settings: &Map<String, Value>) -> Vec<(&'static str, &str)> {
    let ipam = map_get(settings, "IPAMConfig");
    let mut options = vec![
        ("--ip", text(&ipam["IPv4Address"])),
        ("--ip6", text(&ipam["IPv6Address"])),
    ];
    options.retain(|(_, address)| !address.is_empty());
    for address in texts(&ipam["LinkLocalIPs"]) {
        options.push(("--link-local-ip", address));
    }
    options
}

/// Returns `name=…,alias=…,ip=…`, unless the docker CLI would alter it. The CLI converts it to
/// lower case, trims spaces and splits it at commas (docker/cli `opts/network.go`). This form has no
/// key for links, so an endpoint with links also gives `None`.
fn long_form(endpoint: &Endpoint) -> Option<String> {
    let settings = &endpoint.settings;
    if !texts(map_get(settings, "Links")).is_empty() {
        return None;
    }
    let mut fields = vec![format!("name={}", endpoint.network)];
    for alias in texts(map_get(settings, "Aliases")) {
        fields.push(format!("alias={alias}"));
    }
    for (option, address) in address_options(settings) {
        fields.push(format!("{}={address}", option.trim_start_matches('-')));
    }
    let mac = text(map_get(settings, "MacAddress"));
    if !mac.is_empty() {
        fields.push(format!("mac-address={mac}"));
    }
    for (key, value) in pairs(map_get(settings, "DriverOpts")) {
        fields.push(format!("driver-opt={key}={}", text(value)));
    }
    let priority = int(map_get(settings, "GwPriority"));
    if priority != 0 {
        fields.push(format!("gw-priority={priority}"));
    }
    let survives_parsing = |field: &String| {
        let (_, value) = field.split_once('=').unwrap_or_default();
        field.to_lowercase() == *field
            && value.trim() == value
            && !value.is_empty()
            && !field.contains([',', '"', '\n', '\r'])
    };
    if !fields.iter().all(survives_parsing) {
        return None;
    }
    // Prefer the familiar short form for a name alone. The only difference is that the long form
    // sends an empty list of aliases.
    match fields.as_slice() {
        [_] => Some(endpoint.network.clone()),
        fields => Some(fields.join(",")),
    }
}

/// With `reconnect`, a disconnect precedes the command.
fn add_connect_command(endpoint: &Endpoint, reconnect: bool, spec: &mut RunSpec) {
    let settings = &endpoint.settings;
    let mut options = Vec::new();
    for alias in texts(map_get(settings, "Aliases")) {
        options.push(("--alias", alias.to_owned()));
    }
    for (option, address) in address_options(settings) {
        options.push((option, address.to_owned()));
    }
    for link in texts(map_get(settings, "Links")) {
        options.push(("--link", link.to_owned()));
    }
    for (key, value) in pairs(map_get(settings, "DriverOpts")) {
        options.push(("--driver-opt", format!("{key}={}", text(value))));
    }
    let priority = int(map_get(settings, "GwPriority"));
    if priority != 0 {
        options.push(("--gw-priority", priority.to_string()));
    }
    if !text(map_get(settings, "MacAddress")).is_empty() {
        let why = format!(
            "`docker network connect` cannot set the MAC address in \"{}\"",
            endpoint.network
        );
        spec.add_loss(FIELD, why);
    }
    let options = options
        .into_iter()
        .map(|(option, value)| (option, spec.strip_nul(value, FIELD)))
        .collect();
    let network = endpoint.network.clone();
    spec.connects.push(NetworkConnect {
        network,
        options,
        reconnect,
    });
}
