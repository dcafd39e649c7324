// SPDX-License-Identifier: Apache-2.0

use cluster::access::args::DockerHostArg;
use containers::docker::{DockerHost, Engine, EngineOptions, Environment, resolve};

use super::error::RehearsalError;

/// The engine that the disposable cluster is made on: the one given, else docker's own choice.
///
/// Its members publish their client ports on its 127.0.0.1, so it has to be this machine's. Its
/// address comes back too, as `--docker-host` takes it.
///
/// # Errors
/// No engine is to be found, it is another machine's, or this system is Windows.
pub fn local_engine(given: Option<&str>) -> Result<(Engine, DockerHostArg), RehearsalError> {
    if cfg!(windows) {
        return Err(RehearsalError::NotHere);
    }
    let options = EngineOptions {
        host: given.map(str::to_owned),
        ..EngineOptions::default()
    };
    let resolved = resolve(&options, &Environment::from_process())?;
    let host = resolved.endpoint.host.to_string();
    // Over TCP a tunnel to anywhere may hide behind 127.0.0.1.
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
