// SPDX-License-Identifier: Apache-2.0
//! The `-o compose` output format. A setting that Compose cannot express is recorded as a loss.

use serde_json::{Map, Value, json};

use super::compose_file::ComposeFile;
use super::{compose_resources, compose_volumes, yaml};
use crate::inspect::endpoints::is_user_defined;
use crate::inspect::json::{
    int, is_empty, is_true, list, map_get, non_empty_entries, pairs, text, texts,
};
use crate::inspect::options::{go_duration, unknown_fields};
use crate::inspect::references::parse_link;
use crate::inspect::spec::Loss;
use crate::inspect::{CreateRequest, EngineFacts};

/// Renders containers as a file for Compose v2, and returns it with the settings it cannot express.
/// `redacted` adds a comment that the secrets in `requests` have been masked.
pub fn compose(
    requests: &[CreateRequest],
    facts: &EngineFacts,
    redacted: bool,
) -> (String, Vec<Loss>) {
    let mut services = Map::new();
    let mut file = ComposeFile::default();
    for request in requests {
        file.service = Map::new();
        file.losses.extend(request.losses.iter().cloned());
        add_service(request, facts, &mut file);
        let service = escape_dollars(Value::Object(std::mem::take(&mut file.service)));
        // Derive a unique service name. Compose allows fewer characters than a container's name can have.
        let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
        let mut name: String = request.name.chars().filter(|c| is_valid(*c)).collect();
        if name.is_empty() {
            name.push_str("app");
        }
        while services.contains_key(&name) {
            name.push('_');
        }
        services.insert(name, service);
    }
    let mut root = Map::new();
    root.insert("services".to_owned(), Value::Object(services));
    for (key, map) in [("networks", file.networks), ("volumes", file.volumes)] {
        if !map.is_empty() {
            root.insert(key.to_owned(), escape_dollars(Value::Object(map)));
        }
    }
    let header = if redacted {
        "# REDACTED: values are masked, so this does not create the same container\n"
    } else {
        ""
    };
    let document = yaml::write(&Value::Object(root));
    (format!("{header}{document}"), file.losses)
}

/// Doubles every `$` to prevent interpolation. Compose does not interpolate keys.
fn escape_dollars(value: Value) -> Value {
    match value {
        Value::String(text) => Value::String(text.replace('$', "$$")),
        Value::Array(list) => list.into_iter().map(escape_dollars).collect(),
        Value::Object(map) => map
            .into_iter()
            .map(|(key, value)| (key, escape_dollars(value)))
            .collect(),
        other => other,
    }
}

/// Fills `file.service` with one container's settings. `file.set` skips empty values.
fn add_service(request: &CreateRequest, facts: &EngineFacts, file: &mut ComposeFile) {
    let config = |key: &str| map_get(&request.config, key);
    let host = |key: &str| map_get(&request.host_config, key);
    file.set("image", json!(request.image));
    if let Some(platform) = &request.platform {
        file.set("platform", json!(platform));
    }
    file.set("container_name", json!(request.name));
    file.set("hostname", config("Hostname").clone());
    file.set("domainname", config("Domainname").clone());
    file.set("user", config("User").clone());
    file.set("working_dir", config("WorkingDir").clone());
    file.set("stop_signal", config("StopSignal").clone());
    for (key, field) in [("stdin_open", "OpenStdin"), ("tty", "Tty")] {
        if is_true(config(field)) {
            file.set(key, json!(true));
        }
    }
    match list(config("Entrypoint")) {
        [Value::String(only)] if only.is_empty() => {
            // `[""]` clears the entrypoint. Compose writes that as `[]`, which `set` would skip.
            file.service.insert("entrypoint".to_owned(), json!([]));
        }
        [] => {}
        words => file.set("entrypoint", json!(words)),
    }
    file.set("command", config("Cmd").clone());
    let env = texts(config("Env"));
    if env.iter().any(|entry| !entry.contains('=')) {
        let why = "compose reads a variable without a value from the caller's environment";
        file.add_loss("Config.Env", why);
    }
    file.set("environment", json!(env));
    // Use a map, because a label's name may contain "=".
    file.set("labels", config("Labels").clone());
    if is_true(config("StdinOnce")) {
        let why = "compose leaves stdin open after the first client";
        file.add_loss("Config.StdinOnce", why);
    }
    let streams = ["AttachStdin", "AttachStdout", "AttachStderr"];
    if streams.iter().any(|key| is_true(config(key))) {
        let why = "compose runs it detached; this only affects how a client attaches";
        file.add_harmless_loss("Config.AttachStdout", why);
    }
    for (field, value) in unknown_fields(request) {
        file.add_loss(&field, format!("compose has no key to set it to {value}"));
    }
    if !is_empty(host("ContainerIDFile")) {
        let why = "it is a setting of the docker client";
        file.add_harmless_loss("HostConfig.ContainerIDFile", why);
    }
    if let Some(seconds) = config("StopTimeout").as_i64() {
        file.set("stop_grace_period", json!(format!("{seconds}s")));
    }
    add_health_check(config("Healthcheck"), file);
    let policy = host("RestartPolicy");
    let count = int(&policy["MaximumRetryCount"]);
    match text(&policy["Name"]) {
        "" | "no" => {}
        "on-failure" if count > 0 => file.set("restart", json!(format!("on-failure:{count}"))),
        name => file.set("restart", json!(name)),
    }
    if is_true(host("AutoRemove")) {
        file.add_loss("HostConfig.AutoRemove", "compose has no --rm");
    }
    compose_resources::add(request, facts, file);
    compose_volumes::add(request, file);
    add_networks(request, file);
    add_ports(request, file);
    add_name_resolution(request, file);
    let log = host("LogConfig");
    let default = facts.logging_driver.as_deref().unwrap_or("json-file");
    if text(&log["Type"]) != default || !is_empty(&log["Config"]) {
        let mut logging = Map::new();
        logging.insert("driver".to_owned(), log["Type"].clone());
        if !is_empty(&log["Config"]) {
            logging.insert("options".to_owned(), log["Config"].clone());
        }
        file.set("logging", Value::Object(logging));
    }
}

/// Sets `healthcheck`. The test `NONE` disables it, and a zero timing or count means unset.
fn add_health_check(health: &Value, file: &mut ComposeFile) {
    let mut check = Map::new();
    match texts(&health["Test"]).as_slice() {
        [] => {}
        ["NONE", ..] => drop(check.insert("disable".to_owned(), json!(true))),
        _ => drop(check.insert("test".to_owned(), health["Test"].clone())),
    }
    for (key, field) in [
        ("interval", "Interval"),
        ("timeout", "Timeout"),
        ("start_period", "StartPeriod"),
        ("start_interval", "StartInterval"),
    ] {
        let nanoseconds = int(&health[field]);
        if nanoseconds != 0 {
            check.insert(key.to_owned(), json!(go_duration(nanoseconds)));
        }
    }
    if int(&health["Retries"]) != 0 {
        check.insert("retries".to_owned(), health["Retries"].clone());
    }
    file.set("healthcheck", Value::Object(check));
}

/// Joins the existing user-defined networks, or else sets `network_mode`. The default mode is
/// written as `bridge`, because Compose would otherwise create a network for the project.
fn add_networks(request: &CreateRequest, file: &mut ComposeFile) {
    let config = |key: &str| map_get(&request.config, key);
    let mode = text(map_get(&request.host_config, "NetworkMode"));
    if is_user_defined(mode) {
        let mut networks = Map::new();
        for endpoint in &request.endpoints {
            let name = &endpoint.network;
            file.networks
                .insert(name.clone(), json!({ "name": name, "external": true }));
            networks.insert(name.clone(), network_attachment(&endpoint.settings));
        }
        file.set("networks", Value::Object(networks));
    } else {
        let is_default = matches!(mode, "" | "default");
        let mode = if is_default { "bridge" } else { mode };
        file.set("network_mode", json!(mode));
        if request.endpoints.len() > 1 {
            let why = "compose cannot combine additional networks with a network mode";
            file.add_loss("NetworkSettings.Networks", why);
        }
    }
    file.set("mac_address", config("MacAddress").clone());
}

/// Lists the ports with a host binding under `ports`, and all others under `expose`.
fn add_ports(request: &CreateRequest, file: &mut ComposeFile) {
    let host = |key: &str| map_get(&request.host_config, key);
    let mut ports = Vec::new();
    for (port, bindings) in pairs(host("PortBindings")) {
        let (target, protocol) = port.split_once('/').unwrap_or((port, "tcp"));
        if list(bindings).is_empty() {
            let why = format!("{port} has no binding, so it is not published");
            file.add_harmless_loss("HostConfig.PortBindings", why);
        }
        let Ok(target) = target.parse::<u16>() else {
            file.add_loss("HostConfig.PortBindings", format!("{port:?} is not a port"));
            continue;
        };
        for binding in list(bindings) {
            let mut entry = Map::new();
            entry.insert("target".to_owned(), json!(target));
            entry.insert("protocol".to_owned(), json!(protocol));
            for (key, field) in [("published", "HostPort"), ("host_ip", "HostIp")] {
                if !is_empty(&binding[field]) {
                    entry.insert(key.to_owned(), binding[field].clone());
                }
            }
            ports.push(Value::Object(entry));
        }
    }
    file.set("ports", Value::Array(ports));
    let is_bound = |port: &str| !is_empty(&host("PortBindings")[port]);
    let mut expose: Vec<&str> = pairs(map_get(&request.config, "ExposedPorts"))
        .into_iter()
        .chain(pairs(host("PortBindings")))
        .map(|(port, _)| port)
        .filter(|port| !is_bound(port))
        .collect();
    expose.sort_unstable();
    expose.dedup();
    file.set("expose", json!(expose));
    if is_true(host("PublishAllPorts")) {
        file.add_loss("HostConfig.PublishAllPorts", "compose has no --publish-all");
    }
}

fn add_name_resolution(request: &CreateRequest, file: &mut ComposeFile) {
    let host = |key: &str| map_get(&request.host_config, key);
    file.set("dns", host("Dns").clone());
    file.set("dns_search", host("DnsSearch").clone());
    file.set("dns_opt", host("DnsOptions").clone());
    file.set("extra_hosts", host("ExtraHosts").clone());
    let mut links: Vec<String> = Vec::new();
    if is_user_defined(text(host("NetworkMode"))) {
        for endpoint in &request.endpoints {
            let network_links = texts(map_get(&endpoint.settings, "Links"));
            links.extend(network_links.into_iter().map(str::to_owned));
        }
    }
    for (source, alias) in texts(host("Links")).into_iter().map(parse_link) {
        links.push(format!("{source}:{alias}"));
    }
    links.dedup();
    file.set("external_links", json!(links));
}

fn network_attachment(settings: &Map<String, Value>) -> Value {
    let ipam = map_get(settings, "IPAMConfig");
    let entry = non_empty_entries(&[
        ("aliases", map_get(settings, "Aliases")),
        ("ipv4_address", &ipam["IPv4Address"]),
        ("ipv6_address", &ipam["IPv6Address"]),
        ("link_local_ips", &ipam["LinkLocalIPs"]),
        ("mac_address", map_get(settings, "MacAddress")),
        ("driver_opts", map_get(settings, "DriverOpts")),
        ("gw_priority", map_get(settings, "GwPriority")),
    ]);
    if entry.is_empty() {
        Value::Null
    } else {
        Value::Object(entry)
    }
}
