// SPDX-License-Identifier: Apache-2.0

//! A cluster of systemd members that can be given several faults at once.

use lab::{Run, ServiceLab, Style, User, eventually};
use serde_json::Value;

use crate::data::{Data, QUOTA};

const KEYS: &str = "/acknowledged/";

/// In the order in which they are injected: the first two need a quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    NoSpace,
    NeverJoined,
    Stopped,
    Paused,
    Corrupt,
    Wiped,
    Restored,
    Forced,
    WrongOwner,
    Gone,
}

pub struct Site {
    pub lab: ServiceLab,
    pub user: User,
    keys: Vec<Value>,
}

impl Site {
    /// The first member stays healthy, and is the only one that the user names.
    pub fn new(name: &str, size: usize, faults: &[(usize, Fault)]) -> Self {
        let lab = ServiceLab::up(name, &vec![Style::Etcdadm; size]).unwrap();
        let data = Data(&|| lab.etcdctl(0));
        data.etcdctl(&["put", &format!("{KEYS}before"), "1"]);
        data.etcdctl(&[
            "snapshot",
            "save",
            lab.directory().join("backup.db").to_str().unwrap(),
        ]);
        data.etcdctl(&["put", &format!("{KEYS}after"), "2"]);
        let (keys, user) = (
            data.keys(KEYS),
            User::new("--ssh n1".to_owned(), &lab.directory().join("bin")),
        );
        let mut site = Self { lab, user, keys };
        if faults
            .iter()
            .any(|(_, it)| matches!(it, Fault::Paused | Fault::Gone))
        {
            site.user.timeouts = Some(["2s", "5s"]);
        }
        for (node, fault) in faults {
            site.inject(*node, *fault);
        }
        site
    }

    pub fn inject(&self, node: usize, fault: Fault) {
        let lab = &self.lab;
        let (data, directory) = (Data(&|| lab.etcdctl(0)), lab.style(node).data_dir());
        let shell = |script: &str| {
            drop(
                lab.shell(node, &format!("cd {directory}; {script}"))
                    .unwrap(),
            )
        };
        let stopped = |script: &str| {
            shell(&format!(
                "systemctl stop etcd; owner=$(stat -c %u .); {script}; chown -R $owner ."
            ))
        };
        let (name, url) = (&lab.node(node).name, lab.node(node).peer_url());
        match fault {
            Fault::NoSpace => {
                let script = format!(
                    "echo ETCD_QUOTA_BACKEND_BYTES={QUOTA} >>/etc/etcd/etcd.env; systemctl restart etcd"
                );
                for each in lab.nodes() {
                    lab.shell(each.index, &script).unwrap();
                }
                data.fill(1);
            }
            Fault::NeverJoined => {
                let members = lab.member_list(0).unwrap();
                stopped("rm -r member");
                let member = members
                    .iter()
                    .find(|it| it.peer_urls.contains(&url))
                    .unwrap();
                data.etcdctl(&["get", KEYS]);
                data.etcdctl(&["member", "remove", &member.hex()]);
                data.etcdctl(&["member", "add", name, "--peer-urls", &url]);
            }
            Fault::Stopped => stopped("true"),
            Fault::Paused => shell("systemctl kill --signal=STOP etcd"),
            Fault::Corrupt => lab.corrupt(node).unwrap(),
            Fault::Wiped => stopped("rm -r member"),
            Fault::Restored => {
                stopped("rm -r member");
                let peers = Vec::from_iter(
                    lab.nodes()
                        .iter()
                        .map(|it| format!("{}={}", it.name, it.peer_url())),
                )
                .join(",");
                let tools =
                    lab::setup::EtcdBinaries::of(&match lab::setup::EtcdRelease::default() {
                        given @ lab::setup::EtcdRelease::Directory(_) => given,
                        _ => lab::setup::EtcdRelease::Sid,
                    });
                Run::new(tools.unwrap().etcdutl.unwrap())
                    .args(["snapshot", "restore"])
                    .arg(lab.directory().join("backup.db"))
                    .args([
                        "--name",
                        name,
                        "--initial-cluster",
                        &peers,
                        "--initial-advertise-peer-urls",
                        &url,
                        "--data-dir",
                    ])
                    .arg(lab.node(node).host_path(directory).join("new"))
                    .succeed();
                stopped("mv new/member .; rmdir new");
            }
            // The peers cannot reach these addresses, so they keep running.
            Fault::Forced => stopped(
                "url=http://127.0.0.1:12379; etcd --data-dir . --force-new-cluster --listen-peer-urls http://127.0.0.1:12380 \
                 --listen-client-urls $url --advertise-client-urls $url >/dev/null 2>&1 & \
                 etcdctl --endpoints $url --command-timeout 120s get key; kill $!; wait",
            ),
            Fault::WrongOwner => shell(
                "systemctl stop etcd; mkdir -p /etc/systemd/system/etcd.service.d; \
                 printf '[Service]\\nUser=etcd\\n' >/etc/systemd/system/etcd.service.d/user.conf; systemctl daemon-reload; \
                 chown -R 0:0 .; chmod 700 .; ! systemctl start etcd",
            ),
            Fault::Gone => shell("systemctl stop etcd; iptables -I INPUT -j DROP"),
        }
    }

    /// Runs `repair --yes`, and returns its exit code and its report.
    pub fn repair(&self) -> (i32, Value) {
        let output = self
            .user
            .run(&self.user.replace("repair --yes -o json --wait 2m"));
        (output.code.unwrap(), output.json())
    }

    /// Checks with etcdctl that these members form the cluster, accept writes and have every acknowledged key.
    pub fn assert_whole(&self, nodes: &[usize]) {
        for &node in nodes {
            let data = Data(&|| self.lab.etcdctl(node));
            assert_eq!(data.keys(KEYS), self.keys, "the keys of node {node}");
            assert!(!data.has_alarm());
            data.etcdctl(&["put", "/written", "1"]);
        }
        let members = self.lab.member_list(0).unwrap();
        assert!(
            members.len() == nodes.len() && members.iter().all(|it| !it.is_learner),
            "{members:?}"
        );
    }

    pub fn process_ids(&self) -> Vec<String> {
        let nodes = self.lab.nodes().iter();
        nodes
            .map(|it| {
                self.lab
                    .shell(it.index, "systemctl show -p MainPID etcd")
                    .unwrap()
            })
            .collect()
    }

    /// Runs a command of the plugin, which is killed before it records that `step` is done.
    pub fn kill_after(&self, step: &str, arguments: &str) {
        let library = self.user.file("kill.so");
        let compile = Run::new("cc")
            .args(["-shared", "-fPIC", "-xc", "-", "-o"])
            .arg(&library);
        compile
            .input(include_str!("../etcd_recover/kill_after_step.c"))
            .succeed();
        // A pipe would stay open in the ssh processes that outlive the plugin.
        let line = format!(
            "env KILL_AFTER={step} LD_PRELOAD={} {} >log 2>&1",
            library.display(),
            self.user.replace(arguments)
        );
        assert_eq!(
            self.user.run(&line).code,
            None,
            "{:?}",
            std::fs::read_to_string(self.user.file("log"))
        );
    }

    /// Waits until the plan of the health report has these commands of the plugin, in this order.
    pub fn wait_for_plan(&self, verbs: &[&str]) {
        eventually("the plan", || {
            let report = self.user.run(&self.user.health("-o wide")).stdout;
            let commands = report.split("$ kubectl etcd-replace ").skip(1);
            let is_expected = commands
                .filter_map(|it| it.split(' ').next())
                .filter(|verb| *verb != "repair")
                .eq(verbs.iter().copied());
            is_expected.then_some(()).ok_or(report)
        });
    }
}
