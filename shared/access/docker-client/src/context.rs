// SPDX-License-Identifier: Apache-2.0
//! Loads a context that `docker context create` stored.

use std::path::Path;

use net::{Pem, TlsMaterial};
use sha2::{Digest as _, Sha256};

use super::{DockerHost, Endpoint, EngineError};

/// Returns the name of a context's directory, which is the SHA-256 of the context's name
/// (docker/cli `cli/context/store/store.go`).
pub(super) fn context_id(name: &str) -> String {
    Sha256::digest(name.as_bytes())
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// Loads a context, which is a named engine in Docker's configuration directory.
pub fn load_context(config_dir: &Path, name: &str) -> Result<Endpoint, EngineError> {
    let id = context_id(name);
    let meta = config_dir.join("contexts/meta").join(&id).join("meta.json");
    let text = match std::fs::read_to_string(&meta) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            return Err(EngineError::NoContext {
                name: name.to_owned(),
                directory: config_dir.display().to_string(),
            });
        }
        Err(error) => return Err(config_error(&meta, &error.to_string())),
    };
    let (host, skip_verify) = parse_meta(&text).map_err(|why| config_error(&meta, &why))?;
    let tls_dir = config_dir.join("contexts/tls").join(&id).join("docker");
    // Docker uses TLS only if one of the files exists or verification is skipped.
    let load = |role: &'static str, name: &str| {
        let path = tls_dir.join(name);
        path.exists().then(|| Pem::load(role, &path)).transpose()
    };
    let material = TlsMaterial {
        ca: load("CA", "ca.pem")?,
        cert: load("certificate", "cert.pem")?,
        key: load("key", "key.pem")?,
        insecure: skip_verify,
    };
    let has_files = material.ca.is_some() || material.cert.is_some() || material.key.is_some();
    let tls = (has_files || skip_verify).then_some(material);
    Ok(Endpoint { host, tls })
}

pub(super) fn config_error(path: &Path, why: &str) -> EngineError {
    EngineError::ConfigFile {
        path: path.display().to_string(),
        why: why.to_owned(),
    }
}

/// Returns the engine's address and `SkipTLSVerify` from a `meta.json`.
fn parse_meta(text: &str) -> Result<(DockerHost, bool), String> {
    let value: serde_json::Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    let endpoint = value
        .pointer("/Endpoints/docker")
        .ok_or("it has no docker endpoint")?;
    let host = endpoint["Host"].as_str().unwrap_or_default();
    let skip = endpoint["SkipTLSVerify"].as_bool().unwrap_or(false);
    let host = if host.is_empty() {
        DockerHost::default_local()
    } else {
        DockerHost::parse(host).map_err(|error| error.to_string())?
    };
    Ok((host, skip))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_context_is_found_by_the_hash_of_its_name() -> Result<(), Box<dyn std::error::Error>> {
        let home = tempfile::tempdir()?;
        // printf %s node-1 | sha256sum
        let id = "35971be6e9bb024a895582fe0e42e04848a86da550aaef0fccbfba86f99f617d";
        let directory = home.path().join("contexts/meta").join(id);
        std::fs::create_dir_all(&directory)?;
        std::fs::write(
            directory.join("meta.json"),
            r#"{"Name":"node-1","Metadata":{},"Endpoints":{"docker":{"Host":"ssh://root@node-1","SkipTLSVerify":false}}}"#,
        )?;
        let context = load_context(home.path(), "node-1")?;
        assert_eq!(context.host.to_string(), "ssh://root@node-1");
        assert_eq!(context.tls, None);
        let missing = load_context(home.path(), "node-2");
        assert!(matches!(missing, Err(EngineError::NoContext { name, .. }) if name == "node-2"));
        std::fs::write(directory.join("meta.json"), "{")?;
        assert!(matches!(
            load_context(home.path(), "node-1"),
            Err(EngineError::ConfigFile { .. })
        ));
        Ok(())
    }
}
