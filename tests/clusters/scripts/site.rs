// SPDX-License-Identifier: Apache-2.0
//! The real runner: etcdctl, etcd's tools and the plugins, on any [`Platform`].

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use incidents::Incident;
use incidents::ledger::{Ledger, PREFIX};
use incidents::pause::{Pause, Progress};
use incidents::script::{Cluster, Control, Node, Release};
use incidents::site::{Change, Keys, Link, Member, Output, Server, Site, Transaction};
use lab::setup::EtcdBinaries;
use lab::{Leash, Run, Running};
use serde_json::Value;
use tempfile::TempDir;

use super::platform::{Platform, programs_of, release_on};

const ALONE_URL: &str = "http://127.0.0.1:12379";
const WRITE_INTERVAL: Duration = Duration::from_millis(200);

pub struct Real<P> {
    paused: Option<Running>,
    alone: Option<Leash>,
    /// The writer's ledger, and the node that it tries next.
    writer: Option<(Ledger, Node)>,
    cluster: Cluster,
    binaries: Vec<EtcdBinaries>,
    scratch: TempDir,
    pub platform: P,
}

impl<P: Platform> Real<P> {
    pub fn incident(platform: P, cluster: Cluster) -> Incident<Self> {
        let binaries = |node| EtcdBinaries::of(&release_on(cluster, node)).unwrap();
        let site = Self {
            paused: None,
            alone: None,
            writer: None,
            cluster,
            binaries: cluster.nodes().map(binaries).collect(),
            scratch: tempfile::tempdir().unwrap(),
            platform,
        };
        let mut incident = Incident::new(site, cluster);
        incident.on_line = |line| println!("{line}");
        incident
    }

    fn write_in_background(&mut self) {
        let Some((ledger, mut node)) = self.writer.take() else {
            return;
        };
        let (key, value) = ledger.next_in_background();
        let etcdctl = self.etcdctl(Server::Service(node));
        match etcdctl.args(["put", &key, &value]).try_it() {
            true => ledger.acknowledge(key, value),
            false => node.0 = (node.0 + 1) % self.cluster.size,
        }
        self.writer = Some((ledger, node));
    }

    fn range(&self, server: Server, consistency: &str) -> Result<Keys, String> {
        let text = self
            .etcdctl(server)
            .args(["get", "--prefix", PREFIX, "-wjson", consistency])
            .attempt()?;
        let response: Value = text.parse().unwrap();
        let decode = |value: &Value| {
            String::from_utf8(STANDARD.decode(value.as_str().unwrap()).unwrap()).unwrap()
        };
        let values = lab::items_if_any(&response["kvs"]).map(|it| {
            (
                decode(&it["key"]),
                (decode(&it["value"]), it["mod_revision"].as_i64().unwrap()),
            )
        });
        Ok(Keys {
            revision: response["header"]["revision"].as_i64().unwrap(),
            values: values.collect(),
        })
    }

    fn etcdctl(&self, server: Server) -> Run {
        let etcdctl = match server {
            Server::Service(node) => self.platform.etcdctl(node),
            Server::Alone(node) => Run::new("nsenter")
                .arg(format!(
                    "--net=/proc/{}/ns/net",
                    self.alone.as_ref().unwrap().id()
                ))
                .arg(&self.binaries[node.0].etcdctl)
                .args(["--endpoints", ALONE_URL]),
        };
        etcdctl.args(["--dial-timeout=3s", "--command-timeout=3s"])
    }
}

fn merged(output: lab::Output) -> Output {
    Output {
        text: output.text(),
        code: output.code.unwrap_or(-1),
    }
}

/// The input of `etcdctl txn`.
fn transaction_text(transaction: &Transaction) -> String {
    let mut text = String::new();
    text.extend(
        transaction
            .condition
            .iter()
            .map(|(key, at)| format!("mod({key:?}) = \"{at}\"\n")),
    );
    text.push('\n');
    text.extend(
        transaction
            .puts
            .iter()
            .map(|(key, value)| format!("put {key} {value}\n")),
    );
    text.extend(
        transaction
            .deletions
            .iter()
            .map(|key| format!("del {key}\n")),
    );
    text + "\n\n"
}

impl<P: Platform> Site for Real<P> {
    fn data_dir(&self, node: Node) -> PathBuf {
        self.platform.data_dir(node)
    }

    fn copy_dir(&self, node: Node) -> PathBuf {
        self.scratch.path().join(node.to_string())
    }

    fn home(&self) -> PathBuf {
        self.platform.user().home.path().to_owned()
    }

    fn access(&self) -> String {
        self.platform.user().access.clone()
    }

    fn member_name(&self, node: Node) -> String {
        self.platform.member_name(node)
    }

    fn peer_url(&self, node: Node) -> String {
        self.platform.peer_url(node)
    }

    fn sleep(&mut self, time: Duration) {
        thread::sleep(time);
    }

    fn control(&mut self, node: Node, control: Control) {
        self.platform.control(node, control);
    }

    fn set_link(&mut self, node: Node, link: Link) {
        self.platform.set_link(node, link);
    }

    fn set(&mut self, node: Node, variable: &str, value: &str) {
        self.platform.set(node, variable, value);
    }

    fn install(&mut self, node: Node, release: Release) {
        self.binaries[node.0] = EtcdBinaries::of(&programs_of(release).unwrap()).unwrap();
        self.platform.install(node, &self.binaries[node.0]);
    }

    fn cut_power(&mut self, node: Node) {
        self.platform.cut_power(node);
    }

    fn inject(&mut self, node: Node, fault: &str) -> Result<(), String> {
        self.platform.inject(node, fault)
    }

    fn leftovers(&mut self, node: Node) -> Vec<String> {
        self.platform.leftovers(node)
    }

    fn is_running(&mut self, node: Node) -> bool {
        self.platform.is_running(node)
    }

    fn restore(&mut self, node: Node, nodes: &[Node], snapshot: &Path, directory: &str) {
        let peer = |it: &Node| format!("{}={}", self.member_name(*it), self.peer_url(*it));
        let peers = Vec::from_iter(nodes.iter().map(peer)).join(",");
        let binaries = &self.binaries[node.0];
        Run::new(binaries.etcdutl.as_ref().unwrap_or(&binaries.etcdctl))
            .args(["snapshot", "restore", "--name", &self.member_name(node)])
            .args(["--initial-cluster", &peers])
            .args(["--initial-advertise-peer-urls", &self.peer_url(node)])
            .arg("--data-dir")
            .call([&self.data_dir(node).join(directory), snapshot]);
    }

    fn start_alone(&mut self, node: Node) {
        let mut etcd = Command::new("unshare");
        etcd.args([
            "--net",
            "sh",
            "-c",
            r#"ip link set lo up && exec "$@""#,
            "sh",
        ])
        .arg(&self.binaries[node.0].etcd)
        .args(["--force-new-cluster", "--name", &self.member_name(node)])
        .args(["--listen-peer-urls", "http://127.0.0.1:12380"])
        .args(["--listen-client-urls", ALONE_URL])
        .args(["--advertise-client-urls", ALONE_URL, "--data-dir"])
        .arg(self.data_dir(node));
        let etcd = Leash::spawn(etcd.env("PATH", lab::search_path()).stderr(Stdio::null()));
        // Until then, the process may still have the network of the host.
        lab::eventually("the start of etcd", || {
            let name = fs::read_to_string(format!("/proc/{}/comm", etcd.id())).unwrap();
            lab::require(name != "unshare\n", name)
        });
        self.alone = Some(etcd);
    }

    fn stop_alone(&mut self, _: Node) {
        let mut etcd = self.alone.take().unwrap();
        Run::new("kill").call([etcd.id().to_string()]);
        etcd.wait().unwrap();
    }

    fn read(&mut self, server: Server) -> Result<Keys, String> {
        self.range(server, "--consistency=l")
    }

    fn read_own(&mut self, node: Node) -> Result<Keys, String> {
        self.range(Server::Service(node), "--consistency=s")
    }

    fn members(&mut self, node: Node) -> Result<Vec<Member>, String> {
        let text = self
            .etcdctl(Server::Service(node))
            .args(["member", "list", "-wjson"])
            .attempt()?;
        let response: Value = text.parse().unwrap();
        let member = |it: &Value| Member {
            id: it["ID"].as_u64().unwrap(),
            name: it["name"].as_str().unwrap_or_default().to_owned(),
            peer_url: it["peerURLs"][0].as_str().unwrap().to_owned(),
            is_learner: it["isLearner"] == true,
        };
        Ok(lab::items(&response["members"]).map(member).collect())
    }

    fn change(&mut self, server: Server, change: &Change) -> Result<(), String> {
        let etcdctl = self.etcdctl(server);
        let add = |node: &Node| {
            [
                "member".to_owned(),
                "add".to_owned(),
                self.member_name(*node),
                format!("--peer-urls={}", self.peer_url(*node)),
            ]
        };
        let command = match change {
            Change::Write(transaction) => etcdctl.arg("txn").input(transaction_text(transaction)),
            Change::Compact(revision) => {
                etcdctl.args(["compact", "--physical", &revision.to_string()])
            }
            Change::ListAlarms => etcdctl.args(["alarm", "list"]),
            Change::GrantAndRevokeLease => {
                let granted = etcdctl.args(["lease", "grant", "3600"]).attempt()?;
                self.etcdctl(server)
                    .args(["lease", "revoke", granted.split(' ').nth(1).unwrap()])
            }
            Change::AddVoter(node) => etcdctl.args(add(node)),
            Change::AddLearner(node) => etcdctl.args(add(node)).arg("--learner"),
            Change::Remove(id) => etcdctl.args(["member", "remove", &format!("{id:x}")]),
        };
        lab::require(
            !command.attempt()?.starts_with("FAILURE"),
            "the condition is false",
        )
    }

    fn save_snapshot(&mut self, node: Node, path: &Path) -> Result<(), String> {
        let save = self
            .etcdctl(Server::Service(node))
            .args(["snapshot", "save"]);
        save.arg(path).attempt().map(drop)
    }

    fn start_writer(&mut self, ledger: &Ledger) {
        self.writer = Some((ledger.clone(), Node(0)));
    }

    fn stop_writer(&mut self) {
        self.writer = None;
    }

    fn run(&mut self, command: &str, pause: &Pause) -> Progress {
        self.platform.before_command();
        let mut shell = self.platform.user().shell(&format!("exec {command} 2>&1"));
        let link = super::pause::arm(&mut shell, pause, self.scratch.path());
        let (mut running, began) = (Running::start(&mut shell), Instant::now());
        while running.child.try_wait().unwrap().is_none() {
            assert!(
                began.elapsed() < 5 * lab::PATIENCE,
                "{command} does not end"
            );
            if running.is_suspended() {
                self.paused = Some(running);
                return Progress::PausedAt(fs::read_link(link).unwrap().display().to_string());
            }
            self.write_in_background();
            thread::sleep(WRITE_INTERVAL);
        }
        Progress::Ended(merged(running.end()))
    }

    fn press_ctrl_c(&mut self) {
        self.paused.as_ref().unwrap().signal("INT");
    }

    fn drop_ssh(&mut self) {
        let parent = self.paused.as_ref().unwrap().child.id().to_string();
        Run::new("pkill").call(["-KILL", "--parent", &parent, "--exact", "ssh"]);
    }

    fn continue_paused(&mut self) -> Output {
        let running = self.paused.take().unwrap();
        running.signal("CONT");
        merged(running.end())
    }

    fn kill_paused(&mut self) {
        self.paused.take().unwrap().kill();
    }
}
