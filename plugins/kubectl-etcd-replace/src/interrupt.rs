// SPDX-License-Identifier: Apache-2.0

//! Ctrl-C while nothing that lasts is under way: looking, planning, asking, tidying up.

use std::io::{self, BufRead as _};
use std::time::Duration;

use base::error::{Kind, ShownError};
use cli::output::Printer;
use cli::system::stopped;
use cluster::kubernetes::helper_pod::remove_all;
use node::remove_helper_containers;

/// After this long a person wonders what is waited for.
const SOON: Duration = Duration::from_secs(2);

/// Lets `work`, which changes nothing, go on until Ctrl-C. The program then still ends by itself,
/// and removes its helper pods.
///
/// # Errors
/// Those of `work`, and that it was stopped.
pub async fn unless_stopped<T>(
    work: impl Future<Output = Result<T, ShownError>>,
) -> Result<T, ShownError> {
    tokio::select! {
        done = work => done,
        () = stopped() => Err(interrupted("stopped by Ctrl-C: nothing was changed")),
    }
}

fn interrupted(sentence: &str) -> ShownError {
    ShownError::new(Kind::Interrupted, sentence)
}

/// The line that a person types.
///
/// # Errors
/// Ctrl-C instead.
pub async fn typed() -> Result<String, ShownError> {
    let (sender, line) = tokio::sync::oneshot::channel();
    // Nothing can end a read of the terminal, so a thread that nobody waits for does it.
    std::thread::spawn(move || {
        let mut line = String::new();
        // What cannot be read is not what has to be typed.
        let _ = io::stdin().lock().read_line(&mut line);
        let _ = sender.send(line);
    });
    tokio::select! {
        line = line => Ok(line.unwrap_or_default()),
        () = stopped() => Err(interrupted("stopped by Ctrl-C at the prompt")),
    }
}

/// Removes the helper containers and pods of this program, and says which could not be.
pub async fn tidy_up(printer: Printer) {
    tokio::select! {
        failed = remove_helper_containers() => {
            for (object, error) in failed {
                printer.warning(&format!(
                    "{object} could not be removed: {error}; it exits within an hour"
                ));
            }
        }
        () = stopped() => printer.warning(
            "a helper container (label io.kubectl-etcd.run) may remain until it times out"
        ),
    }
    let slow = async {
        tokio::time::sleep(SOON).await;
        printer.note("removing the helper pod from its node");
        std::future::pending::<()>().await;
    };
    let left = "it exits within an hour. To remove it now, delete the pod and the ConfigMap of the same name";
    tokio::select! {
        () = slow => {}
        failed = remove_all() => {
            for (object, error) in failed {
                printer.warning(&format!("{object} could not be removed: {error}; {left}"));
            }
        }
        () = stopped() => printer.warning(&format!(
            "a helper pod in kube-system (app.kubernetes.io/managed-by=kubectl-etcd) may be left: {left}"
        )),
    }
}
