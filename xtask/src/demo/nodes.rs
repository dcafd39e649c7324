// SPDX-License-Identifier: Apache-2.0

//! The whole demo, on three lab nodes with a Docker engine each.

use base::error::ShownError;
use lab::fault::Fault;
use lab::setup::{self, EtcdRelease};
use lab::{Lab, LabSpec};

use super::command::Demo;
use super::session::{DEGRADED, HEALTH, REPLACE, Session, heading};

/// Starts the nodes. Unless they are to be explored, they end with this process, also after Ctrl-C.
pub fn start(demo: &Demo, release: &EtcdRelease) -> lab::Result<Lab> {
    setup::check_privileges()?;
    let mut spec = LabSpec::named(&demo.name);
    spec.etcd.release = release.clone();
    // An API server is useful for exploring, but takes time to download and start.
    spec.api = demo.explore;
    spec.is_single_use = !demo.explore;
    // These are etcd's defaults. With RKE's values, each election takes five times as long.
    let timing = [("heartbeat-interval", "100"), ("election-timeout", "1000")];
    spec.etcd
        .flags
        .extend(timing.map(|(flag, value)| (flag.to_owned(), value.to_owned())));
    if demo.explore {
        Lab::down_by_name(&spec.root, &spec.name)?;
        Lab::up(spec)
    } else {
        Lab::temporary(spec)
    }
}

pub fn run(lab: Lab, session: &mut Session, explore: bool) -> Result<(), ShownError> {
    let printer = session.printer;
    session.path.push(lab.ssh().wrapper_folder);
    if lab.spec().api {
        session.set("KUBECONFIG", lab.kubeconfig().display());
    }
    let destination = format!("ubuntu@{}", lab.node(0).address);
    let access = ["--ssh", &destination];

    heading(printer, "Corrupting the database of member etcd-n2");
    lab.break_(Fault::named("multiref")?, 1)?;

    heading(printer, "Diagnosing the cluster");
    session.show(HEALTH, &access, &[DEGRADED])?;
    if explore {
        let (access, name) = (base::shell::join(access), &lab.spec().name);
        heading(printer, "The cluster is still running. Try these commands:");
        printer.data(&format!(
            "  {}\n  kubectl etcd-health {access} --watch\n  \
             kubectl etcd-health explain db-multiref\n  \
             kubectl etcd-replace plan etcd-n2 {access}\n  \
             kubectl etcd-replace repair {access}\n  \
             cargo xtask lab break --name {name}     # list the other faults\n  \
             cargo xtask lab down --name {name}      # remove the cluster",
            session.export_line()
        ));
        return Ok(());
    }

    heading(printer, "Running the plan");
    session.show(REPLACE, &["repair", "--yes", "--ssh", &destination], &[0])?;

    heading(printer, "Checking the cluster again");
    // Exit code 3 is a warning, for example about this machine's slow disk.
    session.show(HEALTH, &access, &[0, 3])?;

    heading(printer, "Removing the cluster");
    lab.down()?;
    printer.note(
        "To try the commands yourself on the broken cluster, run:\n  cargo xtask demo --explore",
    );
    Ok(())
}
