// SPDX-License-Identifier: Apache-2.0

//! Runs a credential plugin without a terminal, for a check of many contexts.
//!
//! The kube crate runs the plugin three times for each client, on the user's terminal, and cannot stop it.
//! That does not work for hundreds of contexts. A check is short, so its credentials need no renewal.

use std::io;
use std::process::{Output, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::config::{AuthInfo, ExecConfig, ExecInteractiveMode};
use serde::Deserialize;
use tokio::process::Command;

use super::error::{PLUGIN, exit_reason};

#[derive(Deserialize)]
struct ExecCredential {
    status: Status,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
}

/// Runs the plugin once and stores its credentials in `user`. Errors omit its secret stdout.
pub async fn fetch(program: &str, exec: ExecConfig, user: &mut AuthInfo) -> Result<(), String> {
    if exec.interactive_mode == Some(ExecInteractiveMode::Always) {
        return Err(format!("{PLUGIN} requires an interactive login"));
    }
    let request = serde_json::json!({
        "apiVersion": exec.api_version,
        "kind": "ExecCredential",
        "spec": { "interactive": false, "cluster": exec.cluster },
    });
    let entries = exec.env.iter().flatten();
    let variables = entries.filter_map(|entry| entry.get("name").zip(entry.get("value")));
    let mut command = Command::new(program);
    command
        .args(exec.args.iter().flatten())
        .envs(variables)
        .env("KUBERNETES_EXEC_INFO", request.to_string());
    let output = run_in_background(command)
        .await
        .map_err(|error| format!("{PLUGIN} cannot be started: {error}"))?;
    if !output.status.success() {
        return Err(format!("{PLUGIN} {}", exit_reason(&output)));
    }
    let no_credentials = || format!("{PLUGIN} returned no credentials");
    let ExecCredential { status } = base::yaml::parse(&String::from_utf8_lossy(&output.stdout))
        .ok()
        .and_then(|value| serde_json::from_value(value).ok())
        .ok_or_else(no_credentials)?;
    // The plugin must return a certificate with its key, or a token, or both.
    match status.client_certificate_data.zip(status.client_key_data) {
        Some((certificate, key)) if !key.is_empty() => {
            user.client_certificate_data = Some(STANDARD.encode(certificate));
            user.client_key_data = Some(STANDARD.encode(key).into());
        }
        _ if status.token.is_none() => return Err(no_credentials()),
        _ => {}
    }
    user.token = status.token.map(Into::into);
    Ok(())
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
