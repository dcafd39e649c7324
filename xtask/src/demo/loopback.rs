// SPDX-License-Identifier: Apache-2.0

//! The demo without root: the same fault and diagnosis, on plain etcd processes.

use base::error::ShownError;
use lab::loopback::EtcdProcesses;
use lab::setup::EtcdRelease;

use super::session::{DEGRADED, HEALTH, Session, heading};

pub fn run(release: &EtcdRelease, session: &mut Session, explore: bool) -> Result<(), ShownError> {
    let printer = session.printer;
    let mut cluster = EtcdProcesses::start(release, 3)?;
    session.set("ETCDCTL_ENDPOINTS", cluster.endpoints().join(","));
    let variables = ["ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY"];
    for (name, file) in variables.into_iter().zip(cluster.client_files()) {
        session.set(name, file.display());
    }

    heading(printer, "Corrupting the database of member m1");
    let database = cluster.corrupt(1)?;

    heading(printer, "Diagnosing the cluster");
    session.show(HEALTH, &[], &[DEGRADED])?;
    heading(printer, "Finding the cause in the member's log");
    session.show(
        HEALTH,
        &["logs", &cluster.log(1).to_string_lossy()],
        &[DEGRADED],
    )?;

    printer
        .note("\nThe repair step needs root, to run each member in Docker on a node of its own.");
    if explore {
        heading(
            printer,
            "The cluster is still running. Try these commands in another terminal:",
        );
        let health = session.name_of(HEALTH);
        printer.data(&format!(
            "  {}\n  {health} --watch\n  {health} db {}",
            session.export_line(),
            base::shell::quote(&database.to_string_lossy())
        ));
        printer.note("Press Enter to remove the cluster.");
        let _ = std::io::stdin().read_line(&mut String::new());
    }
    Ok(())
}
