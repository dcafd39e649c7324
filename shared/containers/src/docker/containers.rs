// SPDX-License-Identifier: Apache-2.0

use serde_json::{Value, json};

use super::engine::{query, segment};
use super::{Engine, EngineError};

/// Which containers to list; the engine combines different keys with AND.
#[derive(Debug, Clone, Default)]
pub struct ListFilter {
    /// Stopped ones too.
    pub all: bool,
    /// The engine's filters, such as `("label", "app=etcd")` or `("name", "^/web$")`.
    pub filters: Vec<(String, String)>,
}

impl Engine {
    /// `GET /containers/json`: one object a container, as `docker ps` has it.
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
        let path = format!(
            "/containers/json{}",
            query([("all", all), ("filters", &filters)])
        );
        match self.get_json(&path).await? {
            Value::Array(list) => Ok(list),
            _ => Err(EngineError::BadAnswer {
                what: path,
                why: "it is not a list".to_owned(),
            }),
        }
    }

    /// The raw `docker inspect` object of a container, by name or ID.
    ///
    /// Nothing is lost or filled in, unlike in any typed form of it.
    pub async fn inspect_container(&self, container: &str) -> Result<Value, EngineError> {
        let path = inspect_path(container)?;
        self.object(&path).await
    }

    /// The same by nothing but its name. An engine takes the beginning of an ID for a name that is not
    /// there, and `db` or `cafe` is the beginning of many.
    pub async fn inspect_named(&self, name: &str) -> Result<Value, EngineError> {
        let filter = ListFilter {
            all: true,
            ..ListFilter::default()
        };
        let list = self.list_containers(&filter).await?;
        match id_of(&list, name) {
            Some(id) => self.inspect_container(id).await,
            None => Err(EngineError::NotFound {
                message: format!("No such container: {name:?}"),
            }),
        }
    }

    /// The raw `docker image inspect` object, by ID (with `sha256:`) or reference.
    pub async fn inspect_image(&self, image: &str) -> Result<Value, EngineError> {
        // A reference keeps its slashes: the engine's route takes the rest of the path.
        let image: Vec<String> = image.split('/').map(segment).collect();
        self.object(&format!("/images/{}/json", image.join("/")))
            .await
    }

    /// The raw `docker network inspect` object, by name or ID.
    pub async fn inspect_network(&self, network: &str) -> Result<Value, EngineError> {
        self.object(&format!("/networks/{}", segment(network)))
            .await
    }

    /// What a container changed in its own file system: `docker diff`. Volumes are not of it.
    pub async fn changed_files(&self, container: &str) -> Result<Value, EngineError> {
        self.get_json(&format!("/containers/{}/changes", segment(container)))
            .await
    }

    async fn object(&self, path: &str) -> Result<Value, EngineError> {
        match self.get_json(path).await? {
            value @ Value::Object(_) => Ok(value),
            _ => Err(EngineError::BadAnswer {
                what: path.to_owned(),
                why: "it is not a JSON object".to_owned(),
            }),
        }
    }
}

/// The path of a container's inspect call.
pub(super) fn inspect_path(container: &str) -> Result<String, EngineError> {
    let name = container.strip_prefix('/').unwrap_or(container);
    let known = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-');
    // No container has such a name, and "..", "/" or nothing would be another call.
    if !name.starts_with(|c: char| c.is_ascii_alphanumeric()) || !name.chars().all(known) {
        return Err(EngineError::NotFound {
            message: format!("No such container: {container:?}"),
        });
    }
    Ok(format!("/containers/{name}/json"))
}

/// The ID of the listed container with this name. A link to it gives it others, with a second slash.
fn id_of<'a>(list: &'a [Value], name: &str) -> Option<&'a str> {
    let is_named = |container: &&Value| {
        let names = container.get("Names").and_then(Value::as_array);
        let mut names = names.into_iter().flatten().filter_map(Value::as_str);
        names.any(|one| one.strip_prefix('/').unwrap_or(one) == name)
    };
    list.iter().find(is_named)?.get("Id")?.as_str()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_no_beginning_of_an_id() {
        let list = [
            json!({ "Id": "db01", "Names": ["/web", "/shop/db"] }),
            json!({ "Id": "ca02", "Names": ["/db-before-20261122T100000Z"] }),
        ];
        assert_eq!(id_of(&list, "web"), Some("db01"));
        assert_eq!(id_of(&list, "db"), None);
    }
}
