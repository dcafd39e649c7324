// SPDX-License-Identifier: Apache-2.0

//! Stand-ins for Talos nodes, with the real talosctl and real etcd.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use incidents::script::{Cluster, Control, Node};
use incidents::site::Link;
use lab::setup::EtcdBinaries;
use lab::{Holder, Hosts, Run, User};
use tokio::sync::{mpsc, oneshot};

use super::node::{DATA, Machine, Request};
use crate::scripts::platform::{self, Platform};

pub struct Talos {
    pub machines: Vec<Arc<Machine>>,
    pub user: User,
    _power: Vec<oneshot::Sender<()>>,
    pub hosts: Hosts,
}

impl Talos {
    /// The last machine is a worker.
    pub fn start(name: &str, cluster: Cluster) -> Self {
        let hosts = Hosts::up(name, cluster.size + 1).unwrap();
        let binaries = EtcdBinaries::of(&platform::release_on(cluster, Node(0))).unwrap();
        let (mut machines, mut power) = (Vec::new(), Vec::new());
        let [kubernetes_ca, ..] = hosts
            .certificate("kubernetes", Holder::Client("admin"))
            .unwrap();
        for host in &hosts.nodes {
            let (requests, received) = mpsc::unbounded_channel();
            let machine = Arc::new(Machine {
                host: host.clone(),
                binaries: binaries.clone(),
                state: Default::default(),
                runtime: Default::default(),
                cluster: Default::default(),
                requests,
            });
            for directory in [
                DATA,
                "/switches",
                "/system/secrets/etcd",
                "/system/secrets/kubernetes/kube-apiserver",
                "/proc/sys/kernel/random",
            ] {
                fs::create_dir_all(machine.path(directory)).unwrap();
            }
            machine.set("worker", host.index == cluster.size);
            if let Some(count) = cluster.snapshot_count {
                fs::write(
                    machine.path("/switches/--snapshot-count"),
                    count.to_string(),
                )
                .unwrap();
            }
            let [ca, cert, key] = hosts.certificate("etcd", Holder::Node(host)).unwrap();
            let [_, admin, admin_key] = hosts.certificate("etcd", Holder::Client("admin")).unwrap();
            let names = [
                "etcd/ca.crt",
                "etcd/server.crt",
                "etcd/server.key",
                "etcd/admin.crt",
                "etcd/admin.key",
                "kubernetes/kube-apiserver/ca.crt",
            ];
            for (from, name) in [&ca, &cert, &key, &admin, &admin_key, &kubernetes_ca]
                .into_iter()
                .zip(names)
            {
                fs::copy(from, machine.path("/system/secrets").join(name)).unwrap();
            }
            let certificate = hosts.certificate("talos", Holder::Node(host)).unwrap();
            machines.push(machine.clone());
            power.push((machine, received, certificate));
        }
        for machine in &machines {
            assert!(
                machine
                    .cluster
                    .set(machines.iter().map(Arc::downgrade).collect())
                    .is_ok()
            );
        }
        let power = power
            .into_iter()
            .map(|(machine, received, certificate)| machine.power_on(received, certificate));
        let user = User::new(
            String::new(),
            lab::setup::talosctl().unwrap().parent().unwrap(),
        );
        let mut talos = Self {
            _power: power.collect(),
            user: user
                .timeouts("2s", "5s")
                .path_first(binaries.etcd.parent().unwrap()),
            machines,
            hosts,
        };
        talos.user.access = talos.config(Holder::Client("os:admin"), ..cluster.size);
        talos.machines[0].request(Request::Bootstrap { recovers: false });
        lab::eventually("the start of the cluster", || {
            let list = talos.etcdctl(Node(0)).args(["member", "list"]).attempt()?;
            lab::require(list.matches(":2379, false").count() == cluster.size, list)
        });
        talos
    }

    /// Writes a talosconfig with these machines as endpoints and no nodes. Returns the flag that names it.
    pub fn config(
        &self,
        holder: Holder<'_>,
        endpoints: impl std::slice::SliceIndex<[lab::Node], Output = [lab::Node]>,
    ) -> String {
        let files = self.hosts.certificate("talos", holder).unwrap();
        let [ca, crt, key] = files
            .clone()
            .map(|it| BASE64_STANDARD.encode(fs::read(it).unwrap()));
        let endpoints = Vec::from_iter(self.hosts.nodes[endpoints].iter().map(|it| it.address));
        let context = serde_json::json!({"endpoints": endpoints, "ca": ca, "crt": crt, "key": key});
        let name = files[1]
            .file_stem()
            .unwrap()
            .to_str()
            .unwrap()
            .replace(':', "-");
        let path = self
            .hosts
            .directory()
            .join(format!("{name}-{}.yaml", endpoints.len()));
        fs::write(
            &path,
            format!("context: lab\ncontexts:\n  lab: {context}\n"),
        )
        .unwrap();
        format!("--talosconfig {}", path.display())
    }

    /// Applies the recommended firewall, which opens etcd's ports only to the control plane.
    pub fn close_ports(&self) {
        for host in &self.hosts.nodes {
            let [a, b, c, _] = host.address.octets();
            let rule =
                format!("iptables -A INPUT -p tcp -s {a}.{b}.{c}.1 --dport 2379:2383 -j DROP");
            host.in_network(rule.split(' ')).succeed();
        }
    }
}

impl Platform for Talos {
    fn user(&self) -> &User {
        &self.user
    }

    fn etcdctl(&self, node: Node) -> Run {
        let machine = &self.machines[node.0];
        let file = |flag, name| {
            format!(
                "--{flag}={}",
                machine.path("/system/secrets/etcd").join(name).display()
            )
        };
        let etcdctl = machine
            .host
            .in_network([&machine.binaries.etcdctl])
            .without_env("ETCDCTL_");
        etcdctl
            .args([
                file("cacert", "ca.crt"),
                file("cert", "admin.crt"),
                file("key", "admin.key"),
            ])
            .args(["--endpoints", &machine.host.client_url()])
    }

    fn data_dir(&self, node: Node) -> PathBuf {
        self.machines[node.0].path(DATA)
    }

    fn member_name(&self, node: Node) -> String {
        node.to_string()
    }

    fn peer_url(&self, node: Node) -> String {
        self.hosts.nodes[node.0].peer_url()
    }

    /// Talos cannot stop etcd. A script's member is held only while the script damages it, and then rebooted.
    fn control(&mut self, node: Node, control: Control) {
        let machine = &self.machines[node.0];
        let signal = match control {
            Control::Start if machine.has("hold") => {
                machine.set("hold", false);
                return machine.request(Request::Reboot { wipes: false });
            }
            Control::Start => return,
            Control::Stop => "-TERM",
            Control::Kill => "-KILL",
            Control::Freeze => "-STOP",
        };
        machine.set("hold", control != Control::Freeze);
        if let Some((id, ..)) = machine.process() {
            Run::new("kill").args([signal, &id.to_string()]).try_it();
        }
        while control != Control::Freeze && machine.process().is_some() {
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn before_command(&mut self) {
        let held = Vec::from_iter(
            self.machines
                .iter()
                .filter(|it| it.has("hold") && it.is_connected())
                .map(|it| Node(it.host.index)),
        );
        for node in &held {
            self.control(*node, Control::Start);
        }
        std::thread::sleep(Duration::from_secs(if held.is_empty() { 0 } else { 8 }));
    }

    fn is_running(&self, node: Node) -> bool {
        self.machines[node.0].process().is_some()
    }

    fn leftovers(&self, node: Node) -> Vec<String> {
        let (machine, copies) = (
            &self.machines[node.0],
            self.user.file(".cache/kubectl-etcd/talos"),
        );
        let reads = machine.state.lock().unwrap().reads.clone();
        assert!(
            !reads
                .iter()
                .any(|it| it.ends_with("ca.key") || it.ends_with("secrets/etcd"))
        );
        assert!(
            !machine.has("partition") || !machine.has("var-erased"),
            "the wrong volume was reset"
        );
        let copies = fs::read_dir(copies).into_iter().flatten().flatten();
        copies.map(|it| it.path().display().to_string()).collect()
    }

    fn set_link(&mut self, node: Node, link: Link) {
        platform::set_link(&self.hosts.nodes[node.0], link);
    }

    fn set(&mut self, node: Node, variable: &str, value: &str) {
        let flag = variable
            .replace("ETCD_", "--")
            .to_lowercase()
            .replace('_', "-");
        let path = self.machines[node.0].path("/switches").join(flag);
        let _ = if value.is_empty() {
            fs::remove_file(path)
        } else {
            fs::write(path, value)
        };
    }

    fn inject(&mut self, node: Node, switch: &str) -> Result<(), String> {
        self.machines[node.0].set(switch.trim_start_matches('-'), !switch.starts_with('-'));
        Ok(())
    }
}
