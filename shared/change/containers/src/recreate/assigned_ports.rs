// SPDX-License-Identifier: Apache-2.0
//! Finds the host ports that may change in a re-creation, so that the user can be told.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::inspect::json::{list, text};

/// Lists the published ports whose host port the engine assigned, such as `80/tcp at 32768`. They
/// change when the container is re-created or restarted.
pub fn assigned_ports(container: &Value) -> Vec<String> {
    let published = container["NetworkSettings"]["Ports"].as_object();
    let mut descriptions = Vec::new();
    for (port, bindings) in published.into_iter().flatten() {
        let requested = host_ports(&container["HostConfig"]["PortBindings"][port]);
        // If a range such as `8000-8010` was requested, every host port counts as requested.
        let has_range = requested.iter().any(|wanted| wanted.contains('-'));
        let current = host_ports(bindings);
        let assigned: Vec<&str> = current.difference(&requested).copied().collect();
        if !has_range && !assigned.is_empty() {
            descriptions.push(format!("{port} at {}", assigned.join(", ")));
        }
    }
    descriptions
}

/// Returns the bindings' host ports, except `""` and `0`, which ask the engine to choose one.
fn host_ports(bindings: &Value) -> BTreeSet<&str> {
    let ports = list(bindings).iter().map(|entry| text(&entry["HostPort"]));
    ports.filter(|port| !matches!(*port, "" | "0")).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_ports_assigned_by_the_engine_are_listed() {
        let bindings = |port: &str| json!([{ "HostIp": "0.0.0.0", "HostPort": port }, { "HostIp": "::", "HostPort": port }]);
        let container = json!({
            "HostConfig": { "PublishAllPorts": true, "PortBindings": {
                "80/tcp": bindings("8080"), "81/tcp": bindings(""), "82/tcp": bindings("8000-8010") } },
            "NetworkSettings": { "Ports": {
                "80/tcp": bindings("8080"), "81/tcp": bindings("32768"), "82/tcp": bindings("8001"),
                "83/tcp": bindings("32769"), "84/tcp": null } },
        });
        assert_eq!(
            assigned_ports(&container),
            ["81/tcp at 32768", "83/tcp at 32769"]
        );
        assert_eq!(assigned_ports(&json!({})), Vec::<String>::new());
    }
}
