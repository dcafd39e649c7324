// SPDX-License-Identifier: Apache-2.0
//! Finds the host ports that may change in a re-creation, so that the user can be told.

use std::collections::BTreeSet;

use serde_json::Value;

/// Lists the published ports whose host port the engine assigned, such as `80/tcp at 32768`. They
/// change when the container is re-created or restarted.
pub fn assigned_ports(container: &Value) -> Vec<String> {
    let host_ports = |list: Option<&Value>| -> BTreeSet<String> {
        let list = list.and_then(Value::as_array).into_iter().flatten();
        let ports = list.filter_map(|binding| binding.get("HostPort")?.as_str());
        // An empty port or 0 asks the engine to choose one.
        let specific = ports.filter(|port| !matches!(*port, "" | "0"));
        specific.map(str::to_owned).collect()
    };
    let bindings = container.pointer("/HostConfig/PortBindings");
    let published = container.pointer("/NetworkSettings/Ports");
    let published = published.and_then(Value::as_object).into_iter().flatten();
    published
        .filter_map(|(port, list)| {
            let requested = host_ports(bindings.and_then(|bindings| bindings.get(port)));
            // If a range such as `8000-8010` was requested, every host port counts as requested.
            let is_requested = |host_port: &&String| {
                requested.contains(*host_port)
                    || requested.iter().any(|wanted| wanted.contains('-'))
            };
            let current = host_ports(Some(list));
            let assigned: Vec<&str> = current
                .iter()
                .filter(|host_port| !is_requested(host_port))
                .map(String::as_str)
                .collect();
            (!assigned.is_empty()).then(|| format!("{port} at {}", assigned.join(", ")))
        })
        .collect()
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
