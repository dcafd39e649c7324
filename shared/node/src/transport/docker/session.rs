// SPDX-License-Identifier: Apache-2.0

use std::time::{Duration, Instant};

use containers::docker::{Attached, Engine, EngineError, LogStream};
use serde_json::Value;
use tokio::sync::Mutex;

use super::live;

/// One that was idle for longer is not asked again: a firewall between may have forgotten the
/// connection, and somebody may have mounted something over the folders that it sees.
const FRESH: Duration = Duration::from_secs(60);

/// A container in which the helper program answers request after request (`serve`). It ends and is
/// removed by itself when the connection to it does.
pub struct Session {
    /// The container's name.
    pub name: String,
    /// Image id.
    pub image: String,
    /// `HostConfig.Mounts` entries.
    pub mounts: Vec<Value>,
    /// The way to it.
    pub attached: Attached,
    /// When it was made or last answered.
    pub used: Instant,
}

/// What it said to a request.
pub struct Answer {
    /// Exit code of the request.
    pub code: i32,
    /// What was written to stdout.
    pub stdout: String,
}

/// Why there is no answer.
pub enum NoAnswer {
    /// The engine or the connection to it.
    Engine(EngineError),
    /// The program ended; with what it had written.
    Ended(String),
}

impl Session {
    /// Sends a request and reads its answer.
    pub async fn ask(&mut self, request: &[u8]) -> Result<Answer, NoAnswer> {
        self.attached
            .send(request)
            .await
            .map_err(NoAnswer::Engine)?;
        let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
        while let Some((stream, bytes)) = self.attached.next().await.map_err(NoAnswer::Engine)? {
            match stream {
                LogStream::Stdout => stdout.extend_from_slice(&bytes),
                LogStream::Stderr => stderr.extend_from_slice(&bytes),
            }
            if let Some((text, code)) = node_helper::answer(&stdout) {
                self.used = Instant::now();
                return Ok(Answer {
                    code,
                    stdout: String::from_utf8_lossy(text).into_owned(),
                });
            }
        }
        stdout.extend(stderr);
        Err(NoAnswer::Ended(
            String::from_utf8_lossy(&stdout).into_owned(),
        ))
    }

    fn is_usable(&mut self) -> bool {
        self.used.elapsed() < FRESH && self.attached.is_quiet()
    }
}

/// The sessions of one node. Whoever asks one takes it out meanwhile: a request that is broken off
/// must not leave half an answer for the next.
#[derive(Default)]
pub struct Sessions(Mutex<Vec<Session>>);

impl Sessions {
    /// Takes out one that serves; what cannot be used any more is closed.
    pub async fn take(&self, serves: impl Fn(&Session) -> bool) -> Option<Session> {
        let mut all = self.0.lock().await;
        all.retain_mut(Session::is_usable);
        let at = all.iter().position(serves)?;
        Some(all.swap_remove(at))
    }

    /// Puts one back.
    pub async fn put(&self, session: Session) {
        self.0.lock().await.push(session);
    }

    /// Closes all: the next one sees the node's folders as they are mounted then.
    pub async fn close(&self) {
        self.0.lock().await.clear();
    }
}

/// Removes the container of a session that did not answer: what it is at must not go on.
pub(crate) async fn give_up(engine: &Engine, session: Session) {
    // The cause is worth more than a failing clean-up's, which the end of the program repeats.
    let _ = live::remove(engine, &session.name).await;
}
