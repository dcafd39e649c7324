// SPDX-License-Identifier: Apache-2.0
//! What differs between the real sites. A new platform implements only this.

use std::path::PathBuf;

use incidents::script::{Cluster, Control, Node, Release};
use incidents::site::Link;
use lab::setup::EtcdRelease;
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

    fn set_link(&mut self, _: Node, _: Link) {
        panic!("this platform cannot disconnect a node");
    }

    fn set(&mut self, _: Node, variable: &str, _value: &str) {
        panic!("this platform cannot set {variable}");
    }

    fn cut_power(&mut self, _: Node) {
        panic!("this platform cannot cut the power");
    }

    fn inject(&mut self, _: Node, fault: &str) -> Result<(), String> {
        Err(format!("this platform lacks the fault {fault}"))
    }
}

pub fn release_of(cluster: Cluster) -> EtcdRelease {
    EtcdRelease::given_or(match cluster.release {
        Release::V3_4_23 => EtcdRelease::Bookworm,
        Release::V3_5_16 => EtcdRelease::Trixie,
        Release::V3_5_30 => EtcdRelease::Sid,
    })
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
