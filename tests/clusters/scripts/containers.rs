// SPDX-License-Identifier: Apache-2.0
//! Members in containers: those of RKE, reached through each Docker engine's socket, and the static pods of kubeadm,
//! reached over ssh.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use incidents::script::{Cluster, Control, Node, Origin};
use incidents::site::Link;
use lab::fault::Fault;
use lab::{Kind, Lab, LabSpec, Run, SharedLab, User};

use super::platform::{self, Platform};

pub struct Containers {
    pub lab: SharedLab,
    user: User,
    /// The flags that the script has set.
    flags: BTreeMap<Node, BTreeMap<String, String>>,
    /// The members whose next start has other flags.
    changed: BTreeSet<Node>,
}

impl Containers {
    pub fn docker(cluster: Cluster) -> Self {
        // Each kind of cluster has a pool of its own.
        let name = cluster
            .to_string()
            .replace(|it: char| !it.is_ascii_digit(), "");
        let spec = LabSpec::named(format!("scripts{name}")).without_api();
        let mut spec = spec.with_short_elections().members(cluster.size);
        (spec.nodes, spec.etcd.release) = (cluster.size, platform::release_on(cluster, Node(0)));
        if let Some(count) = cluster.snapshot_count {
            let flag = ("snapshot-count".to_owned(), count.to_string());
            spec.etcd.flags.push(flag);
        }
        assert_eq!(cluster.origin, Origin::Founded);
        let lab = Lab::one_of(spec, 3).unwrap();
        Self::new(lab.docker_flags().join(" "), lab)
    }

    pub fn kubeadm(cluster: Cluster) -> Self {
        let expected = format!("cluster 3 etcd={}", cluster.release.version());
        assert_eq!(cluster.to_string(), expected);
        let lab = Lab::shared(LabSpec::kubeadm("kubeadm")).unwrap();
        let site = Self::new(platform::ssh_flags(cluster), lab);
        fs::copy(site.lab.kubeconfig(), site.user.file("kubeconfig")).unwrap();
        site
    }

    fn new(access: String, lab: SharedLab) -> Self {
        Self {
            user: User::new(access, &lab.ssh().wrapper_folder).timeouts("4s", "8s"),
            lab,
            flags: BTreeMap::new(),
            changed: BTreeSet::new(),
        }
    }

    /// The path of an engine's socket, and where it is while the node is disconnected.
    fn sockets(machine: &lab::Node) -> [PathBuf; 2] {
        let socket = machine.docker_socket();
        [socket.clone(), socket.with_extension("away")]
    }
}

impl Drop for Containers {
    fn drop(&mut self) {
        for [socket, away] in self.lab.nodes().iter().map(Self::sockets) {
            let _ = fs::rename(away, socket);
        }
    }
}

impl Platform for Containers {
    fn user(&self) -> &User {
        &self.user
    }

    fn etcdctl(&self, node: Node) -> Run {
        self.lab.etcdctl_at(node.0)
    }

    fn data_dir(&self, node: Node) -> PathBuf {
        self.lab.node(node.0).data_dir()
    }

    fn member_name(&self, node: Node) -> String {
        self.lab.node(node.0).member_name()
    }

    fn peer_url(&self, node: Node) -> String {
        self.lab.node(node.0).peer_url()
    }

    fn control(&mut self, node: Node, control: Control) {
        let machine = self.lab.node(node.0);
        match (control, machine.kind) {
            (Control::Start, _) if self.changed.remove(&node) => {
                let flags = self.flags[&node].iter();
                let flags = Vec::from_iter(flags.map(|(flag, value)| (&**flag, &**value)));
                self.lab.run_etcd_with(node.0, &flags).unwrap();
            }
            (Control::Start, _) => machine.start_etcd().unwrap(),
            // A member that does not run cannot be frozen.
            (Control::Freeze, _) => drop(machine.pause_etcd()),
            (Control::Stop, Kind::Rke1) => drop(machine.docker(["stop", "etcd"]).succeed()),
            (Control::Kill, Kind::Rke1) => {
                machine.docker(["kill", "etcd"]).try_it();
                machine.stop_etcd().unwrap();
            }
            (Control::Stop | Control::Kill, Kind::Kubeadm) => machine.stop_etcd().unwrap(),
        }
    }

    fn is_running(&self, node: Node) -> bool {
        let state = self.lab.container_state(node.0);
        state.is_ok_and(|it| matches!(&*it.status, "running" | "paused"))
    }

    fn leftovers(&self, node: Node) -> Vec<String> {
        let machine = self.lab.node(node.0);
        if machine.kind == Kind::Kubeadm {
            return platform::files_in_etc(machine);
        }
        let ids = machine.docker(["ps", "--all", "--quiet"]).succeed();
        let format = "--format={{.Name}} {{.HostConfig.RestartPolicy.Name}}";
        let containers = machine.docker(["inspect", format]).call(ids.lines());
        let is_expected = |it: &&str| {
            *it == "/etcd always" || it.starts_with("/etcd-before-") && it.ends_with(" no")
        };
        let others = containers.lines().filter(|it| !is_expected(it));
        others.map(str::to_owned).collect()
    }

    fn set_link(&mut self, node: Node, link: Link) {
        let machine = self.lab.node(node.0);
        platform::set_link(machine, link);
        let [socket, away] = Self::sockets(machine);
        match (machine.kind, link) {
            (Kind::Rke1, Link::Up) => fs::rename(away, socket).unwrap(),
            (Kind::Rke1, Link::Down) => fs::rename(socket, away).unwrap(),
            (Kind::Kubeadm, _) => {}
        }
    }

    fn set(&mut self, node: Node, variable: &str, value: &str) {
        let flag = variable
            .trim_prefix("ETCD_")
            .to_lowercase()
            .replace('_', "-");
        let flags = self.flags.entry(node).or_default();
        flags.insert(flag, value.to_owned());
        flags.retain(|_, value| !value.is_empty());
        self.changed.insert(node);
    }

    fn cut_power(&mut self, node: Node) {
        self.lab.power_cycle(node.0).unwrap();
    }

    fn inject(&mut self, node: Node, fault: &str) -> Result<(), String> {
        Ok(self.lab.break_(Fault::named(fault)?, node.0)?)
    }
}
