// SPDX-License-Identifier: Apache-2.0

//! Removes the helpers when a command ends. They are the containers and pods through which it reached nodes.

use std::time::Duration;

use cli::output::Printer;
use cli::system::shutdown_signal;
use kubernetes::helper_pod::remove_all;
use member_manager::remove_helper_containers;

/// After this time, the user is told what the command is waiting for.
const NOTICE_DELAY: Duration = Duration::from_secs(2);

/// Removes the helper containers and pods of this program, and warns about any that remain.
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
    // This never completes, so it does not end the `select!` below.
    let delayed_notice = async {
        tokio::time::sleep(NOTICE_DELAY).await;
        printer.note("removing the helper pod from its node");
        std::future::pending::<()>().await;
    };
    let removal_advice = "it exits within an hour. To remove it now, delete the pod and the ConfigMap of the same name";
    tokio::select! {
        () = delayed_notice => {}
        failed = remove_all() => {
            for (object, error) in failed {
                printer.warning(&format!("{object} could not be removed: {error}; {removal_advice}"));
            }
        }
        () = shutdown_signal() => printer.warning(&format!(
            "a helper pod in kube-system (app.kubernetes.io/managed-by=kubectl-etcd) may be left: {removal_advice}"
        )),
    }
}
