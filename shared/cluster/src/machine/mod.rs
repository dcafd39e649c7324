// SPDX-License-Identifier: Apache-2.0

//! A machine's files, processes, commands and sockets, on this machine or over ssh.

mod agent;
mod interface;
#[cfg(target_os = "linux")]
mod local;
mod remote;
pub(crate) mod ssh;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;

use std::sync::Arc;

pub use interface::{CommandOutput, HELPER_INPUT, HELPER_NAME, Machine, Metadata, Socket};
#[cfg(target_os = "linux")]
pub use local::LocalMachine;
use node_helper::HelperSource;
use node_helper::frames::GREETING;
pub use node_helper::long_version;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, BufReader};

/// This machine, if it runs Linux and can therefore be an etcd node.
pub(crate) fn local(helper: &HelperSource) -> Option<Arc<dyn Machine>> {
    #[cfg(target_os = "linux")]
    return Some(Arc::new(LocalMachine::new(helper.clone())));
    #[cfg(not(target_os = "linux"))]
    {
        let _ = helper;
        None
    }
}

/// The machine behind the standard streams of a node helper that was started as `agent`.
pub async fn over_agent(
    name: String,
    stdout: impl AsyncRead + Send + Unpin + 'static,
    stdin: impl AsyncWrite + Send + Unpin + 'static,
) -> std::io::Result<Arc<dyn Machine>> {
    let (mut stdout, mut line) = (BufReader::new(stdout), Vec::new());
    (&mut stdout).take(500).read_until(b'\n', &mut line).await?;
    if line != GREETING.as_bytes() {
        return Err(std::io::Error::other(format!(
            "the node helper could not run, or is from another release; it printed {:?}",
            String::from_utf8_lossy(&line).trim()
        )));
    }
    let agent = agent::Agent::new(stdout, stdin);
    Ok(Arc::new(remote::RemoteMachine::new(name, agent, None)))
}
