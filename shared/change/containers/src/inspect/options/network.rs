// SPDX-License-Identifier: Apache-2.0

//! The options for the network mode, ports, links and DNS.

use serde_json::Value;

use super::client;
use super::network_csv;
use super::view::{OptionFamily, RequestView};
use crate::inspect::endpoints::is_user_defined;
use crate::inspect::json::{is_true, list, pairs, text, texts};
use crate::inspect::spec::RunSpec;

pub(super) const FAMILY: OptionFamily = OptionFamily {
    fields: &[
        "HostConfig.NetworkMode",
        "Config.MacAddress",
        "HostConfig.Links",
        "HostConfig.PortBindings",
        "HostConfig.PublishAllPorts",
        "Config.ExposedPorts",
        "HostConfig.Dns",
        "HostConfig.DnsSearch",
        "HostConfig.DnsOptions",
        "HostConfig.ExtraHosts",
    ],
    emit,
};

/// Adds the network options. A published port gets no `--expose`, because `--publish` implies it.
fn emit(view: &RequestView<'_>, spec: &mut RunSpec) {
    let mut mode = text(view.host_config("NetworkMode"));
    // The mode still names the first network after `docker network disconnect`. Podman's never names one.
    if let Some(first) = view
        .request
        .endpoints
        .first()
        .filter(|it| it.network != mode)
        && (matches!(mode, "default" | "bridge") || is_user_defined(mode))
        && !view.facts.podman
    {
        let why = format!(
            "the container has left the network {mode:?}, so it is created on {:?}",
            first.network
        );
        spec.add_harmless_loss("HostConfig.NetworkMode", why);
        mode = &first.network;
    }
    // Engines from API 1.45 on write "bridge" for what was "default" before.
    let is_default = mode.is_empty()
        || mode == "default"
        || (mode == "bridge" && (view.facts.supports_api(1, 45) || view.facts.podman))
        // Without root, Podman defaults to pasta or slirp4netns.
        && !(view.facts.podman && view.facts.rootless);
    // `network_csv` handles user-defined networks.
    if !is_default && !is_user_defined(mode) {
        spec.add_option("--network", mode, "HostConfig.NetworkMode");
    }
    network_csv::emit(view, mode, spec);
    for link in texts(view.host_config("Links")) {
        // The stored `/source:/container/alias` becomes `source:alias`. Other forms are unchanged.
        let value = match link.split_once(':') {
            Some((source, target)) if source.starts_with('/') => {
                let alias = target.rsplit('/').next().unwrap_or(target);
                format!("{}:{alias}", source.trim_start_matches('/'))
            }
            _ => link.to_owned(),
        };
        spec.add_option("--link", value, "HostConfig.Links");
    }
    add_published_ports(view, spec);
    let bindings = view.host_config("PortBindings");
    for (port, _) in pairs(view.config("ExposedPorts")) {
        if bindings.get(port).is_none() {
            spec.add_option("--expose", port_value(port), "Config.ExposedPorts");
        }
    }
    for (option, field) in [
        ("--dns", "HostConfig.Dns"),
        ("--dns-search", "HostConfig.DnsSearch"),
        ("--dns-option", "HostConfig.DnsOptions"),
        ("--add-host", "HostConfig.ExtraHosts"),
    ] {
        for value in texts(view.field(field)) {
            if option == "--dns" && !client::accepts_address(value) {
                spec.add_loss(field, format!("docker rejects the address {value:?}"));
                continue;
            }
            spec.add_option(option, value, field);
        }
    }
}

/// Adds `--publish [IP:][HOST_PORT:]PORT` for each binding, with an IPv6 address in brackets.
fn add_published_ports(view: &RequestView<'_>, spec: &mut RunSpec) {
    let field = "HostConfig.PortBindings";
    for (port, bindings) in pairs(view.host_config("PortBindings")) {
        let bindings: &[Value] = list(bindings);
        if bindings.is_empty() {
            let why = format!("{port} has no binding, so it is not published");
            spec.add_harmless_loss(field, why);
            spec.add_option("--expose", port_value(port), field);
        }
        for binding in bindings {
            let (ip, host_port) = (text(&binding["HostIp"]), text(&binding["HostPort"]));
            let ip = if ip.contains(':') {
                format!("[{ip}]")
            } else {
                ip.to_owned()
            };
            let port = port_value(port);
            let value = match (ip.as_str(), host_port) {
                ("", "") => port.to_owned(),
                ("", host_port) => format!("{host_port}:{port}"),
                (ip, host_port) => format!("{ip}:{host_port}:{port}"),
            };
            spec.add_option("--publish", value, field);
        }
    }
    if is_true(view.host_config("PublishAllPorts")) {
        spec.add_switch("--publish-all", "HostConfig.PublishAllPorts");
    }
}

/// Strips the default protocol, so that `80/tcp` becomes `80`.
fn port_value(port: &str) -> &str {
    port.trim_suffix("/tcp")
}
