// SPDX-License-Identifier: Apache-2.0

//! Limits the logins that fail because a jump host wants to ask a question.
//!
//! By default, sshd counts 5 s for each failed login, and refuses the source beyond 15 s (`PerSourcePenalties`).

use std::process::Stdio;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::process::Command;
use tokio::sync::SetOnce;
use tokio::time::timeout;

use super::destination::Destination;
use super::error::LoginError;

/// A jump host asks within this time. An attempt that takes longer waits for a node that is down.
const QUESTION_DELAY: Duration = Duration::from_secs(3);

/// This many attempts without prompts may begin before the first has ended.
const TRIALS: usize = 2;

static ATTEMPTS: AtomicUsize = AtomicUsize::new(0);
/// Set by the first attempt that succeeds, or that a jump host asks a question.
static HAS_RESULT: SetOnce<()> = SetOnce::const_new();
static HAS_ASKED: AtomicBool = AtomicBool::new(false);

/// Whether a login should allow prompts from the start. This may wait for the result of another login.
pub(super) async fn needs_prompt(destination: &Destination) -> bool {
    let may_fail = match HAS_RESULT.initialized() {
        true => HAS_ASKED.load(Ordering::Relaxed),
        false => ATTEMPTS.fetch_add(1, Ordering::Relaxed) >= TRIALS,
    };
    if !may_fail || !has_jump_host(destination).await {
        return false;
    }
    let _ = timeout(QUESTION_DELAY, HAS_RESULT.wait()).await;
    HAS_ASKED.load(Ordering::Relaxed)
}

pub(super) fn record_result(error: Option<&LoginError>) {
    let has_asked = error == Some(&LoginError::NeedsPrompt);
    HAS_ASKED.fetch_or(has_asked, Ordering::Relaxed);
    if has_asked || error.is_none() {
        let _ = HAS_RESULT.set(());
    }
}

/// The user's ssh configuration can name one, so ssh has to be asked.
async fn has_jump_host(destination: &Destination) -> bool {
    let settings = Command::new("ssh")
        .arg("-G")
        .args(destination.arguments())
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    settings.await.is_ok_and(|output| {
        let text = String::from_utf8_lossy(&output.stdout);
        text.lines()
            .any(|it| it.starts_with("proxyjump ") || it.starts_with("proxycommand "))
    })
}
