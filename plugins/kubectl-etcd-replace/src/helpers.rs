// SPDX-License-Identifier: Apache-2.0

//! Removes the helper containers and pods when a command ends.

use std::time::Duration;

use cli::output::Printer;
use cli::system::shutdown_signal;
use kubernetes::helper_pod::remove_all;
use node::remove_helper_containers;

/// After this time, the user is told what the command is waiting for.
const SOON: Duration = Duration::from_secs(2);

/// Removes the helper containers and pods of this program, and says which could not be.
pub async fn remove_helpers(printer: Printer) {
    tokio::select! {
        failed = remove_helper_containers() => {
            for (object, error) in failed {
                printer.warning(&format!(
                    "{object} could not be removed: {error}; it exits within an hour"
                ));
            }
        }
        () = shutdown_signal() => printer.warning(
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
        () = shutdown_signal() => printer.warning(&format!(
            "a helper pod in kube-system (app.kubernetes.io/managed-by=kubectl-etcd) may be left: {left}"
        )),
    }
}
