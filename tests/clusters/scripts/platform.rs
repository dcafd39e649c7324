// SPDX-License-Identifier: Apache-2.0
//! What differs between the real sites. A new platform implements only this.

use std::path::PathBuf;

use incidents::script::{Cluster, Control, Node, Release};
use incidents::site::Link;
use lab::setup::{EtcdBinaries, EtcdRelease};
use lab::{Run, User};

/// The methods are those of [`incidents::site::Site`].
pub trait Platform {
    /// The operator, whose access flags reach every node.
    fn user(&self) -> &User;
    fn etcdctl(&self, node: Node) -> Run;
    fn data_dir(&self, node: Node) -> PathBuf;
    fn member_name(&self, node: Node) -> String;
    fn peer_url(&self, node: Node) -> String;
    fn control(&mut self, node: Node, control: Control);
    fn is_running(&self, node: Node) -> bool;
    fn leftovers(&self, node: Node) -> Vec<String>;

    fn before_command(&mut self) {}

    fn set_link(&mut self, _: Node, _: Link) {
        panic!("this platform cannot disconnect a node");
    }

    fn set(&mut self, _: Node, variable: &str, _value: &str) {
        panic!("this platform cannot set {variable}");
    }

    fn install(&mut self, _: Node, _: &EtcdBinaries) {
        panic!("this platform cannot change the release");
    }

    fn cut_power(&mut self, _: Node) {
        panic!("this platform cannot cut the power");
    }

    fn inject(&mut self, _: Node, fault: &str) -> Result<(), String> {
        Err(format!("this platform lacks the fault {fault}"))
    }
}

/// The simulated release that stands for the programs in a directory.
pub fn simulated_as(given: &EtcdRelease) -> Release {
    let version = EtcdBinaries::of(given).unwrap().version;
    let is_same_minor = |it: &Release| version.starts_with(it.minor());
    Release::ALL
        .into_iter()
        .rfind(is_same_minor)
        .unwrap_or(Release::V3_7)
}

/// No package has 3.6 or 3.7, so the run must provide them.
pub fn programs_of(release: Release) -> Option<EtcdRelease> {
    let mut given = EtcdRelease::given().into_iter();
    given
        .find(|it| simulated_as(it) == release)
        .or(match release {
            Release::V3_4_23 => Some(EtcdRelease::Bookworm),
            Release::V3_5_16 => Some(EtcdRelease::Trixie),
            Release::V3_5_30 => Some(EtcdRelease::Sid),
            Release::V3_6 | Release::V3_7 => None,
        })
}

pub fn release_on(cluster: Cluster, node: Node) -> EtcdRelease {
    programs_of(cluster.release_on(node)).unwrap()
}

pub fn ssh_flags(cluster: Cluster) -> String {
    Vec::from_iter(cluster.nodes().map(|node| format!("--ssh {node}"))).join(" ")
}

pub fn set_link(machine: &lab::Node, link: Link) {
    let state = if link == Link::Up { "up" } else { "down" };
    Run::new("ip").call(["link", "set", &machine.cable, state]);
}

/// Our files among a machine's settings. A raised quota stays.
pub fn files_in_etc(machine: &lab::Node) -> Vec<String> {
    let find = Run::new("find").arg(machine.host_path("/etc/"));
    let found = find.call(["-name", "*kubectl-etcd-*", "!", "-name", "*quota*"]);
    found.lines().map(str::to_owned).collect()
}
