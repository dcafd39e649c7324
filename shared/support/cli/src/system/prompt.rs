// SPDX-License-Identifier: Apache-2.0

//! Whether this process, or a program that it starts, may ask the user for input.

use std::io::{self, IsTerminal as _};
use std::sync::atomic::{AtomicBool, Ordering};

static FORBIDDEN: AtomicBool = AtomicBool::new(false);

/// Forbids prompts from now on, for work that runs in parallel and cannot share one terminal.
pub fn forbid_prompts() {
    FORBIDDEN.store(true, Ordering::Relaxed);
}

/// Whether there is a terminal to ask on, and asking is allowed.
pub fn may_prompt() -> bool {
    !FORBIDDEN.load(Ordering::Relaxed) && io::stdin().is_terminal() && io::stderr().is_terminal()
}
