// SPDX-License-Identifier: Apache-2.0

/// Waits for SIGINT, SIGTERM or SIGHUP. A signal whose handler cannot be installed kills the
/// process.
#[cfg(unix)]
pub async fn shutdown_signal() {
    use std::io::IsTerminal as _;
    use tokio::signal::unix::{SignalKind, signal};
    let next = |kind| async move {
        match signal(kind) {
            Ok(mut signal) => {
                signal.recv().await;
            }
            Err(_) => std::future::pending().await,
        }
    };
    // Ignore SIGHUP under `nohup`, which redirects stderr away from the terminal.
    let goes_with_terminal = std::io::stderr().is_terminal();
    tokio::select! {
        () = next(SignalKind::interrupt()) => {}
        () = next(SignalKind::terminate()) => {}
        () = next(SignalKind::hangup()), if goes_with_terminal => {}
    }
}

#[cfg(not(unix))]
pub async fn shutdown_signal() {
    if tokio::signal::ctrl_c().await.is_err() {
        std::future::pending::<()>().await;
    }
}
