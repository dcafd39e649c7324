// SPDX-License-Identifier: Apache-2.0

use containers::inspect::{Endpoint, Request, Source};
use serde_json::Value;

use super::definition;
use super::node::DockerNode;
use crate::node::{NodeError, Saved};

/// Networks beyond the first, which engines below API 1.44 do not take in a create request.
impl DockerNode {
    /// Connects a new container, before its start, to the networks of the one it stands for. A run
    /// may have died between the two calls: what is connected already is left alone.
    pub(super) async fn connect_further_networks(
        &self,
        saved: &Saved,
        current: &Value,
    ) -> Result<(), NodeError> {
        if current["Id"].as_str() == saved.id.as_deref() {
            return Ok(());
        }
        // What was asked of a network stands in the container's own data, also in that of a journal.
        let old = Source {
            container: saved.definition.clone(),
            ..Source::default()
        };
        let Ok(old) = definition::request_unchanged(&old) else {
            // Nothing is known of it that could be connected.
            return Ok(());
        };
        for endpoint in missing(&old, current) {
            let id = current["Id"].as_str().unwrap_or_default();
            let settings = Value::Object(endpoint.settings.clone());
            self.engine
                .connect_network(&endpoint.network, id, &settings)
                .await?;
        }
        Ok(())
    }
}

/// The networks beyond the first that `current` is not connected to.
fn missing<'a>(request: &'a Request, current: &Value) -> Vec<&'a Endpoint> {
    let connected = |endpoint: &Endpoint| {
        let networks = current["NetworkSettings"]["Networks"].as_object();
        networks.into_iter().flatten().any(|(name, settings)| {
            *name == endpoint.network
                || (!endpoint.network_id.is_empty()
                    && settings["NetworkID"].as_str() == Some(endpoint.network_id.as_str()))
        })
    };
    let further = request.endpoints.iter().skip(1);
    further.filter(|endpoint| !connected(endpoint)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_what_is_not_connected_yet_is_missing() {
        let old = Source {
            container: json!({
                "Id": "0123456789abcdef", "Config": {}, "HostConfig": { "NetworkMode": "a" },
                "NetworkSettings": { "Networks": {
                    "b": { "NetworkID": "2", "IPAMConfig": { "IPv4Address": "10.0.0.2" } },
                    "a": { "NetworkID": "1" },
                    "c": { "NetworkID": "3" },
                } }
            }),
            ..Source::default()
        };
        let old = definition::request_unchanged(&old).unwrap();
        let with = |networks: Value| json!({ "NetworkSettings": { "Networks": networks } });
        let names = |current: &Value| -> Vec<String> {
            let list = missing(&old, current);
            list.iter()
                .map(|endpoint| endpoint.network.clone())
                .collect()
        };
        assert_eq!(names(&with(json!({ "a": {} }))), ["b", "c"]);
        assert_eq!(names(&with(json!({ "a": {}, "c": {} }))), ["b"]);
        // Not connected to the first one, as its network mode says: that is not ours to mend.
        assert_eq!(names(&with(json!({ "b": {}, "c": {} }))), [""; 0]);
        assert_eq!(
            names(&with(json!({ "x": { "NetworkID": "2" }, "c": {} }))),
            [""; 0]
        );
    }
}
