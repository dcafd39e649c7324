// SPDX-License-Identifier: Apache-2.0

//! Docker containers.

use lab::LabSpec;

use crate::start::row::{ROW, Row};
use crate::start::run::run;
use crate::start::site::{Cluster, Site};

const ROWS: &[Row] = &[Row {
    name: "runtime-down",
    finding: "runtime-down",
    inject: "systemctl stop docker",
    names: &["docker"],
    ..ROW
}];

/// A reboot undoes the mount.
pub const INSTALL_SYSTEMCTL: &str =
    "install -Dt /etc/lab/sbin /etc/lab/systemctl; mount --bind /etc/lab/sbin /usr/local/sbin";

pub fn site(name: &str) -> Site {
    let spec = LabSpec::named(name).without_api().with_short_elections();
    let site = Site::new(Cluster::containers(spec), "");
    let path = site.faulty().host_path("/etc/lab/systemctl");
    std::fs::write(path, include_str!("../../lab/src/kubeadm/systemctl.sh")).unwrap();
    site.shell(INSTALL_SYSTEMCTL);
    site
}

#[test]
fn three_members() {
    run("start-d3", ROWS, site);
}
