// SPDX-License-Identifier: Apache-2.0
//! Members that are systemd services, reached over ssh.

use std::path::PathBuf;

use incidents::script::{Cluster, Control, Node, Origin};
use incidents::site::{Link, set_in_file};
use lab::setup::EtcdBinaries;
use lab::{Run, ServiceLab, User};

use super::platform::{self, Platform};

const SETTINGS_FILE: &str = "/etc/etcd/etcd.env";
/// A plain `systemctl stop` sends SIGTERM first, on which etcd commits its database.
const KILL: &str =
    "systemctl kill -s KILL etcd || true; systemctl stop etcd; systemctl reset-failed";

pub struct Systemd {
    pub lab: ServiceLab,
    pub user: User,
}

impl Systemd {
    pub fn start(name: &str, cluster: Cluster) -> Self {
        let setting = |count| format!("echo ETCD_SNAPSHOT_COUNT={count} >>{SETTINGS_FILE}; ");
        let script = cluster.snapshot_count.map(setting).unwrap_or_default();
        let start = match cluster.origin {
            Origin::Founded => ServiceLab::founded,
            Origin::Grown => ServiceLab::grown,
        };
        let releases = Vec::from_iter(cluster.nodes().map(|it| platform::release_on(cluster, it)));
        let lab = start(name, &releases, &script).unwrap();
        let user = User::new(platform::ssh_flags(cluster), &lab.directory().join("bin"));
        let user = user.timeouts("2s", "3s");
        Self { lab, user }
    }

    /// Runs a script in the node's data directory.
    pub fn shell(&self, node: Node, script: &str) -> String {
        let script = format!("cd /var/lib/etcd; {script}");
        self.lab.shell(node.0, &script).unwrap()
    }
}

impl Platform for Systemd {
    fn user(&self) -> &User {
        &self.user
    }

    fn etcdctl(&self, node: Node) -> Run {
        self.lab.etcdctl(node.0)
    }

    fn data_dir(&self, node: Node) -> PathBuf {
        self.lab.node(node.0).data_dir()
    }

    fn member_name(&self, node: Node) -> String {
        node.to_string()
    }

    fn peer_url(&self, node: Node) -> String {
        self.lab.node(node.0).peer_url()
    }

    fn control(&mut self, node: Node, control: Control) {
        let script = match control {
            Control::Start => "systemctl start --no-block etcd || true",
            Control::Stop => "systemctl stop etcd",
            Control::Kill => KILL,
            Control::Freeze => "systemctl kill -s STOP etcd || true",
        };
        self.shell(node, script);
    }

    fn is_running(&self, node: Node) -> bool {
        let id = self.shell(node, "systemctl show --value -p MainPID etcd");
        id.trim() != "0"
    }

    fn leftovers(&self, node: Node) -> Vec<String> {
        platform::files_in_etc(self.lab.node(node.0))
    }

    fn set_link(&mut self, node: Node, link: Link) {
        platform::set_link(self.lab.node(node.0), link);
    }

    fn set(&mut self, node: Node, variable: &str, value: &str) {
        let path = self.lab.node(node.0).host_path(SETTINGS_FILE);
        set_in_file(&path, variable, value);
    }

    fn install(&mut self, node: Node, binaries: &EtcdBinaries) {
        let (style, machine) = (self.lab.style(node.0), self.lab.node(node.0));
        style.install_programs(machine, binaries).unwrap();
        // `/usr` is an overlay, which shows changed files only after the next boot.
        let etcd = self.lab.install(node.0, &binaries.etcd).unwrap();
        self.shell(node, &format!("mount --bind {etcd} /usr/bin/etcd"));
    }

    fn cut_power(&mut self, node: Node) {
        self.lab.power_cycle(node.0).unwrap();
    }
}
