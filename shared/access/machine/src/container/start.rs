// SPDX-License-Identifier: Apache-2.0

//! Creates a helper container, and connects to the helper in it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use docker_client::{Engine, EngineError};
use serde_json::{Value, json};

use super::{cleanup, names};
use crate::{Machine, connect_to_agent};

const HELPER_PATH: &str = "/.kubectl-etcd-helper";
const GREETING_TIMEOUT: Duration = Duration::from_secs(120);

pub struct HelperSpec<'a> {
    pub engine: &'a Engine,
    pub image: &'a str,
    pub binary: &'a [u8],
    pub run_id: &'a str,
    pub reach: Reach<'a>,
}

/// A helper gets either files or a network, and never both.
pub enum Reach<'a> {
    /// Entries of `HostConfig.Mounts`, as root.
    Files(&'a [Value]),
    /// The network of the container with this id, without privileges.
    NetworkOf(&'a str),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Lifetime {
    UntilDisconnected,
    UntilRemoved,
}

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Helper(#[from] io::Error),
}

impl HelperSpec<'_> {
    /// Starts a container and connects to it. Removes the container if that fails.
    pub async fn start_agent(
        &self,
        name: &str,
        args: &[&str],
    ) -> Result<Arc<dyn Machine>, StartError> {
        cleanup::track(self.engine, name);
        let created = self.create(name, args, Lifetime::UntilDisconnected).await;
        cleanup::mark_create_returned(name);
        let connect = async {
            let id = created?;
            let (stdout, stdin) = self.engine.attach(&id).await?;
            self.engine.start_container(&id).await?;
            let handshake = connect_to_agent(self.engine.host().to_owned(), stdout, stdin);
            Ok(tokio::time::timeout(GREETING_TIMEOUT, handshake)
                .await
                .map_err(io::Error::from)??)
        };
        let machine = connect.await;
        if machine.is_err() {
            let _ = cleanup::remove(self.engine, name).await;
        }
        machine
    }

    /// Creates a container with the helper binary in it, without starting it. Returns its id.
    pub async fn create(
        &self,
        name: &str,
        args: &[&str],
        lifetime: Lifetime,
    ) -> Result<String, StartError> {
        // An agent is attached to this process's connection. The lock holder is not, and reports in its log.
        let is_attached = lifetime == Lifetime::UntilDisconnected;
        let mut request = json!({
            "Image": self.image,
            "Entrypoint": [HELPER_PATH],
            "Cmd": args,
            "WorkingDir": "/",
            "Healthcheck": { "Test": ["NONE"] },
            // The first process of a container ignores the default SIGTERM unless it has a handler.
            "StopSignal": "SIGKILL",
            "OpenStdin": is_attached,
            "StdinOnce": is_attached,
            "Labels": { names::LABEL: self.run_id },
            "HostConfig": {
                "SecurityOpt": ["label=disable"],
                "RestartPolicy": { "Name": "no", "MaximumRetryCount": 0 },
                "AutoRemove": is_attached,
                // The default driver may not support reading logs. The agent's output contains the
                // member's files, so it is not logged.
                "LogConfig": { "Type": if is_attached { "none" } else { "json-file" }, "Config": {} },
            },
        });
        match self.reach {
            Reach::Files(mounts) => {
                request["User"] = json!("0");
                request["NetworkDisabled"] = json!(true);
                request["HostConfig"]["NetworkMode"] = json!("none");
                request["HostConfig"]["Mounts"] = json!(mounts);
            }
            Reach::NetworkOf(id) => {
                request["User"] = json!("65534");
                request["HostConfig"]["NetworkMode"] = json!(format!("container:{id}"));
                request["HostConfig"]["CapDrop"] = json!(["ALL"]);
            }
        }
        let tar = tar_with_helper(self.binary)?;
        let created = self.engine.create_container(Some(name), &request).await?;
        if let Err(error) = self.engine.put_archive(&created.id, "/", tar.into()).await {
            let _ = cleanup::remove_and_wait(self.engine, &created.id).await;
            return Err(error.into());
        }
        Ok(created.id)
    }
}

fn tar_with_helper(program: &[u8]) -> io::Result<Vec<u8>> {
    let mut tar = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(program.len() as u64);
    header.set_mode(0o755);
    header.set_cksum();
    tar.append_data(&mut header, HELPER_PATH.trim_start_matches('/'), program)?;
    tar.into_inner()
}
