// SPDX-License-Identifier: Apache-2.0

//! Runs talosctl. Talos waits without a limit for a member or a node that is down, so each call has a timeout.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use base::log;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use model::TalosRole;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::TalosConfig;

pub const API_PORT: u16 = 50000;
/// How long a transfer may receive nothing.
const IDLE_LIMIT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub struct Talosctl {
    program: PathBuf,
    pub config: TalosConfig,
}

impl Talosctl {
    pub fn find(config: TalosConfig) -> Result<Self, ShownError> {
        let program = which::which("talosctl").map_err(|_| {
            ShownError::usage("talosctl was not found in PATH, and Talos is reached only with it")
                .with_hint("install the release that the nodes run: https://github.com/siderolabs/talos/releases")
        })?;
        Ok(Self { program, config })
    }

    fn spawn(&self, nodes: &str, words: &[&str], stdout: Stdio) -> io::Result<Child> {
        let mut command = Command::new(&self.program);
        command.arg("--talosconfig").arg(&self.config.path);
        command.arg(format!("--context={}", self.config.context));
        command.arg(format!("--nodes={nodes}")).args(words);
        // Most calls are over before a collection would pay off.
        command.env("GOGC", "400");
        command.stdin(Stdio::null()).stdout(stdout);
        command.stderr(Stdio::piped()).kill_on_drop(true).spawn()
    }

    async fn output(&self, nodes: &str, words: &[&str], stdout: Stdio) -> io::Result<Output> {
        let what = log::command(&format!("talos://{nodes}"), words);
        log::timed(what, self.spawn(nodes, words, stdout)?.wait_with_output()).await
    }

    /// `read` has no limit, so it is killed after the first bytes.
    pub(super) async fn head(&self, node: &str, path: &str) -> io::Result<Vec<u8>> {
        const BYTES: u64 = 96;
        let (mut child, mut head) = (
            self.spawn(node, &["read", path], Stdio::piped())?,
            Vec::new(),
        );
        if let Some(stdout) = child.stdout.as_mut()
            && stdout.take(BYTES).read_to_end(&mut head).await? < BYTES as usize
            && let output = child.wait_with_output().await?
            && !output.status.success()
        {
            return Err(failure(&output.stderr));
        }
        Ok(head)
    }

    /// Returns what a command prints. Many exit with 0 after an error, and then print nothing.
    pub async fn text(&self, node: &str, words: &[&str], limit: Duration) -> io::Result<String> {
        let output = tokio::time::timeout(limit, self.output(node, words, Stdio::piped())).await;
        let output = output.map_err(|_| timed_out(words, limit))??;
        if !output.status.success() || has_error(&output.stderr) {
            return Err(failure(&output.stderr));
        }
        Ok(String::from_utf8_lossy_owned(output.stdout))
    }

    /// Returns the `spec` of each resource of a type.
    pub async fn get(
        &self,
        node: &str,
        resource: &[&str],
        limit: Duration,
    ) -> io::Result<Vec<serde_json::Value>> {
        let words = [&["get"], resource, &["--output=json"]].concat();
        let text = self.text(node, &words, limit).await?;
        let mut specs = Vec::new();
        for object in serde_json::Deserializer::from_str(&text).into_iter::<serde_json::Value>() {
            specs.push(object?["spec"].take());
        }
        Ok(specs)
    }

    /// Runs a command that prints a file, or writes it to `growing`. It may take as long as that file grows.
    pub(super) async fn transfer(
        &self,
        node: &str,
        words: &[&str],
        stdout: Stdio,
        growing: &Path,
    ) -> io::Result<()> {
        let mut call = std::pin::pin!(self.output(node, words, stdout));
        let mut received = Some(0);
        loop {
            if let Ok(output) = tokio::time::timeout(IDLE_LIMIT, &mut call).await {
                let output = output?;
                return (output.status.success()).ok_or_else(|| failure(&output.stderr));
            }
            let now = growing.metadata().ok().map(|it| it.len());
            if std::mem::replace(&mut received, now) == now {
                return Err(timed_out(words, IDLE_LIMIT));
            }
        }
    }

    /// Starts a command whose lines begin with the node, on all of `nodes` at once. After `patience`, each is
    /// asked on its own.
    pub fn batch(
        self: &Arc<Self>,
        nodes: &[&str],
        words: &'static [&'static str],
        patience: Duration,
    ) -> Batch {
        let (talosctl, nodes) = (Arc::clone(self), nodes.join(","));
        let call = async move {
            let output = talosctl.output(&nodes, words, Stdio::piped()).await.ok()?;
            Some(String::from_utf8_lossy(&output.stdout).into())
        };
        Batch {
            talosctl: Arc::clone(self),
            words,
            all: call.boxed().shared(),
            began: Instant::now(),
            patience,
        }
    }

    /// The error for a call that needs the role `needed`. `action` completes "cannot".
    pub fn explain(&self, action: &str, needed: TalosRole, error: &io::Error) -> ShownError {
        if error.kind() == ErrorKind::PermissionDenied {
            return self.lacks_role(action, needed);
        }
        let flags = self.config.flags();
        ShownError::unknown(format!("cannot {action}"))
            .caused_by(error)
            .with_hint(format!(
                "check that the node responds:\n  talosctl {flags} --nodes ADDRESS service etcd"
            ))
    }

    pub fn lacks_role(&self, action: &str, needed: TalosRole) -> ShownError {
        let path = &self.config.path;
        let error = ShownError::usage(format!(
            "the talosconfig {path:?} cannot {action}, because that needs the role {needed}"
        ));
        error.with_hint(match self.config.is_omni {
            true => "ask for a user in Omni who may modify the cluster".to_owned(),
            false => format!(
                "an administrator can create one with:\n  talosctl --nodes ADDRESS config new --roles {needed} FILE"
            ),
        })
    }
}

/// One process asks all nodes, because starting talosctl costs far more than a request. One node that is down
/// withholds every answer, so the nodes are then asked one by one.
#[derive(Clone)]
pub struct Batch {
    talosctl: Arc<Talosctl>,
    words: &'static [&'static str],
    all: Shared<BoxFuture<'static, Option<Arc<str>>>>,
    began: Instant,
    patience: Duration,
}

impl Batch {
    /// Returns the node's lines, after the header if it is a table. `limit` counts from the start of the batch.
    pub async fn answer(self, node: &str, limit: Duration) -> io::Result<String> {
        let shared = async || own_lines(&self.all.clone().await?, node);
        let alone = async {
            tokio::select! {
                () = sleep_until(self.began + self.patience) => {}
                None = shared() => {}
            }
            self.talosctl.text(node, self.words, 3 * limit).await
        };
        // A node whose port is open gets longer, so that a busy machine does not take it for one that is down.
        let expiry = async {
            sleep_until(self.began + self.patience).await;
            let dial = timeout_at(self.began + limit, TcpStream::connect((node, API_PORT)));
            let is_up = !self.talosctl.config.is_omni && matches!(dial.await, Ok(Ok(_)));
            let limit = if is_up { 3 * limit } else { limit };
            sleep_until(self.began + limit).await;
            timed_out(self.words, limit)
        };
        tokio::select! {
            Some(lines) = shared() => Ok(lines),
            text = alone => text,
            error = expiry => Err(error),
        }
    }
}

fn own_lines(text: &str, node: &str) -> Option<String> {
    let mut lines = String::new();
    for line in text.split_inclusive('\n') {
        let rest = line.strip_prefix(node).unwrap_or_default();
        if rest.starts_with(' ') || rest.starts_with(": ") {
            lines += line;
        }
    }
    let header = text.split_inclusive('\n').next();
    let header = header.filter(|it| it.starts_with("NODE "));
    (!lines.is_empty()).then(|| header.unwrap_or_default().to_owned() + &lines)
}

fn timed_out(words: &[&str], limit: Duration) -> io::Error {
    let command = Vec::from_iter(words.iter().copied().take_while(|it| !it.contains('/')));
    let message = format!(
        "`talosctl {}` got no answer in {:.1} s",
        command.join(" "),
        limit.as_secs_f64()
    );
    io::Error::new(ErrorKind::TimedOut, message)
}

/// Other warnings, such as one about an older server, are harmless.
fn has_error(stderr: &[u8]) -> bool {
    let text = String::from_utf8_lossy(stderr);
    text.contains("rpc error") || text.contains("error occurred")
}

fn failure(stderr: &[u8]) -> io::Error {
    let text = String::from_utf8_lossy(stderr);
    let line = text.lines().rfind(|it| it.contains("desc = "));
    let line = line.or(text.trim().lines().next_back());
    let line = line.unwrap_or("talosctl was killed");
    let kind = match line {
        _ if line.contains("code = PermissionDenied") => ErrorKind::PermissionDenied,
        _ if line.contains("code = NotFound") || line.contains("no such file or directory") => {
            ErrorKind::NotFound
        }
        _ if line.contains("connection error") => ErrorKind::HostUnreachable,
        _ => ErrorKind::Other,
    };
    let message = line.rsplit("desc = ").next().unwrap_or(line);
    io::Error::new(kind, base::terminal::printable(message.trim()))
}
