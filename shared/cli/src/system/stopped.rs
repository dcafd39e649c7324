// SPDX-License-Identifier: Apache-2.0

/// Ctrl-C, or whatever else ends a program politely: the terminal closed, a service stopped. What cannot
/// be listened to simply kills.
#[cfg(unix)]
pub async fn stopped() {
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
    // `nohup` lets a program outlive its terminal, and takes its output away from there.
    let goes_with_terminal = std::io::stderr().is_terminal();
    tokio::select! {
        () = next(SignalKind::interrupt()) => {}
        () = next(SignalKind::terminate()) => {}
        () = next(SignalKind::hangup()), if goes_with_terminal => {}
    }
}

/// Ctrl-C.
#[cfg(not(unix))]
pub async fn stopped() {
    if tokio::signal::ctrl_c().await.is_err() {
        std::future::pending::<()>().await;
    }
}
