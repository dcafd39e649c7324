// SPDX-License-Identifier: Apache-2.0
//! All nodes and their processes. They act only when somebody looks, and then catch up with the clock.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use etcd_client::proto as pb;
use incidents::ledger::Ledger;
use incidents::script::{Cluster, Control, Node};
use prost::Message as _;

use crate::simulation::clock;
use crate::simulation::etcd::{Call, Exit, Network, Pid, Progress, Settings};
use crate::simulation::node::{DATA_DIR, Machine, UnitState, use_simulated_times};

pub const TICK: Duration = Duration::from_millis(250);
const RESTART_DELAY: Duration = Duration::from_secs(5);
const WRITE_INTERVAL: Duration = Duration::from_secs(1);
/// Above the kernel's limit, so that no script can mistake a real process for one of these.
const FIRST_PID: u32 = 5_000_000;

static WORLD: OnceLock<Mutex<World>> = OnceLock::new();

pub fn world() -> MutexGuard<'static, World> {
    WORLD.get().unwrap().lock().unwrap()
}

pub struct Writer {
    pub ledger: Ledger,
    pub node: usize,
    pub next_at: Duration,
}

pub struct World {
    pub machines: Vec<Machine>,
    pub network: Network,
    pub writer: Option<Writer>,
    /// The processes that no unit runs, by node.
    pub lone_servers: BTreeMap<Node, Pid>,
    next_pid: u32,
}

impl World {
    pub fn create(directory: &Path, cluster: Cluster, seed: u64) {
        let install =
            |node: Node| Machine::install(node, cluster, directory.join(node.to_string()));
        let world = Self {
            machines: cluster.nodes().map(install).collect(),
            network: Network {
                servers: BTreeMap::new(),
                disconnected: BTreeSet::new(),
                random: fastrand::Rng::with_seed(seed),
            },
            writer: None,
            lone_servers: BTreeMap::new(),
            next_pid: FIRST_PID,
        };
        assert!(WORLD.set(Mutex::new(world)).is_ok());
    }

    pub fn machine(&mut self, node: Node) -> &mut Machine {
        &mut self.machines[node.0]
    }

    pub fn service_pid(&self, node: Node) -> Option<Pid> {
        match self.machines[node.0].state {
            UnitState::Running(pid) => Some(pid),
            UnitState::Inactive | UnitState::Restarting(_) => None,
        }
    }

    pub fn is_ready(&self, node: Node) -> bool {
        self.service_pid(node)
            .is_some_and(|pid| self.network.servers[&pid].is_ready)
    }

    /// Must be called once in each [`TICK`].
    pub fn tick(&mut self) {
        for node in (0..self.machines.len()).map(Node) {
            if matches!(self.machine(node).state, UnitState::Restarting(at) if at <= clock::now()) {
                self.machine(node).restarts += 1;
                self.start_unit(node);
            }
        }
        self.network.tick();
        self.write_in_background();
        for node in (0..self.machines.len()).map(Node) {
            if let Some(pid) = self.service_pid(node) {
                let server = self.network.servers.get_mut(&pid).unwrap();
                self.machines[node.0].log(server.log.drain(..));
                if let Some(exit) = server.exit.take() {
                    self.end_unit(node, exit);
                }
            }
        }
    }

    fn write_in_background(&mut self) {
        let Some(mut writer) = self.writer.take_if(|it| it.next_at <= clock::now()) else {
            return;
        };
        let (node, mut is_written) = (Node(writer.node % self.machines.len()), false);
        if let Some(pid) = self
            .service_pid(node)
            .filter(|_| !self.network.disconnected.contains(&node))
        {
            let (key, value) = writer.ledger.next_in_background();
            let put = pb::PbPutRequest {
                key: key.clone().into(),
                value: value.clone().into(),
                ..Default::default()
            };
            let progress = self
                .network
                .poll(&mut Call::new(pid, "Put", put.encode_to_vec()));
            is_written = matches!(progress, Progress::Answered(Ok(_)));
            if is_written {
                writer.ledger.acknowledge(key, value);
            }
        }
        writer.node += usize::from(!is_written);
        writer.next_at = clock::now() + WRITE_INTERVAL;
        self.writer = Some(writer);
    }

    /// Must precede every read of a node's files.
    pub fn commit_databases(&mut self) {
        for server in self.network.servers.values_mut() {
            server.commit_database();
        }
    }

    pub fn spawn(&mut self, settings: Settings, log: &mut Vec<String>) -> Result<Pid, Exit> {
        self.machine(settings.node).results.note_change();
        let server = self.network.start(settings, log)?;
        self.next_pid += 1;
        self.network.servers.insert(Pid(self.next_pid), server);
        Ok(Pid(self.next_pid))
    }

    /// A real process would also lose the last 100 ms of its database.
    pub fn kill(&mut self, pid: Pid) {
        if let Some(mut server) = self.network.servers.remove(&pid) {
            server.commit_database();
            let machine = self.machine(server.settings.node);
            if machine.state == UnitState::Running(pid) {
                machine.log(server.log);
                fs::remove_dir_all(machine.path(&format!("/proc/{}", pid.0))).unwrap();
            }
        }
        self.lone_servers.retain(|_, it| *it != pid);
    }

    /// Returns whether systemd has tried to start it.
    fn start_unit(&mut self, node: Node) -> bool {
        let machine = self.machine(node);
        if !machine.assertions_hold() {
            machine.state = UnitState::Inactive;
            return false;
        }
        // etcd would wait for the lock, so the start is only put off.
        if machine.is_database_locked() {
            machine.state = UnitState::Restarting(clock::now() + TICK);
            return true;
        }
        (machine.started_at, machine.exited) = (Some(clock::now()), None);
        let (settings, mut log) = (
            machine.settings(),
            vec!["Starting etcd.service...".to_owned()],
        );
        let result = self.spawn(settings.clone(), &mut log);
        self.machine(node).log(log);
        match result {
            Ok(pid) => {
                self.machine(node).state = UnitState::Running(pid);
                self.machine(node).add_process(pid, &settings);
            }
            Err(exit) => self.end_unit(node, exit),
        }
        use_simulated_times(&self.machine(node).path(DATA_DIR).join("member"));
        true
    }

    fn end_unit(&mut self, node: Node, Exit { status, lines }: Exit) {
        if let Some(pid) = self.service_pid(node) {
            self.kill(pid);
        }
        let machine = self.machine(node);
        machine.log(lines);
        machine.exited = Some((clock::now(), status));
        let (state, line) = match status {
            0 => (UnitState::Inactive, "Deactivated successfully.".to_owned()),
            _ => (
                UnitState::Restarting(clock::now() + RESTART_DELAY),
                format!("Main process exited, code=exited, status={status}/FAILURE"),
            ),
        };
        machine.state = state;
        machine.log([format!("etcd.service: {line}")]);
    }

    /// Returns whether the unit allows it.
    pub fn control(&mut self, node: Node, control: Control) -> bool {
        match (control, self.service_pid(node)) {
            (Control::Start, None) => {
                self.machine(node).restarts = 0;
                return self.start_unit(node);
            }
            (Control::Start, Some(_)) | (Control::Freeze, None) => {}
            (Control::Freeze, Some(pid)) => self.set_frozen(pid, true),
            (Control::Stop, Some(pid)) => {
                self.network.shut_down(pid);
                self.end_unit(
                    node,
                    Exit {
                        status: 0,
                        lines: Vec::new(),
                    },
                );
            }
            (Control::Kill, Some(pid)) => {
                self.kill(pid);
                let machine = self.machine(node);
                (machine.state, machine.exited) = (UnitState::Inactive, Some((clock::now(), 0)));
                machine.log([
                    "etcd.service: Main process exited, code=killed, status=9/KILL".to_owned(),
                ]);
            }
            (Control::Stop | Control::Kill, None) => self.machine(node).state = UnitState::Inactive,
        }
        true
    }

    pub fn cut_power(&mut self, node: Node) {
        self.control(node, Control::Kill);
        if let Some(pid) = self.lone_servers.get(&node) {
            self.kill(*pid);
        }
        let machine = self.machine(node);
        (machine.locked_inode, machine.drop_ins) = (None, machine.drop_ins_on_disk());
        machine.dropped_logins += 1;
        self.control(node, Control::Start);
    }

    pub fn set_frozen(&mut self, pid: Pid, is_frozen: bool) {
        let server = self.network.servers.get_mut(&pid).unwrap();
        server.is_frozen = is_frozen;
        self.machines[server.settings.node.0]
            .set_process_state(pid, if is_frozen { 'T' } else { 'S' });
    }
}
