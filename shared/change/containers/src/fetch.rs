// SPDX-License-Identifier: Apache-2.0

//! Reads the inspect data of containers, and of what they refer to, from an engine.

use std::collections::BTreeMap;

use docker_client::{Engine, EngineError, Reply, escape_segment, if_exists};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Map, Value};

use crate::inspect::json::text;
use crate::inspect::{EngineFacts, InspectSource, referred_ids, refers_to_image};

/// Over ssh, each call needs its own channel.
const MAX_CONCURRENT_CALLS: usize = 8;

impl InspectSource {
    /// Fetches each container's inspect data, actual image and engine defaults, in the given order.
    pub async fn fetch_many(
        engine: &Engine,
        containers: &[String],
    ) -> Result<Vec<Self>, EngineError> {
        fetch_sources(engine, containers, /* skip_missing */ false).await
    }

    /// Fetches every container, skipping those that are removed in the meantime.
    pub async fn fetch_all(engine: &Engine) -> Result<Vec<Self>, EngineError> {
        let list = engine.all_containers().await?;
        let ids: Vec<String> = list
            .iter()
            .map(|container| text(&container["Id"]).to_owned())
            .collect();
        fetch_sources(engine, &ids, /* skip_missing */ true).await
    }

    pub async fn fetch(engine: &Engine, container: &str) -> Result<Self, EngineError> {
        let mut sources = Self::fetch_many(engine, &[container.to_owned()]).await?;
        sources.pop().ok_or_else(|| EngineError::NotFound {
            message: format!("No such container: {container}"),
        })
    }
}

/// Fetches the containers, their images and the engine's facts. A container that does not exist is
/// an error unless `skip_missing` is set.
async fn fetch_sources(
    engine: &Engine,
    containers: &[String],
    skip_missing: bool,
) -> Result<Vec<InspectSource>, EngineError> {
    let inspects = async {
        let replies: Vec<Option<Reply>> = stream::iter(containers)
            .map(async |name| match engine.inspect_reply(name).await {
                Ok(reply) => Ok(Some(reply)),
                Err(EngineError::NotFound { .. }) if skip_missing => Ok(None),
                Err(error) => Err(error),
            })
            .buffered(MAX_CONCURRENT_CALLS)
            .try_collect()
            .await?;
        let replies: Vec<Reply> = replies.into_iter().flatten().collect();
        let images = fetch_images(engine, &replies).await?;
        let names = referenced_names(engine, &replies).await?;
        Ok::<_, EngineError>((replies, images, names))
    };
    // `info` is slow, so request it concurrently.
    let (fetched, info) = tokio::join!(inspects, engine.info());
    let (replies, images, names) = fetched?;
    let info = info?;
    let mut sources = Vec::with_capacity(replies.len());
    for reply in replies {
        let api = reply.api_version.map(|api| (api.major, api.minor));
        let mut facts = EngineFacts::from_info(&info, api);
        // Podman calls itself Libpod in the `Server` header.
        facts.podman |= reply
            .server
            .is_some_and(|server| server.starts_with("Libpod"));
        let mut container = retain_keys(reply.json, &CONTAINER_FIELDS);
        if facts.podman {
            // Only Podman's own API reports the granted capabilities. If the call fails, they are inferred from
            // `CapDrop` instead.
            let id = escape_segment(text(&container["Id"]));
            let path = format!("/v4.0.0/libpod/containers/{id}/json");
            if let Ok(native) = engine.get_json(&path).await
                && let Some(fields) = container.as_object_mut()
            {
                fields.insert("BoundingCaps".to_owned(), native["BoundingCaps"].clone());
            }
        }
        let image = images.get(text(&container["Image"])).cloned().flatten();
        // The tag may have moved since the container was created. If so, find its current image.
        let current_image_id = match (&image, container.pointer("/Config/Image")) {
            (Some(image), Some(Value::String(reference))) if !refers_to_image(reference, image) => {
                let current = if_exists(engine.inspect_image(reference).await)?;
                current.map(|image| text(&image["Id"]).to_owned())
            }
            _ => None,
        };
        sources.push(InspectSource {
            container,
            image,
            current_image_id,
            engine: facts,
            names_by_id: names.clone(),
        });
    }
    Ok(sources)
}

/// Fetches the containers' images by ID. A removed image maps to `None`.
async fn fetch_images(
    engine: &Engine,
    replies: &[Reply],
) -> Result<BTreeMap<String, Option<Value>>, EngineError> {
    let mut ids: Vec<&str> = replies
        .iter()
        .map(|reply| text(&reply.json["Image"]))
        .collect();
    ids.sort_unstable();
    ids.dedup();
    stream::iter(ids)
        .map(async |id| match engine.inspect_image(id).await {
            Ok(image) => Ok((id.to_owned(), Some(retain_keys(image, &IMAGE_FIELDS)))),
            Err(EngineError::NotFound { .. }) => Ok((id.to_owned(), None)),
            Err(error) => Err(error),
        })
        .buffered(MAX_CONCURRENT_CALLS)
        .try_collect()
        .await
}

/// Returns the name, by ID, of each container and network that `replies` refer to.
async fn referenced_names(
    engine: &Engine,
    replies: &[Reply],
) -> Result<Map<String, Value>, EngineError> {
    let mut names = Map::new();
    for id in replies.iter().flat_map(|reply| referred_ids(&reply.json)) {
        // A removed container has no name to look up, so it gets no entry.
        if !names.contains_key(&id)
            && let Some(container) = if_exists(engine.inspect_container(&id).await)?
        {
            let name = text(&container["Name"]).trim_start_matches('/');
            names.insert(id, Value::from(name));
        }
    }
    for reply in replies {
        let mode = text(&reply.json["HostConfig"]["NetworkMode"]);
        // The mode can be a short (12 digits) or full network ID. Before a container's first start, its inspect
        // data has no network ID to compare the mode with.
        let is_network_id = mode.len() >= 12 && mode.bytes().all(|byte| byte.is_ascii_hexdigit());
        if is_network_id && let Some(network) = if_exists(engine.inspect_network(mode).await)? {
            names.insert(mode.to_owned(), Value::from(text(&network["Name"])));
        }
    }
    Ok(names)
}

/// The fields needed to build a command. Dropping the others halves the memory used by each of
/// possibly hundreds of containers.
const IMAGE_FIELDS: [&str; 4] = ["Id", "RepoTags", "RepoDigests", "Config"];
const CONTAINER_FIELDS: [&str; 9] = [
    "Id",
    "Name",
    "Image",
    "ImageManifestDescriptor",
    "Config",
    "HostConfig",
    "NetworkSettings",
    "Mounts",
    "State",
];

fn retain_keys(mut object: Value, keys: &[&str]) -> Value {
    if let Some(map) = object.as_object_mut() {
        map.retain(|key, _| keys.contains(&key.as_str()));
    }
    object
}
