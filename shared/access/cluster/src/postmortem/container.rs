// SPDX-License-Identifier: Apache-2.0

//! Reaches the files of a container through its Docker engine.

use std::sync::Arc;
use std::time::Duration;

use docker_client::{Engine, EngineOptions, Environment, resolve};
use machine::Machine;
use machine::container::{HelperSpec, Reach};
use model::ProcessObservation;
use serde_json::Value;

use crate::access::{Settings, container_paths, mount_request};

/// Starts a helper container that has the image of `container`, its mounts without write access, and no network.
pub(crate) async fn start_reader(
    settings: &Settings,
    engine: &Engine,
    container: &Value,
    name: &str,
) -> Result<Arc<dyn Machine>, String> {
    let info = engine.info().await.map_err(|it| it.to_string())?;
    let spec = HelperSpec {
        engine,
        image: container["Image"].as_str().unwrap_or_default(),
        binary: &settings
            .helper
            .load_binary(info["Architecture"].as_str().unwrap_or_default())?,
        run_id: "reader",
        reach: Reach::Files(&Vec::from_iter(
            container_paths(container)
                .mounts()
                .iter()
                .filter_map(|it| mount_request(it, /* is_read_only */ true)),
        )),
    };
    spec.start_agent(name, &["agent"])
        .await
        .map_err(|it| it.to_string())
}

/// Returns the engine that reported the process, from the named context or else from its address.
pub(crate) fn engine(
    process: &ProcessObservation,
    docker_context: Option<&str>,
    call_timeout: Duration,
) -> Option<Engine> {
    let by_context = docker_context.map(|name| EngineOptions {
        context: Some(name.to_owned()),
        ..EngineOptions::default()
    });
    let by_host = EngineOptions {
        host: Some(process.seen_on.clone()),
        ..EngineOptions::default()
    };
    let environment = Environment::without_engine_choice();
    by_context
        .into_iter()
        .chain([by_host])
        .filter_map(|options| resolve(&options, &environment).ok())
        .filter_map(|resolved| Engine::new(&resolved.endpoint).ok())
        .find(|engine| engine.host() == process.seen_on)
        .map(|engine| engine.with_call_timeout(call_timeout))
}
