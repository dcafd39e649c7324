// SPDX-License-Identifier: Apache-2.0
//! Waits for a signal that asks the process to exit.

/// Waits for SIGINT, SIGTERM or SIGHUP. A signal whose handler cannot be installed kills the
/// process.
#[cfg(unix)]
pub async fn shutdown_signal() {
    use std::io::IsTerminal as _;
    use tokio::signal::unix::{SignalKind, signal};
    let wait_for = |kind| async move {
        match signal(kind) {
            Ok(mut signal) => {
                signal.recv().await;
            }
            Err(_) => std::future::pending().await,
        }
    };
    // Ignore SIGHUP under `nohup`, which redirects stderr away from the terminal.
    let has_terminal = std::io::stderr().is_terminal();
    tokio::select! {
        () = wait_for(SignalKind::interrupt()) => {}
        () = wait_for(SignalKind::terminate()) => {}
        () = wait_for(SignalKind::hangup()), if has_terminal => {}
    }
}

#[cfg(not(unix))]
pub async fn shutdown_signal() {
    if tokio::signal::ctrl_c().await.is_err() {
        std::future::pending::<()>().await;
    }
}
