// SPDX-License-Identifier: Apache-2.0
//! Selects the Docker engine on which a rehearsal runs.

use cluster::access::args::DockerHostArg;
use docker_client::{DockerHost, Engine, EngineOptions, Environment, resolve};

use super::error::RehearsalError;

/// Returns the given engine or docker's default, with its address as `--docker-host` takes it. The
/// engine must be local, because the members publish their ports on its 127.0.0.1.
pub fn local_engine(
    requested_host: Option<&str>,
) -> Result<(Engine, DockerHostArg), RehearsalError> {
    if cfg!(windows) {
        return Err(RehearsalError::UnsupportedSystem);
    }
    let options = EngineOptions {
        host: requested_host.map(str::to_owned),
        ..EngineOptions::default()
    };
    let resolved = resolve(&options, &Environment::from_process())?;
    let host = resolved.endpoint.host.to_string();
    // Even a TCP address on 127.0.0.1 may be a tunnel to another machine.
    if !matches!(resolved.endpoint.host, DockerHost::Unix { .. }) {
        return Err(RehearsalError::NotLocal { host });
    }
    let engine = Engine::new(&resolved.endpoint)?;
    let argument = DockerHostArg {
        node: None,
        url: host,
    };
    Ok((engine, argument))
}
