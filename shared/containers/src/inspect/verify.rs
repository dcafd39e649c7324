// SPDX-License-Identifier: Apache-2.0

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::json::{at, int, is_empty, of, text, texts};
use super::{Request, Source, mask_field};

/// Lists the fields in which a container differs from the request that created it. Ignores defaults
/// of the image and engine, runtime state, and the difference between null and empty.
pub fn differing_fields(sent: &Request, created: &Source) -> Vec<String> {
    let actual = Request::from_source(created);
    let mut fields = Vec::new();
    for (section, sent, actual) in [
        ("Config", &sent.config, &actual.config),
        ("HostConfig", &sent.host_config, &actual.host_config),
    ] {
        let stored = at(&created.container, section);
        let keys: BTreeSet<&String> = sent.keys().chain(actual.keys()).collect();
        for key in keys {
            let (asked, got) = (of(sent, key), of(actual, key));
            if !is_equivalent(key, asked, got, at(stored, key)) {
                let name = format!("{section}.{key}");
                // Mask the values, because they appear in an error message.
                let (asked, got) = (mask_field(&name, asked), mask_field(&name, got));
                fields.push(format!(
                    "{name}: requested {asked}, but the engine set {got}"
                ));
            }
        }
    }
    for endpoint in &sent.endpoints {
        let found = actual.endpoints.iter().find(|one| {
            one.network == endpoint.network
                || (!one.network_id.is_empty() && one.network_id == endpoint.network_id)
        });
        let name = format!("NetworkSettings.Networks[{}]", endpoint.network);
        match found {
            None => fields.push(format!("{name} is missing")),
            Some(found) => fields.extend(
                differing_settings(&endpoint.settings, &found.settings)
                    .into_iter()
                    .map(|key| format!("{name}.{key}")),
            ),
        }
    }
    fields
}

fn differing_settings(sent: &Map<String, Value>, actual: &Map<String, Value>) -> Vec<String> {
    let differs = |key: &&String| match key.as_str() {
        // A running container reports a generated address in this field.
        "MacAddress" => false,
        "Aliases" => {
            let names = |map| texts(of(map, key)).into_iter().collect::<BTreeSet<_>>();
            names(sent) != names(actual)
        }
        _ => {
            !(is_empty(of(sent, key)) && is_empty(of(actual, key)))
                && of(sent, key) != of(actual, key)
        }
    };
    let keys: BTreeSet<&String> = sent.keys().chain(actual.keys()).collect();
    keys.into_iter().filter(differs).cloned().collect()
}

/// Compares a requested value with the engine's, both without defaults (`got`) and as `stored`.
fn is_equivalent(key: &str, asked: &Value, got: &Value, stored: &Value) -> bool {
    let reset = |value: &Value| texts(value) == [""];
    if asked == got || asked == stored || (is_empty(asked) && is_empty(got)) {
        return true;
    }
    match (key, asked, stored) {
        ("Entrypoint", _, _) => (reset(asked) || is_empty(asked)) && is_empty(stored),
        ("Env", Value::Array(asked), Value::Array(stored)) => {
            stored.get(..asked.len()) == Some(asked.as_slice())
        }
        ("Binds", _, _) => {
            let sorted = |value| texts(value).into_iter().collect::<BTreeSet<_>>();
            sorted(asked) == sorted(got)
        }
        // Engines before 25 store "" for an omitted policy, which means "no".
        ("RestartPolicy", _, _) => policy(asked) == policy(got),
        // A stored link includes the container's own name, which may have changed.
        ("Links", _, _) => links(asked) == links(got),
        (
            "Labels" | "Volumes" | "ExposedPorts" | "Healthcheck",
            Value::Object(asked),
            Value::Object(stored),
        ) => {
            let extra = got
                .as_object()
                .into_iter()
                .flatten()
                .any(|(key, _)| !asked.contains_key(key));
            !extra
                && asked
                    .iter()
                    .all(|(key, value)| stored.get(key) == Some(value))
        }
        ("LogConfig", _, _) => {
            text(at(asked, "Type")) == text(at(got, "Type"))
                && (at(asked, "Config") == at(got, "Config")
                    || (is_empty(at(asked, "Config")) && is_empty(at(got, "Config"))))
        }
        _ => false,
    }
}

fn policy(value: &Value) -> (&str, i64) {
    let name = match text(at(value, "Name")) {
        "" => "no",
        name => name,
    };
    (name, int(at(value, "MaximumRetryCount")))
}

fn links(value: &Value) -> BTreeSet<(String, String)> {
    texts(value)
        .into_iter()
        .map(|link| {
            let (source, target) = link.split_once(':').unwrap_or((link, link));
            let alias = target.rsplit('/').next().unwrap_or(target);
            (source.trim_start_matches('/').to_owned(), alias.to_owned())
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_real_differences_are_named() {
        let source = |config, host| Source {
            container: json!({"Id": "0123456789abcdef", "Config": config, "HostConfig": host}),
            image: Some(json!({"Id": "sha256:1", "Config": {"Env": ["PATH=/bin"]}})),
            ..Source::default()
        };
        let old = source(
            json!({"Env": ["A=1", "PATH=/bin"], "Labels": {}, "Hostname": "0123456789ab"}),
            json!({"Memory": 5, "MemorySwap": 10, "Dns": [], "Links": ["/a:/old/b"],
                "RestartPolicy": {"Name": "", "MaximumRetryCount": 0}}),
        );
        let sent = Request::from_source(&old);
        let same = source(
            json!({"Env": ["A=1", "PATH=/bin"], "Labels": null, "Hostname": "0123456789ab"}),
            json!({"Memory": 5, "MemorySwap": 10, "Dns": null, "Links": ["/a:/new/b"],
                "RestartPolicy": {"Name": "no", "MaximumRetryCount": 0}}),
        );
        assert_eq!(differing_fields(&sent, &same), Vec::<String>::new());
        let other = source(
            json!({"Env": ["A=2", "PATH=/bin"]}),
            json!({"Memory": 5, "MemorySwap": -1, "RestartPolicy": {"Name": "always"}}),
        );
        let fields = differing_fields(&sent, &other);
        assert_eq!(fields.len(), 4, "{fields:?}");
        // A new image may already provide the requested value.
        let health = |actual, given| Source {
            container: json!({"Id": "0123456789abcdef", "Config": {"Healthcheck": actual}, "HostConfig": {}}),
            image: Some(json!({"Id": "sha256:1", "Config": {"Healthcheck": given}})),
            ..Source::default()
        };
        let actual = json!({"Test": ["CMD", "true"], "Retries": 5});
        let sent = Request::from_source(&health(actual.clone(), json!({"Test": ["CMD", "true"]})));
        assert_eq!(
            differing_fields(&sent, &health(actual.clone(), actual)),
            Vec::<String>::new()
        );
    }
}
