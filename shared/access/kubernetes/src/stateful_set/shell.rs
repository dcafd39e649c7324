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
const START_AND_DELETE: &str = r#"exec 3<"$0"; rm "$0"; exec /proc/self/fd/3 agent"#;

/// Runs the helper in a container without changing the pod. Its file in `/tmp` is deleted as it starts.
pub async fn connect_with_shell(
    target: &KubeTarget,
    container: &ContainerRef<'_>,
    helper: &[u8],
) -> io::Result<Arc<dyn Machine>> {
    let path = format!("/tmp/.kubectl-etcd-helper-{}", std::process::id());
    install(target, container, helper, &path, START_AND_DELETE).await
}

fn script(start: &str) -> String {
    format!("{RECEIVE}\n{start}")
}

/// Writes the helper to `path`, and connects to the agent that the shell command `start` runs.
pub(super) async fn install(
    target: &KubeTarget,
    container: &ContainerRef<'_>,
    helper: &[u8],
    path: &str,
    start: &str,
) -> io::Result<Arc<dyn Machine>> {
    let (script, length) = (script(start), helper.len().to_string());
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

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::fs::{self, File};
    use std::process::Command;

    #[test]
    fn a_shell_receives_starts_and_deletes_the_program() {
        let directory = tempfile::tempdir().unwrap();
        let [input, path] = ["input", "helper"].map(|name| directory.path().join(name));
        let program = "#!/bin/sh\necho \"$1\"\n";
        fs::write(&input, program).unwrap();
        let output = Command::new("sh")
            .args(["-c", &super::script(super::START_AND_DELETE)])
            .arg(&path)
            .arg(program.len().to_string())
            .stdin(File::open(input).unwrap())
            .output()
            .unwrap();
        assert_eq!(output.stdout, b"agent\n", "{output:?}");
        assert!(!path.exists());
    }
}
