// SPDX-License-Identifier: Apache-2.0

//! The [`Machine`] trait, which gives the same access to a local and a remote node. The *node helper*
//! that it runs is the static binary in `shared/on-node/helper`.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use docker_client::{Engine, TunnelStream};
use etcd_api::Stream;
use jiff::Timestamp;

/// The node helper's process name, used to find a helper that holds etcd's database lock.
pub const HELPER_NAME: &str = "kubectl-etcd-node-helper";
/// The path at which the node helper reads the input of [`Machine::run_helper`].
pub const HELPER_INPUT: &str = "/proc/self/fd/0";
/// The limit of `read_text`. It is the kubelet's limit for a manifest, and our other files are far smaller.
const MAX_FILE_BYTES: u64 = 10 << 20;
const DOCKER_SOCKET: &str = "/var/run/docker.sock";

/// A Linux machine. Paths are absolute and are strings, because the workstation may run Windows.
///
/// No call has a deadline of its own. Dropping a call kills the process that it started. Once the
/// connection is lost, every call fails: an error never means that a file or process is absent,
/// unless its kind is `NotFound`.
#[async_trait]
pub trait Machine: Send + Sync {
    /// Returns `this machine` or `ssh://USER@HOST`.
    fn name(&self) -> &str;

    /// Whether this program runs on the machine.
    fn is_local(&self) -> bool;

    /// Fails once the connection is lost. Call it after a series of reads whose errors were ignored.
    fn check_connection(&self) -> io::Result<()>;

    /// Reads up to `limit` bytes of a file, starting at `offset`.
    async fn read_range(&self, path: &str, offset: u64, limit: u64) -> io::Result<Vec<u8>>;

    /// Returns a file's metadata, following symbolic links.
    async fn metadata(&self, path: &str) -> io::Result<Metadata>;

    /// Lists the names in a directory, sorted.
    async fn list(&self, directory: &str) -> io::Result<Vec<String>>;

    /// Resolves the symbolic links in a path.
    async fn real_path(&self, path: &str) -> io::Result<String>;

    /// Returns the sorted ids of the processes that were started under one of these file names.
    async fn process_ids(&self, programs: &[&str]) -> io::Result<Vec<u32>>;

    /// Runs a program such as `systemctl` in the C locale, without a shell and without input.
    /// A program that is not installed exits with 127.
    async fn run(&self, command: &[&str]) -> io::Result<CommandOutput>;

    /// Opens a connection from the machine. Host names are resolved there.
    async fn connect(&self, socket: Socket<'_>) -> io::Result<Box<dyn Stream>>;

    /// Runs the node helper, which can read `input` at [`HELPER_INPUT`].
    async fn run_helper(&self, arguments: &[&str], input: &[u8]) -> io::Result<CommandOutput>;

    /// Starts the node helper so that it outlives this program, and returns its first line.
    async fn detach_helper(&self, arguments: &[&str]) -> io::Result<String>;

    /// Returns the connection, if the machine is reached through one.
    fn remote(&self) -> Option<&crate::RemoteMachine> {
        None
    }
}

impl dyn Machine + '_ {
    /// Reads a whole text file of at most 10 MiB.
    pub async fn read_text(&self, path: &str) -> io::Result<String> {
        let bytes = self.read_range(path, 0, MAX_FILE_BYTES + 1).await?;
        if bytes.len() as u64 > MAX_FILE_BYTES {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        Ok(String::from_utf8_lossy_owned(bytes))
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

    /// The time to add to the timeout of a series of requests, which may include the upload of the inspector.
    pub fn link_allowance(&self) -> std::time::Duration {
        self.remote()
            .map(|it| it.round_trip() * 40)
            .unwrap_or_default()
    }

    /// Whether the path is known to exist.
    pub async fn exists(&self, path: &str) -> bool {
        self.metadata(path).await.is_ok()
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

/// The part of stat(2) that callers need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
pub struct Metadata {
    pub size_bytes: u64,
    pub(super) mode: u32,
    pub(super) modified_seconds: i64,
    pub(super) modified_nanoseconds: i32,
    pub(super) changed_seconds: i64,
}

impl Metadata {
    /// Whether the file type (`S_IFMT`) is that of a regular file (`S_IFREG`).
    pub fn is_file(&self) -> bool {
        self.mode & 0o170_000 == 0o100_000
    }

    pub fn is_directory(&self) -> bool {
        self.mode & 0o170_000 == 0o040_000
    }

    pub fn is_executable(&self) -> bool {
        self.is_file() && self.mode & 0o111 != 0
    }

    /// When the file was last written, by the machine's clock.
    pub fn modified(&self) -> Timestamp {
        Timestamp::new(self.modified_seconds, self.modified_nanoseconds).unwrap_or_default()
    }

    /// When the file was last created, written or renamed, rounded down to the second.
    pub fn changed(&self) -> Timestamp {
        Timestamp::from_second(self.changed_seconds).unwrap_or_default()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandOutput {
    /// `None` if the process was killed, in which case the output may be incomplete.
    pub code: Option<i32>,
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
}
