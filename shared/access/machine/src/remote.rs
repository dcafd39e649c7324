// SPDX-License-Identifier: Apache-2.0

//! Implements [`Machine`] for a remote node. Each call becomes a command of the node helper, which
//! runs there as root, as an *agent*: a process that serves many commands over one stream.

use etcd_inspector::transfer::Source;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use base::log;
use etcd_api::Stream;
use node_helper::{Outcome, frames};
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader,
};
use tokio::process::Child;
use tokio::sync::OnceCell;

use super::agent::{Agent, RemoteProcess};
use super::interface::{CommandOutput, HELPER_NAME, Machine, Socket, parse_failure};
use crate::{Download, Link, Metadata, NodeFiles};

const PATH: &str =
    "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/opt/bin:/snap/bin";
const MAX_GREETING_BYTES: u64 = 500;
const NO_INPUT: &[u8] = &[];

pub struct RemoteMachine {
    /// The shortest time that a request has taken.
    round_trip_microseconds: AtomicU64,
    /// The path of the uploaded inspector and the process that keeps it in memory, or why it cannot run.
    pub(super) inspector: OnceCell<Result<(String, RemoteProcess), String>>,
    name: String,
    agent: Agent,
    /// Killed on drop, which ends the agent.
    pub(super) _ssh: Option<Child>,
    /// Set once `check_detach` has passed. Without ssh it starts out set, because the Docker and pod runners
    /// lock the database from a separate container.
    can_detach: OnceCell<()>,
}

impl RemoteMachine {
    pub(super) fn new(name: String, agent: Agent, ssh: Option<Child>) -> Self {
        Self {
            name,
            agent,
            can_detach: OnceCell::new_with(ssh.is_none().then_some(())),
            _ssh: ssh,
            round_trip_microseconds: AtomicU64::new(u64::MAX),
            inspector: OnceCell::new(),
        }
    }

    fn connection_lost_error(&self) -> io::Error {
        let message = format!("the connection to {} was lost", self.name);
        io::Error::new(ErrorKind::ConnectionAborted, message)
    }

    pub(super) async fn start(&self, arguments: &[&str]) -> io::Result<RemoteProcess> {
        let encoded =
            node_helper::encode_arguments(arguments).ok_or(ErrorKind::ArgumentListTooLong)?;
        // These wrappers are the same for every command.
        let (["buffer", _, "--", "exec", _, "-i", PATH, _, command @ ..]
        | ["buffer", _, "--", command @ ..]
        | command) = arguments;
        let timer = log::Timer::start(log::command(&self.name, command));
        let process = self.agent.start(&encoded, timer).await;
        process.ok_or_else(|| self.connection_lost_error())
    }

    /// Runs a helper command to its end, and returns its output whatever the exit code.
    pub(super) async fn output(
        &self,
        arguments: &[&str],
        input: &[u8],
    ) -> io::Result<CommandOutput> {
        let began = Instant::now();
        let mut process = self.start(arguments).await?;
        // If the process stops reading, its exit code gives the reason.
        let _ = process.stdio.write_all(input).await;
        let mut output = CommandOutput::default();
        process.stdio.read_to_end(&mut output.stdout).await?;
        while let Some(bytes) = process.stderr.recv().await {
            output.stderr.extend(bytes);
        }
        let exit = process.exit.await?;
        let code = exit.ok_or_else(|| self.connection_lost_error())?;
        self.round_trip_microseconds
            .fetch_min(began.elapsed().as_micros() as u64, Ordering::Relaxed);
        output.code = i32::try_from(code).ok().filter(|_| code != frames::KILLED);
        Ok(output)
    }

    async fn try_detach(&self) -> io::Result<()> {
        let output = self
            .output(&["detach", HELPER_NAME, "version"], NO_INPUT)
            .await?;
        if !output.stdout.is_empty() {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "the node helper cannot execute itself, which it must do to lock the database: {}. \
             Check whether a policy on the node forbids it, for example with \
             `systemctl status fapolicyd`",
            parse_failure(&output.stderr)
        )))
    }

    /// Runs a helper command and returns its stdout. Fails unless the exit code is 0.
    async fn query(&self, arguments: &[&str]) -> io::Result<Vec<u8>> {
        self.output(arguments, NO_INPUT).await?.into_stdout()
    }

    async fn query_names(&self, arguments: &[&str]) -> io::Result<Vec<String>> {
        let bytes = self.query(arguments).await?;
        let text = String::from_utf8_lossy(&bytes);
        Ok(text.split_terminator('\0').map(str::to_owned).collect())
    }

    /// Runs the helper's `connect`, which reports its result on stderr and then relays the connection.
    async fn dial(&self, arguments: &[&str]) -> io::Result<Box<dyn Stream>> {
        let mut process = self.start(arguments).await?;
        let line = process.stderr.recv().await.unwrap_or_default();
        self.check_connection()?;
        match node_helper::parse(&String::from_utf8_lossy(&line)).as_deref() {
            Ok([Outcome::Connect { .. }]) => Ok(Box::new(process.stdio)),
            _ => Err(parse_failure(&line)),
        }
    }
}

#[async_trait]
impl NodeFiles for RemoteMachine {
    fn name(&self) -> &str {
        &self.name
    }

    fn is_local(&self) -> bool {
        false
    }

    fn check_connection(&self) -> io::Result<()> {
        let is_connected = self.agent.is_connected();
        is_connected.ok_or_else(|| self.connection_lost_error())
    }

    async fn read_range(&self, path: &str, offset: u64, limit: u64) -> io::Result<Vec<u8>> {
        let (offset, limit) = (offset.to_string(), limit.to_string());
        self.query(&["cat", path, &offset, &limit]).await
    }

    async fn metadata(&self, path: &str) -> io::Result<Metadata> {
        let line = self.query(&["metadata", path]).await?;
        Ok(serde_json::from_slice(&line)?)
    }

    async fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        let mut names = self.query_names(&["list", directory]).await?;
        names.sort();
        Ok(names)
    }

    async fn real_path(&self, path: &str) -> io::Result<String> {
        String::from_utf8(self.query(&["real-path", path]).await?).map_err(io::Error::other)
    }

    fn link(&self) -> Link {
        let round_trip = match self.round_trip_microseconds.load(Ordering::Relaxed) {
            u64::MAX => Duration::ZERO,
            time => Duration::from_micros(time),
        };
        Link { round_trip }
    }
}

#[async_trait]
impl Machine for RemoteMachine {
    async fn process_ids(&self, programs: &[&str]) -> io::Result<Vec<u32>> {
        let arguments = [&["processes"], programs].concat();
        let names = self.query_names(&arguments).await?;
        let mut ids: Vec<u32> = names.iter().filter_map(|id| id.parse().ok()).collect();
        ids.sort_unstable();
        Ok(ids)
    }

    async fn run(&self, command: &[&str]) -> io::Result<CommandOutput> {
        let env = ["exec", "/usr/bin/env", "-i", PATH, "LC_ALL=C"];
        // `buffer N` gives the command after `--` N bytes of input, so 0 makes its input empty.
        let arguments = [&["buffer", "0", "--"], &env[..], command].concat();
        self.output(&arguments, NO_INPUT).await
    }

    async fn connect(&self, socket: Socket<'_>) -> io::Result<Box<dyn Stream>> {
        let (host, port) = match socket {
            Socket::Unix(path) => return self.dial(&["connect", path]).await,
            Socket::Tcp(host, port) => (host, port.to_string()),
        };
        // The standard library's wording, by which callers recognize a DNS failure.
        let mut last_error = io::Error::other(format!("failed to lookup address on {}", self.name));
        for address in <dyn Machine>::resolve(self, host).await? {
            match self.dial(&["connect", &address.to_string(), &port]).await {
                Ok(stream) => return Ok(stream),
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }

    fn uncached(&self) -> &dyn Machine {
        self
    }

    async fn check_detach(&self) -> io::Result<()> {
        self.can_detach
            .get_or_try_init(|| self.try_detach())
            .await
            .copied()
    }

    async fn upload_inspector(&self) {
        let _ = self.inspector_path().await;
    }

    async fn start_query(
        &self,
        before: node_helper::Command,
        name: &str,
        line: String,
    ) -> io::Result<CommandOutput> {
        let inspector = self.inspector_path().await.map_err(io::Error::other)?;
        let command = before.then(node_helper::Command::exec(&[inspector, name]));
        self.output(&command.words(), line.as_bytes()).await
    }

    async fn download(&self, source: &Source) -> io::Result<Download> {
        let inspector = self.inspector_path().await.map_err(io::Error::other)?;
        let mut process = self.start(&["exec", inspector, "send"]).await?;
        let line = serde_json::to_string(source)? + "\n";
        process.stdio.write_all(line.as_bytes()).await?;
        Ok(Download::new(process, self.link().round_trip))
    }

    async fn run_helper(&self, command: &node_helper::Command) -> io::Result<CommandOutput> {
        let (arguments, input) = (&command.words()[..], command.input().unwrap_or_default());
        // `buffer` reads all input first, so that a lost connection cannot leave half a file.
        let length = input.len().to_string();
        let arguments = [&["buffer", &length, "--"], arguments].concat();
        self.output(&arguments, input).await
    }

    async fn detach_helper(&self, arguments: &[&str]) -> io::Result<String> {
        let arguments = [&["detach", HELPER_NAME], arguments].concat();
        let process = self.start(&arguments).await?;
        let mut line = String::new();
        BufReader::new(process.stdio).read_line(&mut line).await?;
        self.check_connection()?;
        Ok(line)
    }
}

/// Connects to a machine over the standard streams of a node helper that was started as `agent`.
pub async fn connect_to_agent(
    name: String,
    stdout: impl AsyncRead + Send + Unpin + 'static,
    stdin: impl AsyncWrite + Send + Unpin + 'static,
) -> io::Result<Arc<dyn Machine>> {
    let (mut stdout, mut line) = (BufReader::new(stdout), Vec::new());
    let mut greeting = (&mut stdout).take(MAX_GREETING_BYTES);
    greeting.read_until(b'\n', &mut line).await?;
    if line != frames::GREETING.as_bytes() {
        return Err(io::Error::other(format!(
            "the node helper could not run, or is from another release; it printed {:?}",
            String::from_utf8_lossy(&line).trim()
        )));
    }
    let agent = Agent::new(stdout, stdin);
    let machine = RemoteMachine::new(name, agent, /* ssh */ None);
    Ok(Arc::new(machine))
}
