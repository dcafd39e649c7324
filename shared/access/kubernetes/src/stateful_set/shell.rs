// SPDX-License-Identifier: Apache-2.0

//! Sends the node helper into a container that has a shell.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use machine::{Machine, connect_to_agent};
use tokio::io::AsyncWriteExt as _;

use crate::KubeTarget;
use crate::pods::{ContainerRef, exec_pipe};

const TIMEOUT: Duration = Duration::from_secs(20);
/// Stores `$1` bytes of input as the program `$0`.
const RECEIVE: &str = include_str!("shell_receive.sh");

/// Runs the helper in a container without changing the pod. Its file in `/tmp` is deleted as it starts.
pub async fn connect_with_shell(
    target: &KubeTarget,
    container: &ContainerRef<'_>,
    helper: &[u8],
) -> io::Result<Arc<dyn Machine>> {
    let path = format!("/tmp/.kubectl-etcd-helper-{}", std::process::id());
    install(
        target,
        container,
        helper,
        &path,
        r#"exec 3<"$0"; rm "$0"; exec /proc/self/fd/3 agent"#,
    )
    .await
}

/// Writes the helper to `path`, and connects to the agent that the shell command `start` runs.
pub(super) async fn install(
    target: &KubeTarget,
    container: &ContainerRef<'_>,
    helper: &[u8],
    path: &str,
    start: &str,
) -> io::Result<Arc<dyn Machine>> {
    let (script, length) = (format!("{RECEIVE}; {start}"), helper.len().to_string());
    let stream = exec_pipe(
        target,
        container,
        &["sh", "-c", &script, path, &length],
        TIMEOUT,
    )
    .await;
    let (output, mut input) = tokio::io::split(stream.map_err(io::Error::other)?.stdio);
    tokio::time::timeout(TIMEOUT, async {
        input.write_all(helper).await?;
        connect_to_agent(
            format!("pod {}/{}", container.namespace, container.pod),
            output,
            input,
        )
        .await
    })
    .await?
}
