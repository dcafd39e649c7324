// SPDX-License-Identifier: Apache-2.0

//! Implements [`HelperRunner`] with temporary Docker containers that mount the member's data.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use docker_client::{Engine, EngineError};
use machine::Machine;
use node_helper::Outcome;
use serde_json::{Value, json};

use super::{cleanup, names};
use crate::NodeError;
use crate::transport::machine::{DEADLINE, REQUEST_AGENT_ARGS};
use crate::transport::{Connections, HelperRunner, MachineRunner};

/// The path of the helper binary in its container.
const HELPER_PATH: &str = "/.kubectl-etcd-helper";
/// How often, and at what interval, the lock holder's container log is read until its result appears.
const HOLDER_POLLS: u32 = 500;
const HOLDER_PAUSE: Duration = Duration::from_millis(20);

/// A container in which the helper runs as an *agent*, which serves requests from its standard input. The
/// engine removes the container when that connection closes.
pub struct HelperContainer {
    name: String,
    image: String,
    mounts: Vec<Value>,
}

/// Runs the helper in containers of etcd's own image. One serves requests. Another, the *lock holder*, keeps
/// etcd's database locked and outlives this process.
pub struct DockerRunner<'a> {
    pub engine: &'a Engine,
    pub connections: &'a Connections<HelperContainer>,
    pub description: String,
    /// The name of the member's container, after which the helper containers are named.
    pub container: &'a str,
    /// Image id (`sha256:…`).
    pub image: String,
    /// `PATH` in the member's container.
    pub search_path: String,
    pub run_id: &'a str,
    pub helper_binary: Vec<u8>,
    /// `HostConfig.Mounts` entries.
    pub mounts: Vec<Value>,
}

#[async_trait(?Send)]
impl HelperRunner for DockerRunner<'_> {
    fn description(&self) -> &str {
        &self.description
    }

    async fn run(&self, args: &[&str], content: Option<&[u8]>) -> Result<Vec<Outcome>, NodeError> {
        let is_suitable =
            |helper: &HelperContainer| helper.image == self.image && helper.mounts == self.mounts;
        self.request(is_suitable, async |runner| runner.run(args, content).await)
            .await
    }

    async fn program_version(&self, program: &str) -> Result<String, NodeError> {
        let is_suitable = |helper: &HelperContainer| helper.image == self.image;
        self.request(is_suitable, async |runner| {
            runner.version_in_image(program, &self.search_path).await
        })
        .await
    }

    /// Starts the container that locks the database. The output is empty if one is already running.
    async fn start_lock_holder(&self, args: &[&str]) -> Result<Vec<Outcome>, NodeError> {
        let holder = names::lock_holder_name(self.container);
        let id = match self.create(&holder, args, Lifetime::UntilRemoved).await {
            // An earlier lock holder has the name. It may be running or have exited.
            Err(NodeError::Engine(EngineError::InConflict { .. })) => {
                if self.is_database_locked_by_us().await? {
                    return Ok(Vec::new());
                }
                self.stop_lock_holder().await?;
                self.create(&holder, args, Lifetime::UntilRemoved).await?
            }
            created => created?,
        };
        self.engine.start_container(&id).await?;
        self.holder_result(&holder).await
    }

    async fn is_database_locked_by_us(&self) -> Result<bool, NodeError> {
        let holder = names::lock_holder_name(self.container);
        match self.engine.inspect_container(&holder).await {
            Ok(inspect) => Ok(inspect["State"]["Running"].as_bool() == Some(true)),
            Err(EngineError::NotFound { .. }) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    async fn stop_lock_holder(&self) -> Result<(), NodeError> {
        let holder = names::lock_holder_name(self.container);
        Ok(cleanup::remove_and_wait(self.engine, &holder).await?)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lifetime {
    UntilDisconnected,
    UntilRemoved,
}

impl DockerRunner<'_> {
    /// Starts a helper container for the caller alone. Dropping the result stops that container.
    pub async fn start_dedicated_helper(&self) -> Result<Arc<dyn Machine>, NodeError> {
        let (_container, machine) = self.start_agent(&["agent"]).await?;
        Ok(machine)
    }

    /// Starts the container for the next request ahead of time.
    pub(crate) async fn prepare(&self) -> Result<(), NodeError> {
        let (helper, machine) = self.start_agent(&REQUEST_AGENT_ARGS).await?;
        self.connections.put(helper, machine);
        Ok(())
    }

    async fn holder_result(&self, holder: &str) -> Result<Vec<Outcome>, NodeError> {
        for _ in 0..HOLDER_POLLS {
            let lines = self.engine.logs_tail(holder, /* lines */ 10, None).await?;
            let text = Vec::from_iter(lines.into_iter().map(|line| line.text)).join("\n");
            let output = node_helper::parse(&text).map_err(|error| self.unexpected(error))?;
            if !output.is_empty() {
                return Ok(output);
            }
            tokio::time::sleep(HOLDER_PAUSE).await;
        }
        Err(self.unexpected("the holder of the database's lock did not start"))
    }

    /// Sends a request to an idle helper container that `is_suitable`, or else to a new one.
    async fn request<T>(
        &self,
        is_suitable: impl Fn(&HelperContainer) -> bool,
        request: impl AsyncFnOnce(&MachineRunner) -> Result<T, NodeError>,
    ) -> Result<T, NodeError> {
        let (helper, machine) = match self.connections.take(is_suitable) {
            Some(connection) => connection,
            None => self.start_agent(&REQUEST_AGENT_ARGS).await?,
        };
        let runner = MachineRunner::new(&self.description, machine);
        let result = request(&runner).await;
        match &result {
            Ok(_) => self.connections.put(helper, runner.machine),
            // The command must not go on running. A failed removal is repeated when the program exits.
            Err(_) => drop(cleanup::remove(self.engine, &helper.name).await),
        }
        result
    }

    /// Starts a helper container and connects to it. Removes the container if that fails.
    async fn start_agent(
        &self,
        args: &[&str],
    ) -> Result<(HelperContainer, Arc<dyn Machine>), NodeError> {
        let helper = HelperContainer {
            name: names::unique_helper_name(self.container),
            image: self.image.clone(),
            mounts: self.mounts.clone(),
        };
        cleanup::track(self.engine, &helper.name);
        let created = self
            .create(&helper.name, args, Lifetime::UntilDisconnected)
            .await;
        cleanup::mark_create_returned(&helper.name);
        let connect = async {
            let id = created?;
            let (stdout, stdin) = self.engine.attach(&id).await?;
            self.engine.start_container(&id).await?;
            let handshake = machine::connect_to_agent(self.engine.host().to_owned(), stdout, stdin);
            let connected = tokio::time::timeout(DEADLINE, handshake).await;
            connected
                .unwrap_or_else(|elapsed| Err(elapsed.into()))
                .map_err(|error| self.unexpected(error))
        };
        let machine = connect.await;
        if machine.is_err() {
            let _ = cleanup::remove(self.engine, &helper.name).await;
        }
        Ok((helper, machine?))
    }

    /// Creates a container with the helper binary in it, without starting it. Returns its ID.
    async fn create(
        &self,
        name: &str,
        args: &[&str],
        lifetime: Lifetime,
    ) -> Result<String, NodeError> {
        // An agent is attached to this process's connection. The lock holder is not, and reports in its log.
        let is_attached = lifetime == Lifetime::UntilDisconnected;
        let request = json!({
            "Image": &self.image,
            "Entrypoint": [HELPER_PATH],
            "Cmd": args,
            "User": "0",
            "WorkingDir": "/",
            "NetworkDisabled": true,
            "Healthcheck": { "Test": ["NONE"] },
            // The first process of a container ignores the default SIGTERM unless it has a handler.
            "StopSignal": "SIGKILL",
            "OpenStdin": is_attached,
            "StdinOnce": is_attached,
            "Labels": { names::LABEL: self.run_id },
            "HostConfig": {
                "NetworkMode": "none",
                "Mounts": self.mounts,
                "SecurityOpt": ["label=disable"],
                "RestartPolicy": { "Name": "no", "MaximumRetryCount": 0 },
                "AutoRemove": is_attached,
                // The default driver may not support reading logs. The agent's output contains the
                // member's files, so it is not logged.
                "LogConfig": { "Type": if is_attached { "none" } else { "json-file" }, "Config": {} },
            },
        });
        let created = self.engine.create_container(Some(name), &request).await?;
        let upload = async {
            let tar = tar_with_helper(&self.helper_binary).map_err(|why| self.unexpected(why))?;
            let uploaded = self.engine.put_archive(&created.id, "/", tar).await;
            uploaded.map_err(NodeError::from)
        };
        if let Err(error) = upload.await {
            let _ = cleanup::remove_and_wait(self.engine, &created.id).await;
            return Err(error);
        }
        Ok(created.id)
    }

    fn unexpected(&self, why: impl std::fmt::Display) -> NodeError {
        NodeError::unexpected(&self.description, why)
    }
}

fn tar_with_helper(program: &[u8]) -> std::io::Result<Bytes> {
    let mut tar = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(program.len() as u64);
    header.set_mode(0o755);
    header.set_cksum();
    tar.append_data(&mut header, HELPER_PATH.trim_start_matches('/'), program)?;
    Ok(tar.into_inner()?.into())
}
