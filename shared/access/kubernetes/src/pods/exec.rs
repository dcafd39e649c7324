// SPDX-License-Identifier: Apache-2.0

//! Runs commands in a pod's container.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::OptionFuture;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::Api;
use kube::api::{AttachParams, AttachedProcess};
use machine::{Machine, connect_to_agent};
use tokio::io::{AsyncRead, AsyncReadExt as _, DuplexStream};
use tokio::time::timeout;

use crate::{KubeError, KubeTarget};

const BUFFER_BYTES: usize = 256 * 1024;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExecOutput {
    pub stdout: Vec<u8>,
    pub stderr: String,
    /// The exit code, or `None` if the runtime could not start the command.
    pub code: Option<i32>,
    /// The API server's status message.
    pub message: String,
}

impl ExecOutput {
    pub fn success(&self) -> bool {
        self.code == Some(0)
    }
}

pub struct ContainerRef<'a> {
    pub namespace: &'a str,
    pub pod: &'a str,
    pub container: &'a str,
}

impl ContainerRef<'_> {
    fn describe_exec(&self) -> String {
        format!("an exec in pod {}/{}", self.namespace, self.pod)
    }

    async fn with_timeout<T>(
        &self,
        target: &KubeTarget,
        command: &[&str],
        time_limit: Duration,
        call: impl Future<Output = Result<T, KubeError>>,
    ) -> Result<T, KubeError> {
        let what = base::log::command(&format!("pod {}", self.pod), command);
        let result = timeout(time_limit, base::log::timed(what, call)).await;
        result.map_err(|_| target.timeout_error(&self.describe_exec(), time_limit))?
    }

    /// Waits for the exec's exit code, if any, and message. Fails if the kubelet was unreachable.
    async fn exit_status(
        &self,
        target: &KubeTarget,
        status: Option<impl Future<Output = Option<Status>>>,
    ) -> Result<(Option<i32>, String), KubeError> {
        let status = OptionFuture::from(status).await.flatten();
        let (code, message) = exit_code_and_message(status.as_ref());
        if code.is_none() && is_kubelet_unreachable(&message) {
            // Build the error that API servers before 1.30 return, so that callers handle only one form.
            return Err(KubeError::Answered {
                server: target.server.clone(),
                what: self.describe_exec(),
                code: 500,
                reason: "InternalError".to_owned(),
                message: format!("error dialing backend: {message}"),
            });
        }
        Ok((code, message))
    }
}

enum Stdin {
    Open,
    Closed,
}

async fn start(
    target: &KubeTarget,
    container: &ContainerRef<'_>,
    command: &[&str],
    stdin: Stdin,
) -> Result<AttachedProcess, KubeError> {
    let pods: Api<Pod> = Api::namespaced(target.streaming_client.clone(), container.namespace);
    let params = AttachParams::default()
        .container(container.container)
        .stdin(matches!(stdin, Stdin::Open))
        .stdout(true)
        .stderr(true)
        .tty(false)
        .max_stdin_buf_size(BUFFER_BYTES)
        .max_stdout_buf_size(BUFFER_BYTES)
        .max_stderr_buf_size(BUFFER_BYTES);
    pods.exec(container.pod, command.iter().copied(), &params)
        .await
        .map_err(|error| target.request_error(&container.describe_exec(), &error))
}

/// Joins the process's stdin and stdout into one stream.
fn pipe(mut process: AttachedProcess) -> DuplexStream {
    let (caller_end, task_end) = tokio::io::duplex(BUFFER_BYTES);
    // Dropping the process closes the exec, so this task owns it until either side is done.
    tokio::spawn(async move {
        let (mut stdin, mut stdout) = (process.stdin()?, process.stdout()?);
        let (mut input, mut output) = tokio::io::split(task_end);
        tokio::select! {
            copied = tokio::io::copy(&mut input, &mut stdin) => copied.ok(),
            copied = tokio::io::copy(&mut stdout, &mut output) => copied.ok(),
        }
    });
    caller_end
}

/// Starts a command, and returns its input and output. Dropping them closes the exec.
pub async fn exec_pipe(
    target: &KubeTarget,
    container: &ContainerRef<'_>,
    command: &[&str],
    time_limit: Duration,
) -> Result<ExecPipe, KubeError> {
    let started = start(target, container, command, Stdin::Open);
    let mut process = container
        .with_timeout(target, command, time_limit, started)
        .await?;
    let stderr = tokio::spawn(read_all(process.stderr()));
    Ok(ExecPipe {
        stdio: pipe(process),
        stderr,
    })
}

pub struct ExecPipe {
    pub stdio: DuplexStream,
    /// Completes when the command has ended.
    pub stderr: tokio::task::JoinHandle<Vec<u8>>,
}

/// Starts the node helper with `command`, which must run it as an agent, and connects to it.
pub async fn exec_agent(
    target: &KubeTarget,
    container: &ContainerRef<'_>,
    command: &[&str],
    time_limit: Duration,
) -> Result<Arc<dyn Machine>, KubeError> {
    let connect = async {
        let mut process = start(target, container, command, Stdin::Open).await?;
        let status = process.take_status();
        let (stdout, stdin) = tokio::io::split(pipe(process));
        let name = format!("pod {}/{}", container.namespace, container.pod);
        match connect_to_agent(name, stdout, stdin).await {
            Ok(machine) => Ok(machine),
            Err(error) => {
                // The exec's final status says why the helper did not start.
                let (_code, message) = container.exit_status(target, status).await?;
                Err(KubeError::Other {
                    server: target.server.clone(),
                    what: container.describe_exec(),
                    why: format!("{error}: {message}"),
                })
            }
        }
    };
    container
        .with_timeout(target, command, time_limit, connect)
        .await
}

/// Runs a command without input, and waits for it to exit.
pub async fn exec(
    target: &KubeTarget,
    container: &ContainerRef<'_>,
    command: &[&str],
    time_limit: Duration,
) -> Result<ExecOutput, KubeError> {
    let run = async {
        let mut process = start(target, container, command, Stdin::Closed).await?;
        let status = process.take_status();
        let (stdout, stderr) = (process.stdout(), process.stderr());
        let (stdout, stderr) = tokio::join!(read_all(stdout), read_all(stderr));
        let (code, message) = container.exit_status(target, status).await?;
        Ok(ExecOutput {
            stdout,
            stderr: String::from_utf8_lossy_owned(stderr),
            code,
            message,
        })
    };
    container
        .with_timeout(target, command, time_limit, run)
        .await
}

/// Reads until the stream ends or fails.
async fn read_all(stream: Option<impl AsyncRead + Unpin>) -> Vec<u8> {
    let mut bytes = Vec::new();
    if let Some(mut stream) = stream {
        let _ = stream.read_to_end(&mut bytes).await;
    }
    bytes
}

/// Whether the API server could not reach the kubelet, so that nothing ran. From 1.30, the API
/// server accepts the exec first and reports the failure in its final status (kubernetes
/// apimachinery/pkg/util/httpstream/wsstream).
fn is_kubelet_unreachable(message: &str) -> bool {
    message.contains("error sending request")
        && (message.contains("dial tcp") || message.contains("No agent available"))
}

fn exit_code_and_message(status: Option<&Status>) -> (Option<i32>, String) {
    let Some(status) = status else {
        return (None, "it ended without a status".to_owned());
    };
    if status.status.as_deref() == Some("Success") {
        return (Some(0), String::new());
    }
    let details = status.details.iter();
    let causes = details.flat_map(|details| details.causes.iter().flatten());
    let code = causes
        .filter(|cause| cause.reason.as_deref() == Some("ExitCode"))
        .find_map(|cause| cause.message.as_ref()?.parse().ok());
    (code, status.message.clone().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_dial_error_means_an_unreachable_kubelet() {
        assert!(is_kubelet_unreachable(
            "Internal error occurred: error sending request: Post \"https://10.0.0.2:10250/exec/x\": dial \
             tcp 10.0.0.2:10250: connect: connection refused"
        ));
        // This command may have run.
        assert!(!is_kubelet_unreachable(
            "Internal error occurred: error sending request: EOF"
        ));
        assert!(!is_kubelet_unreachable(
            "command terminated with non-zero exit code"
        ));
    }

    #[test]
    fn a_command_that_never_ran_has_no_exit_code() {
        let read =
            |value| exit_code_and_message(Some(&serde_json::from_value::<Status>(value).unwrap()));
        assert_eq!(read(json!({"status": "Success"})), (Some(0), String::new()));
        let ended = json!({"status": "Failure", "reason": "NonZeroExitCode",
            "message": "command terminated with non-zero exit code",
            "details": {"causes": [{"reason": "ExitCode", "message": "3"}]}});
        assert_eq!(read(ended).0, Some(3));
        let absent =
            json!({"status": "Failure", "message": "exec: \"sh\": executable file not found"});
        assert_eq!(read(absent).0, None);
    }
}
