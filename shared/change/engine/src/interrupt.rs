// SPDX-License-Identifier: Apache-2.0

//! Handles Ctrl-C at prompts and during work that changes nothing.

use std::io::{self, BufRead as _};

use base::error::{Kind, ShownError};
use cli::system::shutdown_signal;

/// Runs `work`, which must change nothing. Ctrl-C returns an error instead of ending the process, so that
/// the caller can still remove its helper pods and containers.
pub async fn cancel_on_interrupt<T>(
    work: impl Future<Output = Result<T, ShownError>>,
) -> Result<T, ShownError> {
    run_until_interrupt(work, "stopped by Ctrl-C: nothing was changed").await
}

/// Reads the user's answer to a prompt.
pub async fn read_line() -> Result<String, ShownError> {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    // A read from the terminal cannot be cancelled, so it runs on a detached thread.
    std::thread::spawn(move || {
        let mut line = String::new();
        // A failed read leaves the line empty, which confirms nothing.
        let _ = io::stdin().lock().read_line(&mut line);
        let _ = sender.send(line);
    });
    let line = async { Ok(receiver.await.unwrap_or_default()) };
    run_until_interrupt(line, "stopped by Ctrl-C at the prompt").await
}

async fn run_until_interrupt<T>(
    work: impl Future<Output = Result<T, ShownError>>,
    message: &str,
) -> Result<T, ShownError> {
    tokio::select! {
        result = Box::pin(work) => result,
        () = shutdown_signal() => Err(ShownError::new(Kind::Interrupted, message)),
    }
}
