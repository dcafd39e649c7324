// SPDX-License-Identifier: Apache-2.0
//! The real runner: systemd nodes with real etcd, reached over ssh.

use std::path::{Path, PathBuf};
use std::process;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use incidents::ledger::{Ledger, PREFIX};
use incidents::script::{Cluster, Control, Node, Origin, Release};
use incidents::site::{Change, DATA_DIR, Keys, Link, Member, Output, Server, Site, Transaction};
use lab::setup::{EtcdBinaries, EtcdRelease};
use lab::{Connection, Run, Running, ServiceLab, User};
use serde_json::Value;

/// A plain `systemctl stop` sends SIGTERM first, on which etcd commits its database.
const KILL: &str =
    "systemctl kill -s KILL etcd || true; systemctl stop etcd; systemctl reset-failed";
const ALONE_URL: &str = "http://127.0.0.1:12379";

pub struct Real {
    paused: Option<Running>,
    writer: Option<(Arc<AtomicBool>, JoinHandle<()>)>,
    release: EtcdRelease,
    pub lab: ServiceLab,
    pub user: User,
}

impl Real {
    pub fn start(name: &str, cluster: Cluster) -> Self {
        let release = EtcdRelease::given_or(match cluster.release {
            Release::V3_4_23 => EtcdRelease::Bookworm,
            Release::V3_5_16 => EtcdRelease::Trixie,
            Release::V3_5_30 => EtcdRelease::Sid,
        });
        let setting = |count| format!("echo ETCD_SNAPSHOT_COUNT={count} >>/etc/etcd/etcd.env; ");
        let script = cluster.snapshot_count.map(setting).unwrap_or_default();
        let start = match cluster.origin {
            Origin::Founded => ServiceLab::founded,
            Origin::Grown => ServiceLab::grown,
        };
        let lab = start(name, cluster.size, release.clone(), &script).unwrap();
        let access = Vec::from_iter(cluster.nodes().map(|node| format!("--ssh {node}")));
        let user = User::new(access.join(" "), &lab.directory().join("bin")).timeouts("2s", "3s");
        Self {
            paused: None,
            writer: None,
            release,
            lab,
            user,
        }
    }

    /// Runs a script in the node's data directory.
    pub fn shell(&self, node: Node, script: &str) -> String {
        self.lab
            .shell(node.0, &format!("cd {DATA_DIR}; {script}"))
            .unwrap()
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
            Server::Service(node) => self.lab.etcdctl(node.0),
            Server::Alone(node) => self
                .lab
                .node(node.0)
                .run(["etcdctl", "--endpoints", ALONE_URL])
                .unwrap(),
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

impl Site for Real {
    fn path(&self, node: Node, path: &str) -> PathBuf {
        match path.strip_prefix("/var/tmp") {
            // The host does not see a node's temporary files.
            Some(rest) => self.lab.directory().join(format!("{node}-tmp{rest}")),
            None => self.lab.node(node.0).host_path(path),
        }
    }

    fn home(&self) -> PathBuf {
        self.user.home.path().to_owned()
    }

    fn peer_url(&self, node: Node) -> String {
        self.lab.node(node.0).peer_url()
    }

    fn sleep(&mut self, time: Duration) {
        thread::sleep(time);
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

    fn set_link(&mut self, node: Node, link: Link) {
        let state = if link == Link::Up { "up" } else { "down" };
        self.lab
            .node(node.0)
            .in_network(["ip", "link", "set", "eth0", state])
            .succeed();
    }

    fn is_running(&mut self, node: Node) -> bool {
        self.shell(node, "systemctl show --value -p MainPID etcd")
            .trim()
            != "0"
    }

    fn restore(&mut self, node: Node, nodes: &[Node], snapshot: &Path, directory: &str) {
        let peers = Vec::from_iter(
            nodes
                .iter()
                .map(|it| format!("{it}={}", self.peer_url(*it))),
        );
        let binaries = EtcdBinaries::of(&self.release).unwrap();
        Run::new(binaries.etcdutl.unwrap_or(binaries.etcdctl))
            .args(["snapshot", "restore", "--name", &node.to_string()])
            .args(["--initial-cluster", &peers.join(",")])
            .args(["--initial-advertise-peer-urls", &self.peer_url(node)])
            .args([
                Path::new("--data-dir"),
                &self.path(node, directory),
                snapshot,
            ])
            .succeed();
    }

    fn start_alone(&mut self, node: Node) {
        self.shell(node, &format!(
            "systemd-run --collect --unit alone etcd --name {node} --data-dir $PWD --force-new-cluster \
             --listen-peer-urls http://127.0.0.1:12380 --listen-client-urls {ALONE_URL} --advertise-client-urls {ALONE_URL}"
        ));
    }

    fn stop_alone(&mut self, node: Node) {
        self.shell(node, "systemctl stop alone");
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
                node.to_string(),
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
        let connect = |node: &lab::Node| {
            Connection::new(&node.client_url(), &self.lab.client_files()).unwrap()
        };
        let mut clients = Vec::from_iter(self.lab.nodes().iter().map(connect));
        let (ledger, stop) = (ledger.clone(), Arc::new(AtomicBool::new(false)));
        let is_stopped = Arc::clone(&stop);
        let work = move || {
            while !is_stopped.load(Ordering::SeqCst) {
                let (key, value) = ledger.next_in_background();
                match clients[0].put(&key, &value) {
                    Ok(()) => ledger.acknowledge(key, value),
                    Err(_) => clients.rotate_left(1),
                }
                thread::sleep(Duration::from_millis(50));
            }
        };
        self.writer = Some((stop, thread::spawn(work)));
    }

    fn stop_writer(&mut self) {
        if let Some((stop, thread)) = self.writer.take() {
            stop.store(true, Ordering::SeqCst);
            thread.join().unwrap();
        }
    }

    fn run(&mut self, command: &str, pause_at: Option<&str>) -> Option<Output> {
        let mut shell: process::Command = self.user.shell(&format!("exec {command} 2>&1"));
        let Some(mark) = pause_at else {
            return Some(merged(lab::Output::of(&mut shell)));
        };
        let running = self.user.start_until(&mut shell, mark);
        running.signal("STOP");
        self.paused = Some(running);
        None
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
