// SPDX-License-Identifier: Apache-2.0

//! Implements [`HelperRunner`] with temporary Docker containers that mount the member's data.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use docker_client::{Engine, EngineError, if_exists};
use machine::Machine;
use machine::container::{HelperSpec, Lifetime, Reach, StartError, cleanup, names};
use node_helper::{Command, Outcome};
use serde_json::Value;

use crate::NodeError;
use crate::transport::machine::REQUEST_AGENT_ARGS;
use crate::transport::{Connections, HelperRunner, MachineRunner};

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

    async fn send(&self, command: Command) -> Result<Vec<Outcome>, NodeError> {
        let is_suitable =
            |helper: &HelperContainer| helper.image == self.image && helper.mounts == self.mounts;
        self.request(is_suitable, async |runner| {
            runner.send(command.clone()).await
        })
        .await
    }

    async fn machine(&self) -> Result<Arc<dyn Machine>, NodeError> {
        self.start_dedicated_helper().await
    }

    async fn program_version(&self, program: &str) -> Result<String, NodeError> {
        let is_suitable = |helper: &HelperContainer| {
            helper.image == self.image && self.mounts.iter().all(|it| helper.mounts.contains(it))
        };
        self.request(is_suitable, async |runner| {
            runner.version_in_image(program, &self.search_path).await
        })
        .await
    }

    /// Starts the container that locks the database. The output is empty if one is already running.
    async fn start_lock_holder(&self, database: &str) -> Result<Vec<Outcome>, NodeError> {
        let holder = names::lock_holder_name(self.container);
        let lock = Command::lock(database);
        let args = &lock.words();
        let id = match self.create_holder(&holder, args).await {
            // An earlier lock holder has the name. It may be running or have exited.
            Err(NodeError::Engine(EngineError::InConflict { .. })) => {
                if self.is_database_locked_by_us().await? {
                    return Ok(Vec::new());
                }
                self.stop_lock_holder().await?;
                self.create_holder(&holder, args).await?
            }
            created => created?,
        };
        self.engine.start_container(&id).await?;
        for _ in 0..HOLDER_POLLS {
            let lines = self.engine.logs_tail(&holder, /* lines */ 10, None).await?;
            let text = Vec::from_iter(lines.into_iter().map(|line| line.text)).join("\n");
            let output = node_helper::parse(&text).map_err(|error| self.unexpected(error))?;
            if !output.is_empty() {
                return Ok(output);
            }
            tokio::time::sleep(HOLDER_PAUSE).await;
        }
        Err(self.unexpected("the holder of the database's lock did not start"))
    }

    async fn is_database_locked_by_us(&self) -> Result<bool, NodeError> {
        let holder = names::lock_holder_name(self.container);
        let inspect = if_exists(self.engine.inspect_container(&holder).await)?;
        Ok(inspect.is_some_and(|it| it["State"]["Running"] == true))
    }

    async fn stop_lock_holder(&self) -> Result<(), NodeError> {
        let holder = names::lock_holder_name(self.container);
        Ok(cleanup::remove_and_wait(self.engine, &holder).await?)
    }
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

    async fn start_agent(
        &self,
        args: &[&str],
    ) -> Result<(HelperContainer, Arc<dyn Machine>), NodeError> {
        let helper = HelperContainer {
            name: names::unique_helper_name(self.container),
            image: self.image.clone(),
            mounts: self.mounts.clone(),
        };
        let machine = self
            .spec()
            .start_agent(&helper.name, args)
            .await
            .map_err(|error| self.start_error(error))?;
        Ok((helper, machine))
    }

    async fn create_holder(&self, name: &str, args: &[&str]) -> Result<String, NodeError> {
        self.spec()
            .create(name, args, Lifetime::UntilRemoved)
            .await
            .map_err(|error| self.start_error(error))
    }

    fn spec(&self) -> HelperSpec<'_> {
        HelperSpec {
            engine: self.engine,
            image: &self.image,
            binary: &self.helper_binary,
            run_id: self.run_id,
            reach: Reach::Files(&self.mounts),
        }
    }

    fn start_error(&self, error: StartError) -> NodeError {
        match error {
            StartError::Engine(error) => error.into(),
            StartError::Helper(error) => self.unexpected(error),
        }
    }

    fn unexpected(&self, why: impl std::fmt::Display) -> NodeError {
        NodeError::unexpected(&self.description, why)
    }
}
