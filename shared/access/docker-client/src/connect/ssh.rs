// SPDX-License-Identifier: Apache-2.0

//! The ssh transport. Like the docker CLI, it runs `docker system dial-stdio` on the remote host.
//! All connections to an engine share one ssh session.

use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use openssh::{ControlPersist, KnownHosts, Session, SessionBuilder, Stdio};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::Mutex;

use crate::EngineError;
use crate::connect::stream::Stream;

/// An ssh control master that outlives this process, as after SIGKILL, exits after this time.
const MASTER_IDLE_SECONDS: usize = 600;
/// The control master exits after three missed keepalives, so the next call logs in again
/// instead of waiting for a TCP timeout.
const ALIVE_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Ssh {
    pub user: Option<String>,
    pub host: String,
    pub port: Option<u16>,
    /// The engine's socket on the remote host, if it is not the default one.
    pub path: Option<String>,
    pub connect_timeout: Duration,
    pub session: Mutex<Option<Arc<Session>>>,
}

impl Ssh {
    /// Starts `dial-stdio` and pings the engine through it. `name` is the host in errors.
    pub(super) async fn connect(&self, name: &str) -> Result<Stream, EngineError> {
        let session = self.session(name).await?;
        let mut command = session.arc_command("docker");
        if let Some(path) = &self.path {
            command.arg("--host").arg(format!("unix://{path}"));
        }
        command.args(["system", "dial-stdio"]);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command
            .spawn()
            .await
            .map_err(|error| ssh_error(name, &error))?;
        let (Some(stdin), Some(stdout), Some(stderr)) = (
            child.stdin().take(),
            child.stdout().take(),
            child.stderr().take(),
        ) else {
            return Err(EngineError::Ssh {
                host: name.to_owned(),
                stderr: "cannot open pipes to ssh".to_owned(),
            });
        };
        let stderr_text = tokio::spawn(async move {
            let mut text = String::new();
            let mut stderr = stderr.take(MAX_STDERR_BYTES);
            let _ = stderr.read_to_string(&mut text).await;
            text
        });
        let mut remote = tokio::io::join(stdout, stdin);
        let response = ping(&mut remote).await.unwrap_or_default();
        if response.starts_with(b"HTTP/") && response.ends_with(END_OF_HEADERS) {
            return Ok(Stream::with_owner(remote, child));
        }
        let message = if response.is_empty() {
            stderr_text.await.unwrap_or_default()
        } else {
            // Such output usually comes from a shell's start-up file.
            let text = String::from_utf8_lossy(&response);
            let line = text.lines().next().unwrap_or_default();
            format!("the remote shell printed unexpected output: {line}")
        };
        Err(EngineError::Ssh {
            host: name.to_owned(),
            stderr: one_line(&message),
        })
    }

    /// Returns the shared session, and logs in if there is none or it has died.
    async fn session(&self, name: &str) -> Result<Arc<Session>, EngineError> {
        let mut slot = self.session.lock().await;
        if let Some(session) = slot.as_ref()
            && session.check().await.is_ok()
        {
            return Ok(Arc::clone(session));
        }
        let mut builder = SessionBuilder::default();
        // As with the docker CLI, an unknown host key fails until the user has accepted it with ssh.
        builder
            .known_hosts_check(KnownHosts::Strict)
            // ssh takes whole seconds, and zero would disable the timeout.
            .connect_timeout(self.connect_timeout.max(Duration::from_secs(1)))
            .server_alive_interval(ALIVE_INTERVAL);
        if let Some(idle) = NonZeroUsize::new(MASTER_IDLE_SECONDS) {
            builder.control_persist(ControlPersist::IdleFor(idle));
        }
        if let Some(user) = &self.user {
            builder.user(user.clone());
        }
        if let Some(port) = self.port {
            builder.port(port);
        }
        let directory = builder
            .launch_master(&self.host)
            .await
            .map_err(|error| ssh_error(name, &error))?;
        let session = Arc::new(Session::new_process_mux(directory));
        *slot = Some(Arc::clone(&session));
        Ok(session)
    }
}

fn ssh_error(name: &str, error: &openssh::Error) -> EngineError {
    use std::error::Error as _;
    let text = error
        .source()
        .map_or_else(|| error.to_string(), ToString::to_string);
    EngineError::Ssh {
        host: name.to_owned(),
        stderr: one_line(&text),
    }
}

fn one_line(text: &str) -> String {
    let lines: Vec<&str> = text
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();
    if lines.is_empty() {
        "ssh failed without an error message".to_owned()
    } else {
        lines.join("; ")
    }
}

/// A HEAD response never has a body, so it ends with its headers.
const END_OF_HEADERS: &[u8] = b"\r\n\r\n";
const MAX_STDERR_BYTES: u64 = 4096;
const MAX_HEADER_BYTES: usize = 16 * 1024;

/// Pings the engine and returns the response. Starting the remote docker CLI takes seconds on a
/// busy node, and that time must count towards the connection timeout instead of the first
/// call.
async fn ping(remote: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> io::Result<Vec<u8>> {
    remote
        .write_all(b"HEAD /_ping HTTP/1.1\r\nHost: docker\r\n\r\n")
        .await?;
    remote.flush().await?;
    let mut response = Vec::new();
    while !response.ends_with(END_OF_HEADERS) && response.len() < MAX_HEADER_BYTES {
        if remote.read_buf(&mut response).await? == 0 {
            break;
        }
    }
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_ping_leaves_later_responses_unread() {
        let (mut client, mut server) = tokio::io::duplex(64);
        let engine = async {
            let mut request = Vec::new();
            while !request.ends_with(END_OF_HEADERS) {
                server.read_buf(&mut request).await.unwrap();
            }
            assert!(request.starts_with(b"HEAD /_ping "));
            server
                .write_all(b"HTTP/1.1 404 Not Found\r\nServer: x\r\n\r\n")
                .await
                .unwrap();
            server
        };
        let (response, mut server) = tokio::join!(ping(&mut client), engine);
        assert!(response.unwrap().ends_with(b"Server: x\r\n\r\n"));
        server.write_all(b"next").await.unwrap();
        let mut next = [0; 4];
        client.read_exact(&mut next).await.unwrap();
        assert_eq!(&next, b"next");
        drop(server);
        assert!(ping(&mut client).await.is_err());
    }
}
