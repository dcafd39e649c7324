// SPDX-License-Identifier: Apache-2.0
//! Connects the engine to a [`World`], and interrupts it at a chosen point.
//!
//! Interruption points are numbered in the order in which a run passes them. [`Simulator::read`]
//! and [`Simulator::change`] define where they are.

use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;
use base::error::ShownError;
use cli::output::Printer;
use cluster::access::args::AccessArgs;
use cluster::access::{self, Access, Settings, SourceResult};
use engine::journal::JOURNAL_FILE;
use engine::{Backend, Environment, Options};
use etcd_api::Endpoint;
use member_manager::{MemberManager, NodeRequest, OpenOutcome};
use model::{
    AccessReport, HostFacts, LogContent, ProcessObservation, ProcessState, StorageFacts,
    StoredRaftState, Via,
};
use tokio::sync::Notify;

use super::World;
use super::node::SimulatedNode;

#[derive(Clone)]
pub struct Simulator(Arc<Shared>);

struct Shared {
    world: Mutex<World>,
    runs: PathBuf,
    /// The total size of the journals at the last read or change.
    journal_bytes: AtomicU64,
    points_passed: AtomicUsize,
    interrupt_at: AtomicUsize,
    interrupted: Notify,
    resumed: Notify,
}

impl Simulator {
    pub fn new(world: World, state_dir: &Path) -> Self {
        Self(Arc::new(Shared {
            world: Mutex::new(world),
            runs: state_dir.join("runs"),
            journal_bytes: AtomicU64::new(0),
            points_passed: AtomicUsize::new(0),
            interrupt_at: AtomicUsize::new(usize::MAX),
            interrupted: Notify::new(),
            resumed: Notify::new(),
        }))
    }

    pub fn world(&self) -> MutexGuard<'_, World> {
        self.0.world.lock().unwrap()
    }

    pub fn environment(&self) -> Environment {
        let settings = Settings::merge(
            &AccessArgs::default(),
            &access::Environment::default(),
            None,
        );
        Environment {
            options: Options {
                runs_dir: self.0.runs.clone(),
                ..Options::default()
            },
            settings: settings.unwrap(),
            printer: Printer::new(/* quiet */ true, /* plain */ false),
            backend: Rc::new(self.clone()),
        }
    }

    pub fn manager(&self, position: usize) -> Box<dyn MemberManager> {
        Box::new(SimulatedNode {
            simulator: self.clone(),
            position,
        })
    }

    /// Returns when the run has reached this point. The run waits there for [`proceed`](Self::proceed).
    pub fn pause_at(&self, point: usize) -> impl Future<Output = ()> {
        self.0.interrupt_at.store(point, Relaxed);
        self.0.interrupted.notified()
    }

    pub fn proceed(&self) {
        self.0.resumed.notify_one();
    }

    pub fn points_passed(&self) -> usize {
        self.0.points_passed.load(Relaxed)
    }

    async fn pass_point(&self) {
        if self.0.points_passed.fetch_add(1, Relaxed) == self.0.interrupt_at.load(Relaxed) {
            self.0.interrupted.notify_one();
            self.0.resumed.notified().await;
        }
    }

    /// Passes a point first if a journal has grown, so that steps which only read are interrupted too.
    pub async fn read<T>(&self, read: impl FnOnce(&World) -> T) -> T {
        let bytes = journal_bytes(&self.0.runs);
        if self.0.journal_bytes.swap(bytes, Relaxed) != bytes {
            self.pass_point().await;
        }
        read(&self.world())
    }

    /// Applies a change between two interruption points, and asserts that it keeps the quorum.
    pub async fn change<T>(&self, change: impl FnOnce(&mut World) -> T) -> T {
        self.0
            .journal_bytes
            .store(journal_bytes(&self.0.runs), Relaxed);
        self.pass_point().await;
        let result = {
            let mut world = self.world();
            let had_quorum = world.leader().is_some();
            let result = change(&mut world);
            let is_restored = world.cluster == super::world::RESTORED_CLUSTER;
            // Only defrag incidents set a quota. Raising it restarts the member, even if it is the only one.
            let restarts_for_quota = world.nodes.len() == 1 && world.nodes[0].quota > 0;
            // A rollback stops a restored cluster while it has only one member.
            let may_lose_quorum =
                restarts_for_quota || (is_restored && world.member_list.len() == 1);
            let has_lost_quorum = had_quorum && world.leader().is_none();
            assert!(may_lose_quorum || !has_lost_quorum, "the quorum was lost");
            result
        };
        self.pass_point().await;
        result
    }
}

/// What a check reads in the files of a stopped member. The simulated log has no entries to derive it from.
fn stored_files(node: &super::world::Node) -> HostFacts {
    let raft = StoredRaftState {
        log: LogContent::Used,
        removed_members: node.removed_members.clone(),
        is_database_read: true,
        log_reaches_database: Some(true),
        is_in_leader_log: Some(true),
        ..StoredRaftState::default()
    };
    let storage = node.identity().map(|it| StorageFacts {
        identity: Some(it),
        raft: Some(raft),
        ..StorageFacts::default()
    });
    HostFacts {
        storage,
        ..HostFacts::default()
    }
}

fn journal_bytes(path: &Path) -> u64 {
    let children = std::fs::read_dir(path).into_iter().flatten().flatten();
    let bytes = children.map(|child| match child.file_name() == JOURNAL_FILE {
        true => child.metadata().unwrap().len(),
        false => journal_bytes(&child.path()),
    });
    bytes.sum()
}

#[async_trait(?Send)]
impl Backend for Simulator {
    async fn access(&self, settings: Settings) -> Result<Access, ShownError> {
        let world = self.world().clone();
        let (sender, processes) = tokio::sync::mpsc::unbounded_channel();
        for (position, node) in world
            .nodes
            .iter()
            .enumerate()
            .filter(|(_, node)| !node.is_gone)
        {
            let process = ProcessObservation {
                seen_on: node.host(),
                config: node.config(),
                state: match (world.serving(position), node.is_started) {
                    (Some(_), _) => ProcessState::Running,
                    (None, true) => ProcessState::Restarting,
                    (None, false) => ProcessState::Exited,
                },
                host: (!node.is_started).then(|| stored_files(node)),
                ..diagnosis::testing::process(node.number)
            };
            sender.send(SourceResult::Found(process)).unwrap();
        }
        let endpoint =
            |node: &super::world::Node| Endpoint::parse(&node.client_url(), false).unwrap();
        Ok(Access {
            report: AccessReport {
                via: Via::Docker,
                ..diagnosis::testing::cluster(1).access
            },
            seeds: world.nodes.iter().map(endpoint).collect(),
            // This only avoids loading the system's certificates.
            tls: net::TlsMaterial {
                insecure: true,
                ..Default::default()
            },
            plain_http: Default::default(),
            streams: Some(Arc::new(self.clone())),
            etcdctl: None,
            manifest_folders: Vec::new(),
            login: None,
            processes,
            kubernetes: None,
            expected: Default::default(),
            cache_keys: Default::default(),
            silent_hosts: Default::default(),
            settings: Arc::new(settings),
        })
    }

    async fn node(&self, request: &NodeRequest<'_>, _: &str) -> Result<OpenOutcome, ShownError> {
        let nodes = self.world().nodes.clone();
        let position = nodes
            .iter()
            .position(|node| request.target.has_any_peer_url(&[node.peer_url()]));
        Ok(OpenOutcome::Ready(self.manager(position.unwrap())))
    }
}
