// SPDX-License-Identifier: Apache-2.0

//! The plugins with the real talosctl and real etcd, behind a stand-in for the Talos nodes.

mod apid;
mod calls;
mod checks;
mod node;
mod repairs;
mod site;
mod wire;

use incidents::Incident;
use incidents::script::Script;

use crate::scripts::site::Real;

fn incident(name: &str) -> Incident<Real<site::Talos>> {
    let mut cluster = "cluster 3".parse::<Script>().unwrap().cluster;
    crate::scripts::use_given_release(&mut cluster);
    Real::incident(site::Talos::start(name, cluster), cluster)
}

/// Keeps a cluster running for manual tests, until the file that it prints is deleted.
#[test]
#[ignore = "it is for people"]
fn sandbox() {
    let incident = incident("sandbox");
    let talos = &incident.site.platform;
    for role in ["os:reader", "os:operator"] {
        talos.config(lab::Holder::Client(role), ..3);
    }
    let mark = talos.hosts.directory().join("running");
    let path = talos
        .user
        .command("sh")
        .args(["-c", "echo $PATH"])
        .output()
        .unwrap()
        .stdout;
    std::fs::write(&mark, path).unwrap();
    println!("{}", mark.display());
    while mark.exists() {
        std::thread::sleep(std::time::Duration::from_secs(1));
    }
}
