// SPDX-License-Identifier: Apache-2.0

//! Three nodes on which systemd or Docker runs etcd as an unprivileged user.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use lab::setup::{EtcdBinaries, EtcdRelease};
use lab::{Lab, LabSpec, Member, Node, Result, Run, ServiceLab, SharedLab, Style, eventually};

pub const NODES: [usize; 3] = [0, 1, 2];
pub const VOLUME: &str = "/var/lib/etcd";
pub const DATA: &str = "/var/lib/etcd/default";
/// The ids of the user `etcd` in the systemd lab.
pub const OWNER: &str = "2379:2379";

type Settings = BTreeMap<String, String>;

#[derive(Clone, Copy)]
pub enum Platform {
    Systemd,
    Docker,
}

enum Nodes {
    Systemd(Box<ServiceLab>),
    Docker(Box<SharedLab>),
}

pub struct Site {
    lab: Nodes,
    etcdutl: PathBuf,
    settings: RefCell<[Settings; 3]>,
    /// Whether new containers look like those of `docker run --detach`, not of a plain `docker create`.
    pub is_detached: Cell<bool>,
}

impl Site {
    /// Debian's unit stays down after an error, whereas Docker restarts etcd. The Docker nodes also
    /// run a release in which replacements add no learner.
    pub fn up(platform: Platform) -> Self {
        let (lab, release) = match platform {
            Platform::Systemd => {
                let lab = ServiceLab::up("manual-units", &[Style::Debian; 3]).unwrap();
                (Nodes::Systemd(Box::new(lab)), EtcdRelease::Sid)
            }
            Platform::Docker => {
                let mut spec = LabSpec::named("manual").without_api();
                spec.etcd.release = EtcdRelease::Trixie;
                (
                    Nodes::Docker(Box::new(Lab::shared(spec).unwrap())),
                    EtcdRelease::Trixie,
                )
            }
        };
        Self {
            lab,
            etcdutl: EtcdBinaries::of(&release).unwrap().etcdutl.unwrap(),
            settings: RefCell::default(),
            is_detached: Cell::new(true),
        }
    }

    /// Creates a new cluster on the first `members` nodes. On the others, etcd is only installed.
    pub fn reset(&self, members: usize, has_small_disk: bool) {
        for node in NODES {
            self.clear(node).unwrap();
            if has_small_disk {
                self.shell(
                    node,
                    &format!("mount -t tmpfs -o size=200m,mode=755 small {VOLUME}"),
                )
                .unwrap();
            }
            self.shell(node, &format!("chown {OWNER} {VOLUME}"))
                .unwrap();
            self.configure(node, |settings| {
                *settings = self.first_settings(node, members)
            })
            .unwrap();
        }
        (0..members).try_for_each(|node| self.start(node)).unwrap();
        for node in 0..members {
            eventually("the new cluster", || {
                self.etcdctl(node).args(["get", "/"]).attempt()
            });
        }
    }

    /// A failed repair can leave a helper process that holds a lock.
    pub fn end_leftovers(&self) {
        if let Nodes::Systemd(lab) = &self.lab {
            NODES
                .into_iter()
                .try_for_each(|node| lab.power_cycle(node))
                .unwrap();
        }
    }

    fn clear(&self, node: usize) -> Result<()> {
        match &self.lab {
            Nodes::Systemd(_) => self.shell(
                node,
                "systemctl stop --no-block etcd; systemctl kill -s KILL etcd || true; systemctl stop etcd; \
                 rm -rf /etc/systemd/system/etcd.service.d; systemctl daemon-reload; systemctl reset-failed; \
                 journalctl --rotate; rm -f /run/log/journal/*/*@*",
            )?,
            Nodes::Docker(_) => {
                let all = self.node(node).docker(["ps", "--all", "--quiet"]).ok()?;
                self.node(node)
                    .docker(["rm", "--force"])
                    .args(all.lines())
                    .try_it();
                self.shell(node, "chmod -R a+rX /etc/kubernetes")?;
            }
        }
        self.shell(node, &format!("if findmnt -t tmpfs {VOLUME}; then umount -l {VOLUME}; fi; find {VOLUME} -mindepth 1 -delete"))
    }

    fn first_settings(&self, index: usize, members: usize) -> Settings {
        let node = self.node(index);
        let (data, files) = match self.lab {
            Nodes::Systemd(_) => (
                DATA,
                ["ca", "member", "member-key"].map(|name| format!("/etc/etcd/pki/{name}.pem")),
            ),
            Nodes::Docker(_) => (
                "/var/lib/rancher/etcd/default",
                [
                    "/etc/kubernetes/ssl/kube-ca.pem".to_owned(),
                    node.certificate(""),
                    node.certificate("-key"),
                ],
            ),
        };
        let mut settings = Settings::new();
        let mut set = |flag: &str, value: &str| settings.insert(flag.to_owned(), value.to_owned());
        set("name", &node.name);
        set("data-dir", data);
        set("listen-client-urls", "https://0.0.0.0:2379");
        set("advertise-client-urls", &node.client_url());
        set("listen-peer-urls", &node.peer_url());
        set("initial-advertise-peer-urls", &node.peer_url());
        set("heartbeat-interval", "250");
        set("election-timeout", "1500");
        if index < members {
            set("initial-cluster", &self.initial_cluster(members));
            set("initial-cluster-state", "new");
        }
        for (flag, path) in ["trusted-ca-file", "cert-file", "key-file"]
            .iter()
            .zip(files)
        {
            set(flag, &path);
            set(&format!("peer-{flag}"), &path);
        }
        settings
    }

    /// Changes the settings of the next start. A container must be re-created for that.
    pub fn configure(&self, index: usize, change: impl FnOnce(&mut Settings)) -> Result<()> {
        let (node, settings) = (self.node(index), &mut self.settings.borrow_mut()[index]);
        change(settings);
        let Nodes::Docker(lab) = &self.lab else {
            let lines = settings.iter().map(|(flag, value)| {
                format!("ETCD_{}={value}\n", flag.to_uppercase().replace('-', "_"))
            });
            fs::write(
                node.host_path("/etc/default/etcd"),
                lines.collect::<String>(),
            )
            .unwrap();
            return Ok(());
        };
        node.docker(["rm", "--force", "etcd"]).try_it();
        node.docker([
            "create",
            "--name=etcd",
            "--network=host",
            "--restart=always",
            "--user",
            OWNER,
        ])
        .args(self.is_detached.get().then_some("--attach=stdin"))
        .arg(format!("--volume={VOLUME}:/var/lib/rancher/etcd"))
        .args([
            "--volume=/etc/kubernetes:/etc/kubernetes",
            lab.image(),
            "/usr/local/bin/etcd",
        ])
        .args(
            settings
                .iter()
                .map(|(flag, value)| format!("--{flag}={value}")),
        )
        .ok()
        .map(drop)
    }

    pub fn start(&self, node: usize) -> Result<()> {
        match self.lab {
            Nodes::Systemd(_) => self.shell(node, "systemctl start --no-block etcd"),
            Nodes::Docker(_) => self.node(node).start_etcd(),
        }
    }

    pub fn stop(&self, node: usize) -> Result<()> {
        match self.lab {
            Nodes::Systemd(_) => self.shell(node, "systemctl stop etcd"),
            Nodes::Docker(_) => self.node(node).docker(["stop", "etcd"]).ok().map(drop),
        }
    }

    pub fn shell(&self, node: usize, script: &str) -> Result<()> {
        self.node(node).run(["sh", "-ec", script])?.ok().map(drop)
    }

    pub fn node(&self, index: usize) -> &Node {
        match &self.lab {
            Nodes::Systemd(lab) => lab.node(index),
            Nodes::Docker(lab) => lab.node(index),
        }
    }

    pub fn etcdctl(&self, node: usize) -> Run {
        match &self.lab {
            Nodes::Systemd(lab) => lab.etcdctl(node),
            Nodes::Docker(lab) => lab.etcdctl_at(node),
        }
    }

    pub fn etcdutl(&self) -> Run {
        Run::new(&self.etcdutl)
    }

    pub fn members(&self) -> Vec<Member> {
        match &self.lab {
            Nodes::Systemd(lab) => lab.member_list(0).unwrap(),
            Nodes::Docker(lab) => lab.member_list(0).unwrap(),
        }
    }

    /// Empty if the node is not listed.
    pub fn member_id(&self, node: usize) -> String {
        let (members, url) = (self.members(), self.node(node).peer_url());
        let member = members
            .iter()
            .find(|member| member.peer_urls.contains(&url));
        member.map(Member::hex).unwrap_or_default()
    }

    pub fn initial_cluster(&self, members: usize) -> String {
        let nodes = (0..members).map(|index| self.node(index));
        let pairs: Vec<_> = nodes
            .map(|node| format!("{}={}", node.name, node.peer_url()))
            .collect();
        pairs.join(",")
    }

    pub fn snapshot(&self) -> PathBuf {
        self.node(0).lab.join("snapshot.db")
    }
}
