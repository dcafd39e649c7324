// SPDX-License-Identifier: Apache-2.0
//! The simulated runner: what a script needs, done in the [`World`].

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use etcd_client::proto as pb;
use incidents::ledger::{Ledger, PREFIX};
use incidents::pause::{self, Pause};
use incidents::script::{Cluster, Control, Disk, Node, Origin, Release};
use incidents::site::{Change, Keys, Link, Member, Output, Server, Site, Transaction, set_in_file};
use prost::Message;

use crate::simulation::clock;
use crate::simulation::etcd::{Call, Progress, restore_snapshot};
use crate::simulation::node::{DATA_DIR, SETTINGS_FILE, initial_cluster, peer_url};
use crate::simulation::workstation::{self, Running};
use crate::simulation::world::{TICK, World, Writer, world};

const CLIENT_TIMEOUT: Duration = Duration::from_secs(3);
/// Longer than an election, and than etcd waits before it allows a change of the members.
const START_TIME: Duration = Duration::from_secs(7);

#[derive(Default)]
pub struct Simulated {
    paused: Option<Running>,
}

impl Simulated {
    /// `seed` decides the elections.
    pub fn start(directory: &Path, cluster: Cluster, seed: u64) -> Self {
        World::create(directory, cluster, seed);
        let mut site = Self::default();
        for node in cluster.nodes() {
            match cluster.origin {
                Origin::Founded => site.control(node, Control::Start),
                Origin::Grown => site.grow(node),
            }
        }
        site.sleep(START_TIME);
        // Unrelated keys give the database more than one page, as in the lab.
        let puts = (0..12).map(|it| {
            (
                format!("/registry/lab/widgets/widget-{it:02}"),
                "x".repeat(800),
            )
        });
        let seed = Transaction {
            puts: puts.collect(),
            ..Transaction::default()
        };
        site.change(Server::Service(Node(0)), &Change::Write(seed))
            .unwrap();
        site.sync_files();
        site
    }

    fn grow(&mut self, node: Node) {
        let (first, path) = (Node(0), world().machine(node).path(SETTINGS_FILE));
        let mut settings = fs::read_to_string(&path).unwrap();
        let all = initial_cluster((0..world().machines.len()).map(Node));
        settings = settings.replace(&all, &initial_cluster((0..=node.0).map(Node)));
        if node != first {
            settings = settings.replace("STATE=new", "STATE=existing");
            self.change(Server::Service(first), &Change::AddLearner(node))
                .unwrap();
        }
        fs::write(path, settings).unwrap();
        self.control(node, Control::Start);
        self.sleep(START_TIME);
        for learner in self
            .members(first)
            .unwrap()
            .iter()
            .filter(|it| it.is_learner)
        {
            self.call::<()>(Server::Service(first), "MemberPromote", &learner.id)
                .unwrap();
        }
    }

    fn range(&mut self, server: Server, serializable: bool) -> Result<Keys, String> {
        let end = format!("{}0", PREFIX.trim_end_matches('/'));
        let request = pb::PbRangeRequest {
            key: PREFIX.into(),
            range_end: end.into(),
            serializable,
            ..Default::default()
        };
        let response: pb::PbRangeResponse = self.call(server, "Range", &request)?;
        let text = |bytes| String::from_utf8(bytes).unwrap();
        let values = response
            .kvs
            .into_iter()
            .map(|it| (text(it.key), (text(it.value), it.mod_revision)));
        Ok(Keys {
            revision: response.header.unwrap().revision,
            values: values.collect(),
        })
    }

    fn call<T: Message + Default>(
        &mut self,
        server: Server,
        method: &str,
        request: &impl Message,
    ) -> Result<T, String> {
        let pid = match server {
            Server::Service(node) if world().network.disconnected.contains(&node) => None,
            Server::Service(node) => world().service_pid(node),
            Server::Alone(node) => world().lone_servers.get(&node).copied(),
        };
        let mut call = Call::new(
            pid.ok_or("connection refused")?,
            method,
            request.encode_to_vec(),
        );
        let deadline = clock::now() + CLIENT_TIMEOUT;
        while clock::now() < deadline {
            let progress = world().network.poll(&mut call);
            match progress {
                Progress::Answered(answer) => return Ok(T::decode(&answer?[..]).unwrap()),
                Progress::Waiting => self.sleep(TICK),
                Progress::Closed => break,
            }
        }
        Err("no answer".to_owned())
    }
}

fn to_request(transaction: &Transaction) -> pb::PbTxnRequest {
    let mut request = pb::PbTxnRequest::default();
    request.compare.extend(
        transaction
            .condition
            .clone()
            .map(|(key, revision)| pb::PbCompare {
                target: pb::PbCompareTarget::Mod.into(),
                key: key.into(),
                target_union: Some(pb::PbTargetUnion::ModRevision(revision)),
                ..Default::default()
            }),
    );
    let mut push = |operation| {
        request.success.push(pb::PbTxnRequestOp {
            request: Some(operation),
        })
    };
    for (key, value) in transaction.puts.clone() {
        let put = pb::PbPutRequest {
            key: key.into(),
            value: value.into(),
            ..Default::default()
        };
        push(pb::PbTxnOpRequest::RequestPut(put));
    }
    for key in transaction.deletions.clone() {
        let deletion = pb::PbDeleteRequest {
            key: key.into(),
            ..Default::default()
        };
        push(pb::PbTxnOpRequest::RequestDeleteRange(deletion));
    }
    request
}

impl Site for Simulated {
    fn data_dir(&self, node: Node) -> PathBuf {
        world().machine(node).path(DATA_DIR)
    }

    fn copy_dir(&self, node: Node) -> PathBuf {
        world().machine(node).path("/var/tmp/old")
    }

    fn access(&self) -> String {
        let nodes = (0..world().machines.len()).map(Node);
        Vec::from_iter(nodes.map(|node| format!("--ssh {node}"))).join(" ")
    }

    fn member_name(&self, node: Node) -> String {
        node.to_string()
    }

    fn home(&self) -> PathBuf {
        workstation::home()
    }

    fn peer_url(&self, node: Node) -> String {
        peer_url(node)
    }

    fn sleep(&mut self, time: Duration) {
        for _ in 0..time.as_millis().div_ceil(TICK.as_millis()) {
            clock::advance(TICK);
            world().tick();
        }
    }

    fn control(&mut self, node: Node, control: Control) {
        world().control(node, control);
    }

    fn set_link(&mut self, node: Node, link: Link) {
        match link {
            Link::Up => world().network.disconnected.remove(&node),
            Link::Down => world().network.disconnected.insert(node),
        };
    }

    fn set(&mut self, node: Node, variable: &str, value: &str) {
        set_in_file(&world().machine(node).path(SETTINGS_FILE), variable, value);
        self.sync_files();
    }

    fn install(&mut self, node: Node, release: Release) {
        world().machine(node).release = release;
    }

    fn cut_power(&mut self, node: Node) {
        world().cut_power(node);
    }

    fn set_disk(&mut self, node: Node, disk: Disk) -> Result<(), String> {
        world().machine(node).disk = disk;
        Ok(())
    }

    fn leftovers(&mut self, node: Node) -> Vec<String> {
        let mut world = world();
        let machine = world.machine(node);
        let mut left = Vec::from_iter(machine.drop_ins_on_disk().into_keys());
        left.retain(|it| !it.contains("quota"));
        if machine.is_database_locked() {
            left.push("the lock on the database".to_owned());
        }
        left
    }

    fn is_running(&mut self, node: Node) -> bool {
        world().service_pid(node).is_some()
    }

    fn sync_files(&mut self) {
        let mut world = world();
        world.commit_databases();
        for machine in &mut world.machines {
            machine.note_changes();
        }
    }

    fn restore(&mut self, node: Node, nodes: &[Node], snapshot: &Path, directory: &str) {
        let flags = [
            ("name", node.to_string()),
            ("initial-cluster", initial_cluster(nodes.iter().copied())),
            ("data-dir", format!("{DATA_DIR}/{directory}")),
        ];
        let flags = BTreeMap::from(flags.map(|(flag, value)| (flag.to_owned(), value)));
        restore_snapshot(snapshot, &world().machine(node).settings_with(flags)).unwrap();
    }

    fn start_alone(&mut self, node: Node) {
        let (name, mut world) = (node.to_string(), world());
        let flags = [
            ("name", name.as_str()),
            ("data-dir", DATA_DIR),
            ("force-new-cluster", "true"),
            ("advertise-client-urls", "http://127.0.0.1:12379"),
        ];
        let flags = BTreeMap::from(flags.map(|(flag, value)| (flag.to_owned(), value.to_owned())));
        let settings = world.machine(node).settings_with(flags);
        if let Ok(pid) = world.spawn(settings, &mut Vec::new()) {
            world.lone_servers.insert(node, pid);
        }
    }

    fn stop_alone(&mut self, node: Node) {
        let mut world = world();
        let pid = world.lone_servers[&node];
        world.network.shut_down(pid);
        world.kill(pid);
    }

    fn read(&mut self, server: Server) -> Result<Keys, String> {
        self.range(server, /* serializable */ false)
    }

    fn read_own(&mut self, node: Node) -> Result<Keys, String> {
        self.range(Server::Service(node), /* serializable */ true)
    }

    fn members(&mut self, node: Node) -> Result<Vec<Member>, String> {
        let response: pb::PbMemberListResponse =
            self.call(Server::Service(node), "MemberList", &true)?;
        let member = |it: pb::PbMember| Member {
            id: it.id,
            name: it.name,
            peer_url: it.peer_ur_ls[0].clone(),
            is_learner: it.is_learner,
        };
        Ok(response.members.into_iter().map(member).collect())
    }

    fn change(&mut self, server: Server, change: &Change) -> Result<(), String> {
        match change {
            Change::Write(transaction) => {
                let response: pb::PbTxnResponse =
                    self.call(server, "Txn", &to_request(transaction))?;
                response
                    .succeeded
                    .then_some(())
                    .ok_or("the condition is false".to_owned())
            }
            Change::Compact(revision) => self.call(server, "Compact", revision),
            Change::ListAlarms => self.call(server, "Alarm", &()),
            Change::GrantAndRevokeLease => {
                let lease: pb::PbLeaseGrantResponse = self.call(server, "LeaseGrant", &3600_i64)?;
                self.call(server, "LeaseRevoke", &lease.id)
            }
            Change::AddVoter(node) | Change::AddLearner(node) => {
                let is_learner = matches!(change, Change::AddLearner(_));
                self.call(
                    server,
                    "MemberAdd",
                    &pb::PbMemberAddRequest {
                        peer_ur_ls: vec![peer_url(*node)],
                        is_learner,
                    },
                )
            }
            Change::Remove(id) => self.call(server, "MemberRemove", id),
        }
    }

    fn save_snapshot(&mut self, node: Node, path: &Path) -> Result<(), String> {
        let response: pb::PbSnapshotResponse = self.call(Server::Service(node), "Snapshot", &())?;
        fs::write(path, response.blob).unwrap();
        crate::simulation::node::use_simulated_times(path);
        Ok(())
    }

    fn start_writer(&mut self, ledger: &Ledger) {
        world().writer = Some(Writer {
            ledger: ledger.clone(),
            node: 0,
            next_at: clock::now(),
        });
    }

    fn stop_writer(&mut self) {
        world().writer = None;
    }

    fn run(&mut self, command: &str, pause: &Pause) -> pause::Progress {
        // The operator needs a moment to type, and a run is named after its second.
        self.sleep(Duration::from_secs(2));
        let words = shlex::split(&command.replace('~', self.home().to_str().unwrap())).unwrap();
        if let ["ssh", destination, rest @ ..] =
            &Vec::from_iter(words.iter().map(String::as_str))[..]
        {
            let mut nodes = (0..world().machines.len()).map(Node);
            let node = nodes
                .find(|it| destination.ends_with(&it.to_string()))
                .unwrap();
            let output = world().run(node, rest.trim_prefix(&["sudo"]));
            let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            return pause::Progress::Ended(Output {
                text,
                code: output.code as i32,
            });
        }
        assert_eq!(
            words[0], "kubectl",
            "the simulated workstation cannot run {command}"
        );
        // Only ssh is simulated, so any other access would reach the real network.
        let is_direct = |it: &String| {
            ["--endpoints", "--docker-", "--via"]
                .iter()
                .any(|flag| it.starts_with(flag))
        };
        assert!(
            !words.iter().any(is_direct),
            "the simulation has no route for {command}"
        );
        let running = Running::start(&words[1..], pause);
        let progress = running.wait();
        self.paused = matches!(progress, pause::Progress::PausedAt(_)).then_some(running);
        progress
    }

    fn press_ctrl_c(&mut self) {
        let process = rustix::process::getpid();
        rustix::process::kill_process(process, rustix::process::Signal::INT).unwrap();
    }

    fn drop_ssh(&mut self) {
        for machine in &mut world().machines {
            machine.dropped_logins += 1;
        }
    }

    fn continue_paused(&mut self) -> Output {
        self.paused.take().unwrap().resume()
    }

    fn kill_paused(&mut self) {
        self.paused.take().unwrap().kill();
    }
}
