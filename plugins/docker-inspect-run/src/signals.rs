// SPDX-License-Identifier: Apache-2.0
//! Turns termination signals into the cancellation of a re-creation.

use cli::output::Steps;
use containers::recreate::Cancellation;

#[cfg(unix)]
use crate::plugin_socket;

/// Cancels on Ctrl-C, SIGTERM, a hangup, or the exit of the docker client that started this plugin.
/// Further signals are ignored, so that the rollback can finish.
pub fn stop_on_signal(steps: Steps) -> Cancellation {
    let (sender, stop) = Cancellation::new();
    tokio::spawn(async move {
        let mut signals = Signals::new();
        let mut is_first_signal = true;
        loop {
            signals.next().await;
            let text = if is_first_signal {
                "stopping: the old container will be restored after this step"
            } else {
                "still restoring the old container"
            };
            steps.note(text);
            is_first_signal = false;
            // The receiver is gone once the work is done.
            let _ = sender.send(true);
        }
    });
    stop
}

#[cfg(unix)]
struct Signals {
    listeners: Vec<tokio::signal::unix::Signal>,
    docker: Option<plugin_socket::PluginSocket>,
}

#[cfg(unix)]
impl Signals {
    fn new() -> Self {
        use tokio::signal::unix::{SignalKind, signal};
        let kinds = [
            SignalKind::interrupt(),
            SignalKind::terminate(),
            SignalKind::hangup(),
        ];
        Self {
            listeners: kinds
                .into_iter()
                .filter_map(|kind| signal(kind).ok())
                .collect(),
            docker: plugin_socket::connect(),
        }
    }

    /// Waits for the next signal, or forever if signals are unavailable.
    async fn next(&mut self) {
        std::future::poll_fn(|context| {
            let mut listeners = self.listeners.iter_mut();
            let has_signal = listeners.any(|listener| listener.poll_recv(context).is_ready());
            let docker = self.docker.as_mut();
            let has_docker_exited =
                docker.is_some_and(|docker| docker.poll_ended(context).is_ready());
            if has_docker_exited {
                // The docker client can exit only once.
                self.docker = None;
            }
            if has_signal || has_docker_exited {
                std::task::Poll::Ready(())
            } else {
                std::task::Poll::Pending
            }
        })
        .await;
    }
}

#[cfg(not(unix))]
struct Signals;

#[cfg(not(unix))]
impl Signals {
    fn new() -> Self {
        Self
    }

    async fn next(&mut self) {
        if tokio::signal::ctrl_c().await.is_err() {
            // Signals are unavailable.
            std::future::pending::<()>().await;
        }
    }
}
