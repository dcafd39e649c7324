// SPDX-License-Identifier: Apache-2.0
//! The read-only calls that list containers and inspect containers, images and networks.

use http::Method;
use serde_json::{Value, json};

use super::engine::{escape_segment, query};
use super::{ApiVersion, Engine, EngineError, Reply};

/// The newest API that distinguishes a requested MAC address from a generated one. API 1.52 removed
/// `Config.MacAddress`.
const INSPECT_API: ApiVersion = ApiVersion::new(1, 51);

/// An old API hides the settings that came later, such as `HostConfig.Umask` in 1.56.
fn with_newer_settings(mut old: Value, newest: &Value) -> Value {
    for section in ["Config", "HostConfig"] {
        if let (Some(Value::Object(old)), Value::Object(all)) =
            (old.get_mut(section), &newest[section])
        {
            for (key, value) in all {
                old.entry(key).or_insert_with(|| value.clone());
            }
        }
    }
    old
}

/// Selects the containers to list. The engine combines different keys with AND.
#[derive(Debug, Clone, Default)]
pub struct ListFilter {
    /// Includes stopped containers.
    pub all: bool,
    /// The engine's filters, such as `("label", "app=etcd")` or `("name", "^/web$")`.
    pub filters: Vec<(String, String)>,
}

impl Engine {
    pub async fn all_containers(&self) -> Result<Vec<Value>, EngineError> {
        let filter = ListFilter {
            all: true,
            filters: Vec::new(),
        };
        self.list_containers(&filter).await
    }

    /// Lists containers as `docker ps` does, with one JSON object for each. bollard would reject
    /// the whole list if one container had a state such as Podman's `initialized`.
    pub async fn list_containers(&self, filter: &ListFilter) -> Result<Vec<Value>, EngineError> {
        let mut filters = serde_json::Map::new();
        for (key, value) in &filter.filters {
            let list = filters.entry(key.clone()).or_insert_with(|| json!([]));
            if let Some(list) = list.as_array_mut() {
                list.push(json!(value));
            }
        }
        let filters = Value::Object(filters).to_string();
        let all = if filter.all { "1" } else { "0" };
        let query = query([("all", all), ("filters", &filters)]);
        let path = format!("/containers/json{query}");
        match self.get_json(&path).await? {
            Value::Array(list) => Ok(list),
            _ => Err(EngineError::invalid_response(&path, "it is not a list")),
        }
    }

    /// Returns a container's `docker inspect` object by name or ID. It stays raw JSON because a
    /// typed form would drop or add fields.
    pub async fn inspect_container(&self, container: &str) -> Result<Value, EngineError> {
        let path = inspect_path(container)?;
        self.get_object(&path).await
    }

    /// Like [`Self::inspect_container`], but prefers an API version that still has
    /// `Config.MacAddress`. The first call reveals whether the engine's default version is too new.
    pub async fn inspect_reply(&self, container: &str) -> Result<Reply, EngineError> {
        let path = inspect_path(container)?;
        let reply = self.call(Method::GET, &path, None).await?;
        match reply.api_version {
            Some(newest) if newest > INSPECT_API => {
                let path = format!("/v{INSPECT_API}{path}");
                match self.get_json(&path).await {
                    Ok(json) => Ok(Reply {
                        json: with_newer_settings(json, &reply.json),
                        ..reply
                    }),
                    // The engine's `min-api-version` is higher. `reply` lacks only `Config.MacAddress`.
                    Err(EngineError::ApiVersion { .. }) => Ok(reply),
                    Err(error) => Err(error),
                }
            }
            _ => Ok(reply),
        }
    }

    /// Inspects a container by its exact name. The engine's own lookup falls back to ID prefixes,
    /// which names such as `db` or `cafe` can match.
    pub async fn inspect_named(&self, name: &str) -> Result<Value, EngineError> {
        let list = self.all_containers().await?;
        match find_id_by_name(&list, name) {
            Some(id) => self.inspect_container(id).await,
            None => Err(EngineError::NotFound {
                message: format!("No such container: {name:?}"),
            }),
        }
    }

    /// Returns the raw `docker image inspect` object for a reference or a `sha256:` ID.
    pub async fn inspect_image(&self, image: &str) -> Result<Value, EngineError> {
        // Slashes stay unescaped, because the engine's route matches the rest of the path.
        let image: Vec<String> = image.split('/').map(escape_segment).collect();
        self.get_object(&format!("/images/{}/json", image.join("/")))
            .await
    }

    /// Returns the raw `docker network inspect` object for a name or ID.
    pub async fn inspect_network(&self, network: &str) -> Result<Value, EngineError> {
        self.get_object(&format!("/networks/{}", escape_segment(network)))
            .await
    }

    /// Lists the changes to a container's file system, as `docker diff` does. Volumes are excluded.
    pub async fn changed_files(&self, container: &str) -> Result<Value, EngineError> {
        let path = format!("/containers/{}/changes", escape_segment(container));
        self.get_json(&path).await
    }

    async fn get_object(&self, path: &str) -> Result<Value, EngineError> {
        match self.get_json(path).await? {
            value @ Value::Object(_) => Ok(value),
            _ => Err(EngineError::invalid_response(
                path,
                "it is not a JSON object",
            )),
        }
    }
}

fn inspect_path(container: &str) -> Result<String, EngineError> {
    let name = container.trim_prefix('/');
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-');
    // No container has such a name, and "..", "/" or "" would address a different API route.
    if !name.starts_with(|c: char| c.is_ascii_alphanumeric()) || !name.chars().all(is_allowed) {
        return Err(EngineError::NotFound {
            message: format!("No such container: {container:?}"),
        });
    }
    Ok(format!("/containers/{name}/json"))
}

/// Finds a container's ID by name. Aliases from links contain a second slash and do not match.
fn find_id_by_name<'a>(list: &'a [Value], name: &str) -> Option<&'a str> {
    let is_named = |container: &&Value| {
        let names = container.get("Names").and_then(Value::as_array);
        let mut names = names.into_iter().flatten().filter_map(Value::as_str);
        names.any(|listed| listed.trim_prefix('/') == name)
    };
    list.iter().find(is_named)?.get("Id")?.as_str()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_does_not_match_an_id_prefix_or_a_link_alias() {
        let list = [
            json!({ "Id": "db01", "Names": ["/web", "/shop/db"] }),
            json!({ "Id": "ca02", "Names": ["/db-before-20261122T100000Z"] }),
        ];
        assert_eq!(find_id_by_name(&list, "web"), Some("db01"));
        assert_eq!(find_id_by_name(&list, "db"), None);
    }
}
