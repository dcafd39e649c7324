// SPDX-License-Identifier: Apache-2.0
//! Waits for a signal that asks the process to exit.

/// Waits for SIGINT, SIGTERM or SIGHUP. A signal whose handler cannot be installed kills the
/// process.
#[cfg(unix)]
pub async fn shutdown_signal() {
    use tokio::signal::unix::{SignalKind, signal};
    let wait_for = |kind| async move {
        match signal(kind) {
            Ok(mut signal) => {
                signal.recv().await;
            }
            Err(_) => std::future::pending().await,
        }
    };
    tokio::select! {
        () = wait_for(SignalKind::interrupt()) => {}
        () = wait_for(SignalKind::terminate()) => {}
        () = hangup_signal() => {}
    }
}

/// Waits for SIGHUP, unless `nohup` has set that signal to be ignored.
pub async fn hangup_signal() {
    #[cfg(unix)]
    {
        use tokio::signal::unix::{SignalKind, signal};
        // SAFETY: zeros are a valid `sigaction`, and without a new action the call only reads.
        #[allow(unsafe_code)]
        let is_ignored = unsafe {
            let mut action: libc::sigaction = std::mem::zeroed();
            libc::sigaction(libc::SIGHUP, std::ptr::null(), &raw mut action);
            action.sa_sigaction == libc::SIG_IGN
        };
        if !is_ignored && let Ok(mut hangup) = signal(SignalKind::hangup()) {
            hangup.recv().await;
            return;
        }
    }
    std::future::pending().await
}

#[cfg(not(unix))]
pub async fn shutdown_signal() {
    if tokio::signal::ctrl_c().await.is_err() {
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use rustix::process::{Signal, getpid, kill_process};

    use super::*;

    /// Runs itself in a child process, because a signal's disposition applies to the whole process.
    #[test]
    fn a_hangup_is_handled_without_a_terminal_and_ignored_under_nohup() {
        const IS_CHILD: &str = "SIGNALS_TEST_CHILD";
        if std::env::var_os(IS_CHILD).is_some() {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            return runtime.unwrap().block_on(async {
                let hang_up = async {
                    kill_process(getpid(), Signal::HUP).unwrap();
                    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
                };
                tokio::select! {
                    biased;
                    () = shutdown_signal() => println!("result: handled"),
                    () = hang_up => println!("result: ignored"),
                }
            });
        }
        for (flag, result) in [
            ("--default-signal=HUP", "handled"),
            ("--ignore-signal=HUP", "ignored"),
        ] {
            let mut child = std::process::Command::new("env");
            child.arg(flag).arg(std::env::current_exe().unwrap());
            let output = child
                .args(["a_hangup_is_handled", "--nocapture"])
                .env(IS_CHILD, "1")
                .output()
                .unwrap();
            let stdout = String::from_utf8_lossy(&output.stdout);
            assert!(stdout.contains(&format!("result: {result}")), "{output:?}");
        }
    }
}
