// SPDX-License-Identifier: Apache-2.0

//! Runs a credential plugin once for all clients, and again when its credentials have expired.
//!
//! The kube crate would run it three times for each client, and cannot stop it.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal as _};
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use kube::Client;
use kube::config::{AuthInfo, ExecConfig, ExecInteractiveMode};
use serde::Deserialize;
use tokio::process::Command;
use tokio::sync::Mutex;

use super::error::{PLUGIN, exit_reason};

/// How long a plugin may take with a terminal, where it can prompt.
const INTERACTIVE_TIMEOUT: Duration = Duration::from_secs(180);
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
struct ExecCredential {
    status: Status,
}

#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
    expiration_timestamp: Option<Timestamp>,
}

/// Whether a plugin may use the user's terminal. It may not in a check of many contexts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Terminal {
    Shared,
    Withheld,
}

pub struct Plugin {
    exec: ExecConfig,
    terminal: Terminal,
    credentials: Mutex<Option<Status>>,
}

impl Plugin {
    /// Returns the same instance for each login to a context, of which one command can make several.
    pub async fn of(context: Option<&str>, exec: ExecConfig, terminal: Terminal) -> Arc<Self> {
        static PLUGINS: Mutex<BTreeMap<String, Arc<Plugin>>> = Mutex::const_new(BTreeMap::new());
        let key = serde_json::json!([context, exec, exec.cluster]).to_string();
        let mut plugins = PLUGINS.lock().await;
        Arc::clone(plugins.entry(key).or_insert_with(|| {
            Arc::new(Self {
                exec,
                terminal,
                credentials: Mutex::default(),
            })
        }))
    }

    /// Gets the credentials, and stores any certificate in `user`.
    pub async fn log_in(&self, user: &mut AuthInfo) -> Result<(), String> {
        let status = self.current().await?;
        match status.client_certificate_data.zip(status.client_key_data) {
            Some((certificate, key)) if !key.is_empty() => {
                user.client_certificate_data = Some(STANDARD.encode(certificate));
                user.client_key_data = Some(STANDARD.encode(key).into());
            }
            _ if status.token.is_none() => return Err(no_credentials()),
            _ => {}
        }
        Ok(())
    }

    /// Returns a client that adds the current token to each request.
    pub fn authorize(self: Arc<Self>, client: Client) -> Client {
        let namespace = client.default_namespace().to_owned();
        let send = move |mut request: http::Request<kube::client::Body>| {
            let (plugin, client) = (Arc::clone(&self), client.clone());
            async move {
                if let Some(token) = plugin.current().await?.token {
                    let mut value = http::HeaderValue::try_from(format!("Bearer {token}"))?;
                    value.set_sensitive(true);
                    request
                        .headers_mut()
                        .insert(http::header::AUTHORIZATION, value);
                }
                Ok::<_, tower::BoxError>(client.send(request).await?)
            }
        };
        Client::new(tower::service_fn(send), namespace)
    }

    async fn current(&self) -> Result<Status, String> {
        let mut credentials = self.credentials.lock().await;
        match &*credentials {
            Some(status)
                if status
                    .expiration_timestamp
                    .is_none_or(|it| Timestamp::now() < it) =>
            {
                Ok(status.clone())
            }
            _ => Ok(credentials.insert(self.run().await?).clone()),
        }
    }

    /// Errors omit the plugin's secret stdout.
    async fn run(&self) -> Result<Status, String> {
        let exec = &self.exec;
        if self.terminal == Terminal::Withheld
            && exec.interactive_mode == Some(ExecInteractiveMode::Always)
        {
            return Err(format!("{PLUGIN} requires an interactive login"));
        }
        let may_prompt = self.terminal == Terminal::Shared
            && exec.interactive_mode != Some(ExecInteractiveMode::Never);
        let has_terminal = self.terminal == Terminal::Shared && io::stdin().is_terminal();
        let request = serde_json::json!({
            "apiVersion": exec.api_version,
            "kind": "ExecCredential",
            "spec": { "interactive": may_prompt && has_terminal, "cluster": exec.cluster },
        });
        let variables = exec
            .env
            .iter()
            .flatten()
            .filter_map(|entry| entry.get("name").zip(entry.get("value")));
        let mut command = Command::new(exec.command.as_deref().unwrap_or_default());
        command
            .args(exec.args.iter().flatten())
            .envs(variables)
            .env("KUBERNETES_EXEC_INFO", request.to_string());
        let output = async {
            if may_prompt {
                command
                    .stdout(Stdio::piped())
                    .kill_on_drop(true)
                    .spawn()?
                    .wait_with_output()
                    .await
            } else {
                run_in_background(command).await
            }
        };
        let limit = if has_terminal {
            INTERACTIVE_TIMEOUT
        } else {
            TIMEOUT
        };
        let output = tokio::time::timeout(limit, output)
            .await
            .map_err(|_| {
                format!("{PLUGIN} did not finish within {limit:?} and may be waiting for a login")
            })?
            .map_err(|error| format!("{PLUGIN} cannot be started: {error}"))?;
        if !output.status.success() {
            return Err(format!("{PLUGIN} {}", exit_reason(&output)));
        }
        let ExecCredential { status } = base::yaml::parse(&String::from_utf8_lossy(&output.stdout))
            .ok()
            .and_then(|value| serde_json::from_value(value).ok())
            .ok_or_else(no_credentials)?;
        Ok(status)
    }
}

fn no_credentials() -> String {
    format!("{PLUGIN} returned no credentials")
}

/// Runs a command in its own process group, where it cannot read the terminal. If the future is
/// dropped, the whole group is killed: many plugins are wrappers around another program.
async fn run_in_background(mut command: Command) -> io::Result<Output> {
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    #[cfg(unix)]
    command.process_group(0);
    let child = command.spawn()?;
    let mut group = ProcessGroup(child.id());
    let output = child.wait_with_output().await;
    // Do not kill the group now, because a finished plugin may leave an agent running on purpose.
    group.0.take();
    output
}

/// Kills the process group with this id when it is dropped, on Unix.
struct ProcessGroup(Option<u32>);

#[cfg(unix)]
impl Drop for ProcessGroup {
    fn drop(&mut self) {
        use rustix::process::{Pid, Signal, kill_process_group};
        if let Some(leader) = self.0.and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}
