// SPDX-License-Identifier: Apache-2.0

//! The [`Machine`] trait, which gives the same access to a local and a remote node. The *node helper*
//! that it runs is the static binary in `shared/on-node/helper`.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use docker_client::{Engine, TunnelStream};
use etcd_api::Stream;
use etcd_inspector::transfer::Source;
use node_helper::{Command, Outcome};

use crate::{Download, NodeFiles};

/// The node helper's process name, used to find a helper that holds etcd's database lock.
pub const HELPER_NAME: &str = "kubectl-etcd-node-helper";
const DOCKER_SOCKET: &str = "/var/run/docker.sock";

/// A node that also runs programs and opens connections.
#[async_trait]
pub trait Machine: NodeFiles {
    /// Returns the sorted ids of the processes that were started under one of these file names.
    async fn process_ids(&self, programs: &[&str]) -> io::Result<Vec<u32>>;

    /// Runs a program such as `systemctl` in the C locale, without a shell and without input.
    /// A program that is not installed exits with 127.
    async fn run(&self, command: &[&str]) -> io::Result<CommandOutput>;

    /// Opens a connection from the machine. Host names are resolved there.
    async fn connect(&self, socket: Socket<'_>) -> io::Result<Box<dyn Stream>>;

    async fn run_helper(&self, command: &Command) -> io::Result<CommandOutput>;

    /// Starts the node helper so that it outlives this program, and returns its first line.
    async fn detach_helper(&self, arguments: &[&str]) -> io::Result<String>;

    /// Checks that the helper may start a copy of itself, which fapolicyd's default rules forbid.
    /// A repair needs that copy to lock the database, and must find out before it stops etcd.
    async fn check_detach(&self) -> io::Result<()> {
        Ok(())
    }

    /// Saves time for a later query, which reports any failure.
    async fn upload_inspector(&self) {}

    /// Runs `before`, and then gives the inspector the query called `name`.
    async fn start_query(
        &self,
        before: Command,
        name: &str,
        line: String,
    ) -> io::Result<CommandOutput>;

    /// Receives a file or a snapshot in compressed form.
    async fn download(&self, _: &Source) -> io::Result<Download> {
        Err(io::Error::other("the node is this machine"))
    }

    /// Talos runs no program of ours, so most of this trait fails there.
    fn as_talos(&self) -> Option<&crate::talos::TalosNode> {
        None
    }

    /// The same machine, without a [`ReadPlan`](crate::ReadPlan) that would give an earlier result again.
    fn uncached(&self) -> &dyn Machine;
}

impl dyn Machine + '_ {
    /// Returns what a command prints. Fails unless it succeeds.
    pub async fn call(&self, command: &Command) -> io::Result<Vec<u8>> {
        self.run_helper(command).await?.into_stdout()
    }

    pub async fn space(&self, path: &str) -> io::Result<Space> {
        let stdout = self.call(&Command::space(path)).await?;
        Ok(serde_json::from_slice(&stdout)?)
    }

    /// Unlike [`NodeFiles::metadata`], this follows no symbolic link.
    pub async fn stat(&self, path: &str) -> io::Result<node_helper::Stat> {
        let stdout = self.call(&Command::stat(path)).await?;
        Ok(serde_json::from_slice(&stdout)?)
    }

    /// Resolves a host name on the machine with `getent`, because the helper has no resolver.
    pub async fn resolve(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        if let Ok(address) = host.parse() {
            return Ok(vec![address]);
        }
        let output = self.run(&["getent", "ahosts", host]).await?;
        let mut addresses: Vec<IpAddr> = String::from_utf8_lossy(&output.stdout)
            .lines()
            .filter_map(|line| line.split_whitespace().next()?.parse().ok())
            .collect();
        addresses.dedup();
        Ok(addresses)
    }

    /// Reads the entries of `/proc/PID/cmdline` or `/proc/PID/environ`. An error gives an empty list.
    pub async fn process_strings(&self, pid: u32, file: &str) -> Vec<String> {
        let text = self.read_text(&format!("/proc/{pid}/{file}")).await;
        let text = text.unwrap_or_default();
        let entries = text.split('\0').filter(|entry| !entry.is_empty());
        entries.map(str::to_owned).collect()
    }
}

impl dyn Machine {
    /// Returns the machine's Docker engine, if its socket exists.
    pub async fn docker_engine(self: &Arc<Self>) -> Option<Engine> {
        if self.metadata(DOCKER_SOCKET).await.is_err() {
            return None;
        }
        let name = match self.is_local() {
            true => format!("unix://{DOCKER_SOCKET}"),
            false => self.name().to_owned(),
        };
        let machine = Arc::clone(self);
        Some(Engine::with_tunnel(name, move || {
            let machine = Arc::clone(&machine);
            async move {
                let stream = machine.connect(Socket::Unix(DOCKER_SOCKET)).await?;
                Ok(Box::new(stream) as Box<dyn TunnelStream>)
            }
        }))
    }
}

/// An address as the machine sees it.
#[derive(Clone, Copy, Debug)]
pub enum Socket<'a> {
    /// A host name or IP address, and a port.
    Tcp(&'a str, u16),
    Unix(&'a str),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandOutput {
    /// `None` if the process was killed, in which case the output may be incomplete.
    pub code: Option<i32>,
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
}

impl CommandOutput {
    /// Interprets the output of the node helper.
    pub(crate) fn into_stdout(self) -> io::Result<Vec<u8>> {
        match self.code {
            Some(0) => Ok(self.stdout),
            // The commands that print raw bytes report a failure on stderr.
            _ if self.stderr.is_empty() => Err(parse_failure(&self.stdout)),
            _ => Err(parse_failure(&self.stderr)),
        }
    }
}

pub(crate) fn parse_failure(output: &[u8]) -> io::Error {
    match node_helper::parse(&String::from_utf8_lossy(output)).as_deref() {
        Ok([.., Outcome::Failed { errno, .. }]) => node_helper::linux_error(*errno),
        _ => io::Error::other("the node helper was killed, or is from another release"),
    }
}

#[derive(Clone, Copy, Debug, serde::Deserialize)]
pub struct Space {
    /// For users other than root.
    pub free_bytes: u64,
    pub total_bytes: u64,
}
