// SPDX-License-Identifier: Apache-2.0
//! Selects an engine from flags, environment variables and Docker's configuration.

use std::path::{Path, PathBuf};

use net::{Pem, TlsMaterial};

use super::context::{config_error, load_context};
use super::{DockerHost, EngineError};

/// The docker CLI's flags that select an engine.
#[derive(Debug, Clone, Default)]
pub struct EngineOptions {
    pub host: Option<String>,
    pub context: Option<String>,
    pub config_dir: Option<PathBuf>,
    /// `--tls`: use TLS without verifying the server.
    pub tls: bool,
    /// `--tlsverify`: use TLS and verify the server.
    pub tls_verify: bool,
    pub tls_ca: Option<PathBuf>,
    pub tls_cert: Option<PathBuf>,
    pub tls_key: Option<PathBuf>,
}

/// The variables that select an engine. As in docker, an empty variable counts as unset.
#[derive(Debug, Clone, Default)]
pub struct Environment {
    pub docker_host: Option<String>,
    pub docker_context: Option<String>,
    pub docker_config: Option<PathBuf>,
    pub docker_cert_path: Option<PathBuf>,
    pub docker_tls: bool,
    pub docker_tls_verify: bool,
    pub home: Option<PathBuf>,
}

impl Environment {
    pub fn from_process() -> Self {
        let text = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let path = |name: &str| {
            std::env::var_os(name)
                .filter(|value| !value.is_empty())
                .map(PathBuf::from)
        };
        Self {
            docker_host: text("DOCKER_HOST"),
            docker_context: text("DOCKER_CONTEXT"),
            docker_config: path("DOCKER_CONFIG"),
            docker_cert_path: path("DOCKER_CERT_PATH"),
            docker_tls: path("DOCKER_TLS").is_some(),
            docker_tls_verify: path("DOCKER_TLS_VERIFY").is_some(),
            home: etcetera::home_dir().ok(),
        }
    }

    /// For an engine that was chosen explicitly, which DOCKER_HOST and DOCKER_CONTEXT must not override.
    pub fn without_engine_choice() -> Self {
        Self {
            docker_host: None,
            docker_context: None,
            ..Self::from_process()
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    pub host: DockerHost,
    /// The TLS settings of a TCP address, or `None` for plain TCP.
    pub tls: Option<TlsMaterial>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedEngine {
    pub endpoint: Endpoint,
    /// The context's name, which is `default` unless a stored context was selected.
    pub context: String,
}

/// Finds the engine as the docker CLI does (docker/cli `cli/command/cli.go`, resolveContextName):
/// `--context`, `--host`, `DOCKER_HOST`, `DOCKER_CONTEXT`, the current context of `config.json`,
/// then the local socket.
pub fn resolve(
    options: &EngineOptions,
    environment: &Environment,
) -> Result<ResolvedEngine, EngineError> {
    let config_dir = options
        .config_dir
        .clone()
        .or_else(|| environment.docker_config.clone())
        .or_else(|| environment.home.as_ref().map(|home| home.join(".docker")));
    if options.context.is_some() && options.host.is_some() {
        return Err(EngineError::Conflict {
            first: "--host",
            second: "--context",
        });
    }
    let host = options.host.as_ref().or(environment.docker_host.as_ref());
    let mut context = options.context.clone();
    // An explicit address overrides DOCKER_CONTEXT and the current context.
    if context.is_none() && host.is_none() {
        context = match (&environment.docker_context, &config_dir) {
            (Some(name), _) => Some(name.clone()),
            (None, Some(directory)) => current_context(directory)?,
            (None, None) => None,
        };
    }
    let context = context.unwrap_or_else(|| "default".to_owned());
    // The default context is built from the flags and the environment. Others store their own address.
    let endpoint = if context == "default" {
        let host = match host {
            Some(host) if !host.is_empty() => DockerHost::parse(host)?,
            _ => DockerHost::default_local(),
        };
        let tls = match host {
            DockerHost::Tcp { https, .. } => {
                tls_from_options(options, environment, config_dir.as_deref(), https)?
            }
            _ => None,
        };
        Endpoint { host, tls }
    } else {
        let directory = config_dir.unwrap_or_else(|| PathBuf::from(".docker"));
        load_context(&directory, &context)?
    };
    Ok(ResolvedEngine { endpoint, context })
}

/// Reads `currentContext` from `config.json`, if the file exists.
fn current_context(config_dir: &Path) -> Result<Option<String>, EngineError> {
    let path = config_dir.join("config.json");
    // The docker CLI also continues if the file is unreadable.
    let Ok(text) = std::fs::read_to_string(&path) else {
        return Ok(None);
    };
    if text.trim().is_empty() {
        return Ok(None);
    }
    let value: serde_json::Value =
        serde_json::from_str(&text).map_err(|error| config_error(&path, &error.to_string()))?;
    let name = value["currentContext"].as_str().unwrap_or_default();
    Ok(Some(name.to_owned()).filter(|name| !name.is_empty()))
}

/// Applies the CLI's rules for `--tls…` and `DOCKER_TLS_VERIFY` (docker/cli
/// `cli/flags/options.go`). Returns `None` for plain TCP. The default files may be missing.
fn tls_from_options(
    options: &EngineOptions,
    environment: &Environment,
    config_dir: Option<&Path>,
    https: bool,
) -> Result<Option<TlsMaterial>, EngineError> {
    let verify = options.tls_verify || environment.docker_tls_verify;
    let has_tls_files =
        options.tls_ca.is_some() || options.tls_cert.is_some() || options.tls_key.is_some();
    let has_tls_flag = options.tls || environment.docker_tls;
    if !(verify || has_tls_flag || https || has_tls_files) {
        return Ok(None);
    }
    // `--tls` skips verification, unless `--tlsverify` or a CA is given too.
    let insecure = has_tls_flag && !verify && options.tls_ca.is_none();
    let directory = environment.docker_cert_path.as_deref().or(config_dir);
    let load = |role: &'static str, explicit_path: &Option<PathBuf>, name: &str| {
        let default_path = || Some(directory?.join(name)).filter(|path| path.exists());
        let path = explicit_path.clone().or_else(default_path);
        path.map(|path| Pem::load(role, &path)).transpose()
    };
    Ok(Some(TlsMaterial {
        ca: load("CA", &options.tls_ca, "ca.pem")?,
        cert: load("certificate", &options.tls_cert, "cert.pem")?,
        key: load("key", &options.tls_key, "key.pem")?,
        insecure,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(options: &EngineOptions, environment: &Environment) -> Result<String, EngineError> {
        resolve(options, environment).map(|resolved| resolved.endpoint.host.to_string())
    }

    #[test]
    fn the_engine_is_chosen_as_docker_chooses_it() -> Result<(), Box<dyn std::error::Error>> {
        let home = tempfile::tempdir()?;
        for (name, host) in [("one", "tcp://one:1"), ("two", "tcp://two:2")] {
            let id = crate::context::context_id(name);
            let directory = home.path().join("contexts/meta").join(id);
            std::fs::create_dir_all(&directory)?;
            let meta = format!(r#"{{"Endpoints":{{"docker":{{"Host":"{host}"}}}}}}"#);
            std::fs::write(directory.join("meta.json"), meta)?;
        }
        std::fs::write(
            home.path().join("config.json"),
            r#"{"currentContext":"one"}"#,
        )?;
        let config = Some(home.path().to_owned());
        let mut options = EngineOptions::default();
        let mut environment = Environment {
            docker_config: config,
            ..Environment::default()
        };

        assert_eq!(address(&options, &environment)?, "tcp://one:1");
        environment.docker_context = Some("two".to_owned());
        assert_eq!(address(&options, &environment)?, "tcp://two:2");
        environment.docker_host = Some("tcp://env:3".to_owned());
        assert_eq!(address(&options, &environment)?, "tcp://env:3");
        options.context = Some("one".to_owned());
        assert_eq!(address(&options, &environment)?, "tcp://one:1");
        options.context = Some("default".to_owned());
        assert_eq!(address(&options, &environment)?, "tcp://env:3");
        environment.docker_host = None;
        assert_eq!(
            address(&options, &environment)?,
            "unix:///var/run/docker.sock"
        );
        options.host = Some("tcp://flag:4".to_owned());
        assert_eq!(
            address(&options, &environment),
            Err(EngineError::Conflict {
                first: "--host",
                second: "--context"
            })
        );
        options.context = None;
        assert_eq!(address(&options, &environment)?, "tcp://flag:4");
        Ok(())
    }

    #[test]
    fn tls_is_used_only_where_asked_for() -> Result<(), Box<dyn std::error::Error>> {
        let directory = tempfile::tempdir()?;
        std::fs::write(directory.path().join("ca.pem"), "x")?;
        let mut options = EngineOptions {
            host: Some("tcp://h:2376".to_owned()),
            ..EngineOptions::default()
        };
        let mut environment = Environment {
            docker_cert_path: Some(directory.path().to_owned()),
            ..Environment::default()
        };
        assert_eq!(resolve(&options, &environment)?.endpoint.tls, None);
        environment.docker_tls_verify = true;
        let tls = resolve(&options, &environment)?.endpoint.tls;
        assert!(tls.is_some_and(|tls| tls.ca.is_some() && tls.cert.is_none() && !tls.insecure));
        environment.docker_tls_verify = false;
        options.tls = true;
        let tls = resolve(&options, &environment)?.endpoint.tls;
        assert!(tls.is_some_and(|tls| tls.insecure));
        Ok(())
    }
}
