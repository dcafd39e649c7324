// SPDX-License-Identifier: Apache-2.0
//! The confirmation prompt that precedes a change to containers.

use std::io::{BufRead as _, IsTerminal as _};

use base::error::{Kind, ShownError};
use cli::output::Printer;
use containers::recreate::Cancellation;

/// Asks for confirmation. Any answer except yes declines, as does Ctrl-C. Fails without a terminal.
pub async fn confirm(
    question: &str,
    printer: Printer,
    stop: &Cancellation,
) -> Result<(), ShownError> {
    if !std::io::stdin().is_terminal() {
        return Err(ShownError::refused(
            "this changes containers, and there is no terminal to ask for confirmation",
        )
        .with_hint("add `--yes` to continue without confirmation"));
    }
    printer.prompt(&format!("{question} [y/N] "));
    let (sender, receiver) = tokio::sync::oneshot::channel();
    // The read cannot be cancelled, so it runs on a thread that is never joined.
    std::thread::spawn(move || {
        let mut line = String::new();
        let read = std::io::stdin().lock().read_line(&mut line);
        // The receiver is gone after Ctrl-C.
        let _ = sender.send(read.map(|_| line));
    });
    let answer = tokio::select! {
        biased;
        () = stop.cancelled() => {
            printer.prompt("\n");
            return Err(ShownError::new(Kind::Interrupted, "stopped: nothing was changed"));
        }
        answer = receiver => answer,
    };
    match answer {
        Ok(Ok(line)) if matches!(line.trim().to_lowercase().as_str(), "y" | "yes") => Ok(()),
        _ => Err(ShownError::refused("not confirmed: nothing was changed")),
    }
}
