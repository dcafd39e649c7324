// SPDX-License-Identifier: Apache-2.0

use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use cluster::machine::{self, Machine};
use containers::docker::{Engine, EngineError};
use node_helper::Outcome;
use serde_json::{Value, json};

use super::session::{Answer, NoAnswer, Session, Sessions, give_up};
use super::{live, names};
use crate::NodeError;
use crate::transport::HelperRunner;

/// Where the helper lies in its container.
const PROGRAM: &str = "/.kubectl-etcd-helper";
/// Where content to be written lies in its container.
const CONTENT: &str = "/.kubectl-etcd-content";
/// A look or a rename takes milliseconds; walking a huge folder or a slow disk takes longer.
const DEADLINE: Duration = Duration::from_secs(120);
/// How often the holder's first words are looked for, and how long after each look.
const HOLDER_LOOKS: u32 = 500;
const HOLDER_PAUSE: Duration = Duration::from_millis(20);

/// Runs the helper in a container of the image that etcd itself runs: one for all that is asked, and
/// one that holds the lock on the database and outlives this program.
pub struct DockerRunner<'a> {
    /// The engine.
    pub engine: &'a Engine,
    /// The containers that are there already.
    pub sessions: &'a Sessions,
    /// What and where, for messages.
    pub place: String,
    /// Name of the member's container.
    pub container: &'a str,
    /// Image id (`sha256:…`).
    pub image: String,
    /// `PATH` in the member's container.
    pub path: String,
    /// Run id, for the label.
    pub run: &'a str,
    /// The program.
    pub program: Vec<u8>,
    /// `HostConfig.Mounts` entries.
    pub mounts: Vec<Value>,
}

#[async_trait(?Send)]
impl HelperRunner for DockerRunner<'_> {
    fn place(&self) -> &str {
        &self.place
    }

    async fn run(&self, words: &[&str], content: Option<&[u8]>) -> Result<Vec<Outcome>, NodeError> {
        let length = content.map(|bytes| bytes.len().to_string());
        let mut all = Vec::new();
        if let Some(length) = &length {
            all.extend(["receive", CONTENT, length, "--"]);
        }
        all.extend(words);
        let serves = |one: &Session| one.image == self.image && one.mounts == self.mounts;
        let content = content.unwrap_or_default();
        let answer = self.ask(serves, &all, content).await?;
        let parsed = node_helper::parse(&answer.stdout);
        let mut lines = parsed.map_err(|error| self.unexpected(error))?;
        if matches!(lines.first(), Some(Outcome::Receive { .. })) {
            lines.remove(0);
        }
        if lines.is_empty() {
            let code = answer.code;
            return Err(self.unexpected(format!(
                "the node helper printed nothing (exit code {code})"
            )));
        }
        Ok(lines)
    }

    fn content_path(&self) -> &str {
        CONTENT
    }

    async fn program_version(&self, program: &str) -> Result<String, NodeError> {
        // Any of them sees the image.
        let serves = |one: &Session| one.image == self.image;
        for program in names::programs(program, &self.path) {
            let answer = self
                .ask(serves, &["exec", &program, "--version"], &[])
                .await?;
            if answer.code == 0 {
                return Ok(answer.stdout);
            }
        }
        Ok(String::new())
    }

    async fn start_holder(&self, words: &[&str]) -> Result<Vec<Outcome>, NodeError> {
        let holder = names::holder(self.container);
        let id = match self.create(&holder, words, Life::OfItsOwn).await {
            // One that ended, or that runs already, has the name.
            Err(NodeError::Engine(EngineError::InConflict { .. })) => {
                if self.holder_runs().await? {
                    return Ok(Vec::new());
                }
                self.end_holder().await?;
                self.create(&holder, words, Life::OfItsOwn).await?
            }
            created => created?,
        };
        self.engine.start_container(&id).await?;
        self.first_words(&holder).await
    }

    async fn holder_runs(&self) -> Result<bool, NodeError> {
        let holder = names::holder(self.container);
        match self.engine.inspect_container(&holder).await {
            Ok(inspect) => Ok(inspect["State"]["Running"].as_bool() == Some(true)),
            Err(EngineError::NotFound { .. }) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    async fn end_holder(&self) -> Result<(), NodeError> {
        let holder = names::holder(self.container);
        Ok(live::gone(self.engine, &holder).await?)
    }
}

/// How long a helper container lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Life {
    /// Until the connection to its stdin ends.
    Ours,
    /// Until somebody removes it.
    OfItsOwn,
}

impl DockerRunner<'_> {
    /// A helper container as a machine. It ends with the connection, and so does all that runs in it.
    pub async fn machine(&self) -> Result<Arc<dyn Machine>, NodeError> {
        let (stdout, stdin) = self.begin("agent").await?.attached.into_streams();
        let connect = machine::over_agent(self.engine.host().to_owned(), stdout, stdin);
        let connected = tokio::time::timeout(DEADLINE, connect).await;
        connected
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .map_err(|error| self.unexpected(error))
    }

    /// Makes sure that the next request finds its container ready.
    pub(crate) async fn get_ready(&self) -> Result<(), NodeError> {
        let session = self.begin("serve").await?;
        self.sessions.put(session).await;
        Ok(())
    }

    /// What the holder says once it has tried.
    async fn first_words(&self, holder: &str) -> Result<Vec<Outcome>, NodeError> {
        for _ in 0..HOLDER_LOOKS {
            let lines = self.engine.logs_tail(holder, 10, None).await?;
            let text: String = lines
                .iter()
                .map(|line| format!("{}\n", line.text))
                .collect();
            let said = node_helper::parse(&text).map_err(|error| self.unexpected(error))?;
            if !said.is_empty() {
                return Ok(said);
            }
            tokio::time::sleep(HOLDER_PAUSE).await;
        }
        Err(self.unexpected("the holder of the database's lock did not start"))
    }

    /// Has a request answered by a container that serves, made where there is none.
    async fn ask(
        &self,
        serves: impl Fn(&Session) -> bool,
        words: &[&str],
        content: &[u8],
    ) -> Result<Answer, NodeError> {
        let request = node_helper::request(words, content)
            .ok_or_else(|| self.unexpected("its paths are too long for the node helper"))?;
        let mut session = match self.sessions.take(serves).await {
            Some(session) => session,
            None => self.begin("serve").await?,
        };
        let answer = tokio::time::timeout(DEADLINE, session.ask(&request)).await;
        let no_answer = match answer {
            Ok(Ok(answer)) => {
                // Where the content was not taken whole, the rest of it is still on its way.
                if content.is_empty() || has_received(&answer) {
                    self.sessions.put(session).await;
                }
                return Ok(answer);
            }
            Ok(Err(no_answer)) => Some(no_answer),
            Err(_) => None,
        };
        give_up(self.engine, session).await;
        Err(match no_answer {
            Some(NoAnswer::Engine(error)) => error.into(),
            Some(NoAnswer::Ended(said)) => self.unexpected(match node_helper::parse(&said) {
                Ok(lines) if lines.contains(&Outcome::Usage) => {
                    "the node helper is from another release and does not support `serve`"
                        .to_owned()
                }
                _ => format!("the node helper ended without an answer: {}", said.trim()),
            }),
            None => self.unexpected(format!(
                "the node helper has not answered within {} s",
                DEADLINE.as_secs()
            )),
        })
    }

    /// Makes and starts a container that serves.
    async fn begin(&self, command: &str) -> Result<Session, NodeError> {
        let name = names::helper(self.container);
        live::note(self.engine, &name);
        let created = self.create(&name, &[command], Life::Ours).await;
        live::answered(&name);
        let begun = async {
            let id = created?;
            let attached = self.engine.attach(&id).await?;
            self.engine.start_container(&id).await?;
            Ok(attached)
        };
        match begun.await {
            Ok(attached) => Ok(Session {
                name,
                image: self.image.clone(),
                mounts: self.mounts.clone(),
                attached,
                used: Instant::now(),
            }),
            Err(error) => {
                let _ = live::remove(self.engine, &name).await;
                Err(error)
            }
        }
    }

    async fn create(&self, name: &str, words: &[&str], life: Life) -> Result<String, NodeError> {
        let is_ours = life == Life::Ours;
        let request = json!({
            "Image": &self.image,
            "Entrypoint": [PROGRAM],
            "Cmd": words,
            "User": "0",
            "WorkingDir": "/",
            "NetworkDisabled": true,
            "Healthcheck": { "Test": ["NONE"] },
            // The first process of a container ignores every signal without a handler but this one.
            "StopSignal": "SIGKILL",
            "OpenStdin": is_ours,
            "StdinOnce": is_ours,
            "Labels": { names::LABEL: self.run },
            "HostConfig": {
                "NetworkMode": "none",
                "Mounts": self.mounts,
                "SecurityOpt": ["label=disable"],
                "RestartPolicy": { "Name": "no", "MaximumRetryCount": 0 },
                "AutoRemove": is_ours,
                // The engine's default driver may be one that cannot be read back; and what a member's
                // files hold need not lie in a log.
                "LogConfig": { "Type": if is_ours { "none" } else { "json-file" }, "Config": {} },
            },
        });
        let created = self.engine.create_container(Some(name), &request).await?;
        let put = match archive(&self.program) {
            Ok(tar) => self.engine.put_archive(&created.id, "/", tar).await,
            Err(error) => {
                let _ = live::gone(self.engine, &created.id).await;
                return Err(self.unexpected(error));
            }
        };
        if let Err(error) = put {
            let _ = live::gone(self.engine, &created.id).await;
            return Err(error.into());
        }
        Ok(created.id)
    }

    fn unexpected(&self, why: impl std::fmt::Display) -> NodeError {
        NodeError::Unexpected {
            place: self.place.clone(),
            why: why.to_string(),
        }
    }
}

/// Whether the program took all of the content that came with a request.
fn has_received(answer: &Answer) -> bool {
    let first = answer.stdout.lines().next().unwrap_or_default();
    let said = node_helper::parse(first).unwrap_or_default();
    matches!(said.first(), Some(Outcome::Receive { .. }))
}

fn archive(program: &[u8]) -> std::io::Result<Bytes> {
    let mut tar = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(program.len() as u64);
    header.set_mode(0o755);
    header.set_cksum();
    tar.append_data(&mut header, PROGRAM.trim_start_matches('/'), program)?;
    Ok(tar.into_inner()?.into())
}
