// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use super::{Style, machine};
use crate::error::{LabError, Result};
use crate::etcd::{CertificateFor, EtcdCtl, Member, Pki, seed};
use crate::hosts::Hosts;
use crate::node::{Node, SshKeys, prepare};
use crate::run::{Run, search_path};
use crate::setup::{EtcdBinaries, EtcdRelease};
use crate::spec::LabSpec;
use crate::wait::{self, PATIENCE, at_once};

const SHORT_ELECTIONS: &str = "sed -i -e /HEARTBEAT/d -e /ELECTION/d /etc/etcd/etcd.env; ";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Founded,
    Grown,
    Adapted(Sandboxes),
}

/// What systemd does with settings such as `ProtectSystem=`, which need a mount namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sandboxes {
    /// It ignores them, and does not start a unit with `DynamicUser=`.
    Ignored,
    /// It applies them, for which it keeps `CAP_SYS_ADMIN`.
    Applied,
}

/// An etcd cluster whose members are systemd services. Dropping it takes it down.
///
/// Nodes are addressed by index, and an index without a node panics.
#[derive(Debug)]
pub struct ServiceLab {
    spec: LabSpec,
    nodes: Vec<Node>,
    styles: Vec<Style>,
    ctl: EtcdCtl,
    _hosts: Hosts,
}

#[expect(
    clippy::missing_errors_doc,
    reason = "each method fails if a command on the node fails"
)]
impl ServiceLab {
    /// Starts a healthy cluster with data, with one node for each style.
    pub fn up(name: &str, styles: &[Style]) -> Result<Self> {
        Self::after(name, styles, "")
    }

    /// Like [`Self::up`], but each node first runs `script`, which ends with a semicolon.
    pub fn after(name: &str, styles: &[Style], script: &str) -> Result<Self> {
        let release = EtcdRelease::given_or(EtcdRelease::Sid);
        Self::start(name, styles, &[release], script, Origin::Founded)
    }

    /// Like [`Self::up`], with etcd's default timeouts on the nodes of [`Style::Etcdadm`].
    pub fn with_short_elections(name: &str, styles: &[Style]) -> Result<Self> {
        Self::on_release(name, styles, EtcdRelease::Sid)
    }

    /// Like [`Self::with_short_elections`], with this release of etcd.
    pub fn on_release(name: &str, styles: &[Style], release: EtcdRelease) -> Result<Self> {
        let release = EtcdRelease::given_or(release);
        Self::start(name, styles, &[release], SHORT_ELECTIONS, Origin::Founded)
    }

    /// Like [`Self::with_short_elections`], but all except the first member join as learners, as under kubeadm.
    /// There is a node for each release, which first runs `script`. That ends with a semicolon.
    pub fn grown(name: &str, releases: &[EtcdRelease], script: &str) -> Result<Self> {
        let styles = vec![Style::Etcdadm; releases.len()];
        let script = format!("{SHORT_ELECTIONS}{script}");
        Self::start(name, &styles, releases, &script, Origin::Grown)
    }

    /// Like [`Self::grown`], but all members start together.
    pub fn founded(name: &str, releases: &[EtcdRelease], script: &str) -> Result<Self> {
        let styles = vec![Style::Etcdadm; releases.len()];
        let script = format!("{SHORT_ELECTIONS}{script}");
        Self::start(name, &styles, releases, &script, Origin::Founded)
    }

    /// Like [`Self::with_short_elections`], with three members of etcd 3.5.16. Before the first start, `script`
    /// changes the installation of [`Style::Etcdadm`] on each node.
    pub fn adapted(name: &str, script: &str, sandboxes: Sandboxes) -> Result<Self> {
        let script = format!("{SHORT_ELECTIONS}{script}\nsystemctl daemon-reload; ");
        Self::start(
            name,
            &[Style::Etcdadm; 3],
            &[EtcdRelease::given_or(EtcdRelease::Trixie)],
            &script,
            Origin::Adapted(sandboxes),
        )
    }

    fn join(&self, index: usize, start: &str) -> Result<()> {
        let node = self.node(index);
        let change = |words: &[&str]| {
            wait::until("a change of the members", PATIENCE, || {
                self.etcdctl(0).arg("member").args(words).attempt()
            })
        };
        let peers = Vec::from_iter(
            self.nodes[..=index]
                .iter()
                .map(|it| format!("{}={}", it.name, it.peer_url())),
        );
        let mut edit = format!("s|INITIAL_CLUSTER=.*|INITIAL_CLUSTER={}|", peers.join(","));
        if index > 0 {
            change(&[
                "add",
                &node.name,
                "--learner",
                "--peer-urls",
                &node.peer_url(),
            ])?;
            edit += "; s/STATE=new/STATE=existing/";
        }
        self.shell(
            index,
            &format!("sed -i '{edit}' /etc/etcd/etcd.env; {start}"),
        )?;
        for learner in self.member_list(0)?.iter().filter(|it| it.is_learner) {
            change(&["promote", &learner.hex()])?;
        }
        Ok(())
    }

    /// The nodes take turns with the releases.
    fn start(
        name: &str,
        styles: &[Style],
        releases: &[EtcdRelease],
        before_start: &str,
        origin: Origin,
    ) -> Result<Self> {
        crate::setup::ensure_tools()?;
        let binaries: Vec<_> = releases
            .iter()
            .map(EtcdBinaries::of)
            .collect::<Result<_>>()?;
        let hosts = Hosts::up(name, styles.len())?;
        let directory = hosts.directory();
        let lab = Self {
            spec: hosts.spec.clone(),
            nodes: hosts.nodes.clone(),
            styles: styles.to_vec(),
            ctl: EtcdCtl {
                program: binaries[0].etcdctl.clone(),
                pki: Pki::make(&directory.join("pki"), "etcd-ca")?,
            },
            _hosts: hosts,
        };
        let pki = &lab.ctl.pki;
        pki.issue("client", &CertificateFor::client("client", None))?;
        let peer_pki = Pki::make(&directory.join("peer-pki"), "etcd-peer-ca")?;
        let keys = SshKeys::make(&directory)?;
        keys.write_client_files(&directory, &lab.nodes)?;
        at_once(&lab.nodes, |node| {
            let names = vec![node.name.clone(), "localhost".to_owned()];
            let addresses = vec![node.address, Ipv4Addr::LOCALHOST];
            let certificate = CertificateFor::server("etcd", names, addresses);
            pki.issue(&node.name, &certificate)?;
            peer_pki.issue(&node.name, &certificate)?;
            prepare(node, &lab.nodes, &lab.spec.engine, "vfs", &keys)?;
            machine::install(node)?;
            if origin == Origin::Adapted(Sandboxes::Applied) {
                machine::allow_sandboxes(node)?;
            }
            let binaries = &binaries[node.index % binaries.len()];
            lab.style(node.index)
                .install(node, &lab.nodes, pki, binaries)?;

            machine::power_on(node, &lab.spec.name)
        })?;
        for (index, style) in styles.iter().enumerate() {
            let enable = format!("systemctl enable --now {}", style.unit());
            if style.joins_itself() {
                // Servers join one at a time.
                lab.shell(index, &format!("{before_start}{enable}"))?;
            } else if origin == Origin::Grown {
                lab.join(index, &format!("{before_start}{enable}"))?;
            } else {
                let events = if *style == Style::Kubespray {
                    "etcd-events"
                } else {
                    ""
                };
                lab.shell(
                    index,
                    &format!(
                        "chown -R etcd: /var/lib/etcd /etc/etcd/pki; {before_start}{enable} {events} --no-block"
                    ),
                )?;
            }
        }
        lab.wait_healthy()?;
        seed(&lab.ctl, lab.node(0), 128)?;
        Ok(lab)
    }

    /// All nodes.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// One node.
    pub fn node(&self, index: usize) -> &Node {
        &self.nodes[index]
    }

    /// How etcd is installed on a node.
    pub fn style(&self, index: usize) -> Style {
        self.styles[index]
    }

    /// The lab's directory on the host.
    pub fn directory(&self) -> PathBuf {
        self.spec.folder()
    }

    /// A `PATH` whose `ssh` logs in to the nodes.
    pub fn search_path(&self) -> String {
        format!(
            "{}:{}",
            self.directory().join("bin").display(),
            search_path()
        )
    }

    /// The CA certificate, a client certificate and its key.
    pub fn client_files(&self) -> [PathBuf; 3] {
        let pki = &self.ctl.pki;
        [
            pki.certificate("ca"),
            pki.certificate("client"),
            pki.key("client"),
        ]
    }

    /// Runs a shell script on a node and returns its output.
    pub fn shell(&self, index: usize, script: &str) -> Result<String> {
        self.node(index).run(["sh", "-ec", script])?.ok()
    }

    /// Makes a binary of the host available on a node and returns its path there.
    pub fn install(&self, index: usize, binary: &Path) -> Result<String> {
        let path = format!(
            "/var/lib/lab/{}",
            binary.file_name().unwrap_or_default().display()
        );
        machine::link(binary, &self.node(index).host_path(&path))?;
        Ok(path)
    }

    /// Mounts an empty disk at `/mnt` until the node's next boot.
    pub fn mount_disk(&self, index: usize) -> Result<()> {
        let image = self.node(index).folder().join("disk.img");
        Run::new("mkfs.ext4")
            .arg("-q")
            .arg(&image)
            .arg("512M")
            .ok()?;
        let device = Run::new("losetup")
            .args(["--find", "--show"])
            .arg(&image)
            .ok()?;
        let number = Run::new("stat")
            .args(["--printf=0x%t 0x%T", device.trim()])
            .ok()?;
        self.shell(
            index,
            &format!("mknod /dev/spare b {number}; mkdir /mnt; mount /dev/spare /mnt"),
        )
        .map(drop)
    }

    /// An etcdctl command for one member.
    pub fn etcdctl(&self, index: usize) -> Run {
        self.ctl.on([self.node(index)])
    }

    /// Writes ConfigMap keys of 20 kB in one namespace, which gzip reduces to a fifth.
    pub fn fill(&self, megabytes: std::ops::Range<u64>) -> Result<()> {
        for megabyte in megabytes {
            let mut random = fastrand::Rng::with_seed(megabyte);
            let puts = (0..50).map(|key| {
                let text = String::from_iter((0..5000).map(|_| random.alphanumeric()));
                format!(
                    "put /registry/configmaps/filler/item-{megabyte}x{key} {}\n",
                    text.repeat(4)
                )
            });
            self.etcdctl(0)
                .arg("txn")
                .input(format!("\n{}\n\n", String::from_iter(puts)))
                .ok()?;
        }
        Ok(())
    }

    /// The member list that a node reports.
    pub fn member_list(&self, index: usize) -> Result<Vec<Member>> {
        self.ctl.members(self.node(index))
    }

    /// Waits until every member serves linearizable reads.
    pub fn wait_healthy(&self) -> Result<()> {
        self.ctl.wait_healthy(&self.nodes, PATIENCE)
    }

    /// Gives a node another address, which the lab then uses.
    pub fn change_address(&mut self, index: usize) -> Result<()> {
        self.nodes[index] = self.nodes[index].change_address()?;
        Ok(())
    }

    /// Kills every process of a node at once and boots it again. Unlike in a real power cut,
    /// writes that were not synced survive.
    pub fn power_cycle(&self, index: usize) -> Result<()> {
        machine::power_off(self.node(index));
        machine::power_on(self.node(index), &self.spec.name)
    }

    /// Destroys both meta pages of a member's database, and waits until its service has failed.
    pub fn corrupt(&self, index: usize) -> Result<()> {
        let (node, style) = (self.node(index), self.style(index));
        // A leader that stops in an orderly way hands over, which saves an election.
        self.shell(index, &format!("systemctl stop {}", style.unit()))?;
        machine::power_off(node);
        let path = node.host_path(style.data_dir()).join("member/snap/db");
        fs::OpenOptions::new()
            .write(true)
            .open(&path)
            .and_then(|file| file.write_all_at(&[0xff; 8192], 0))
            .map_err(LabError::file("write", &path))?;
        machine::power_on(node, &self.spec.name)?;
        let script = format!("systemctl show -p Result {} | grep exit-code", style.unit());
        wait::until("the failure of the service", PATIENCE, || {
            self.shell(index, &script)
                .map(drop)
                .map_err(|error| error.to_string())
        })
    }
}
