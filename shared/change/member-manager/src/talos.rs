// SPDX-License-Identifier: Apache-2.0

//! The etcd of a Talos node. The API of Talos can neither stop it nor write to its disk, so the operator resets the
//! node, and Talos joins it again.

use std::cell::RefCell;
use std::sync::Arc;

use async_trait::async_trait;
use cluster::access::{next_settings, read_reset, read_service};
use cluster::data::StoredData;
use diagnosis::rules::Commands;
use machine::Machine;
use machine::talos::TalosNode;
use model::{
    DataDirectories, Distribution, ProcessKind, ProcessObservation, ProcessState, TALOS_DATA_DIR,
    TalosReset, WalIdentity,
};
use planner::{Refusal, RefusalId};

use crate::quota::{Direction, QuotaChange, QuotaPlan};
use crate::view::{DataView, NodeView, NodeWording, Obstacle, RuntimeState};
use crate::{
    DataAccess, JoinSettings, Leftover, MemberData, MemberDefinition, MemberManager, NodeError,
    NodeKind, NodeRequest, NodeStep,
};

/// With any of these in `extraArgs`, a node without data does not join as Talos intends.
const HARMFUL_FLAGS: [&str; 4] = [
    "force-new-cluster",
    "initial-cluster",
    "initial-cluster-state",
    "wal-dir",
];

pub struct Talos;

#[async_trait(?Send)]
impl NodeKind for Talos {
    fn matches(&self, request: &NodeRequest<'_>) -> bool {
        request.observation.has_full_talos_access()
            && request
                .process
                .is_some_and(|it| it.kind == ProcessKind::TalosService)
    }

    async fn open(
        &self,
        request: &NodeRequest<'_>,
    ) -> Result<Box<dyn MemberManager>, base::error::ShownError> {
        let name = request.process.map_or("", |it| &it.seen_on);
        let machine = request.settings.nodes.machine(name);
        let machine = machine.ok_or_else(|| NodeError::unexpected(name, "it was not reached"))?;
        Ok(Box::new(Service {
            talosctl: Commands(request.observation).talosctl(name, ""),
            machine,
            setup: RefCell::default(),
        }))
    }

    fn missing_process_refusal(&self, request: &NodeRequest<'_>) -> Option<Refusal> {
        let name = request.target_name;
        let refusal = Refusal::new(
            RefusalId::NodeUnreachable,
            format!("the Talos node of \"{name}\" does not answer, and its etcd may still run"),
            "If the node is restarting, try again once it is back.",
        );
        let check = Commands(request.observation).health_command();
        (request.observation.has_full_talos_access()).then(|| refusal.with_commands([check]))
    }
}

struct Service {
    machine: Arc<dyn Machine>,
    /// The start of a talosctl command for this node.
    talosctl: String,
    setup: RefCell<Option<Setup>>,
}

/// What does not change while etcd starts and exits.
#[derive(Clone)]
struct Setup {
    spec: serde_json::Value,
    reset: TalosReset,
    free_bytes: u64,
    total_bytes: u64,
}

impl Service {
    fn node(&self) -> Result<&TalosNode, NodeError> {
        self.machine.as_talos().ok_or_else(|| self.not_offered())
    }

    fn not_offered(&self) -> NodeError {
        let sentence = format!(
            "Talos lets nobody stop, start or configure {}",
            self.description()
        );
        let remedy =
            "A reboot of the node starts it again, with the present machine configuration.";
        Refusal::new(RefusalId::NotOursToChange, sentence, remedy).into()
    }

    async fn setup(&self, node: &TalosNode) -> std::io::Result<Setup> {
        if let Some(setup) = self.setup.borrow().clone() {
            return Ok(setup);
        }
        let (mut specs, reset, mounts) = tokio::try_join!(
            node.get(&["etcdspecs.etcd.talos.dev"]),
            read_reset(node),
            node.text(&["mounts"])
        )?;
        let (free_bytes, total_bytes) = space_of_data(&mounts).unwrap_or_default();
        let setup = Setup {
            spec: specs
                .pop()
                .ok_or_else(|| std::io::Error::other("it has no settings for etcd yet"))?,
            reset,
            free_bytes,
            total_bytes,
        };
        Ok(self.setup.borrow_mut().insert(setup).clone())
    }

    async fn read(&self, node: &TalosNode) -> std::io::Result<NodeView> {
        let mut process = ProcessObservation::default();
        let (setup, (), files) = tokio::try_join!(
            self.setup(node),
            read_service(node, &mut process),
            node.data_files()
        )?;
        if files.is_empty() && process.state_text == "Waiting" {
            let reason = process.error.unwrap_or_default();
            return Err(std::io::Error::other(format!(
                "its data may not be mounted: {reason}"
            )));
        }
        let disk_bytes = files.iter().map(|(_, bytes)| bytes).sum::<u64>();
        let mut data = DataView {
            data_dir: TALOS_DATA_DIR.to_owned(),
            paths_on_node: vec![TALOS_DATA_DIR.to_owned()],
            member_present: !files.is_empty(),
            disk_bytes,
            // The reset frees the space of the old data.
            free_bytes: setup.free_bytes + disk_bytes,
            total_bytes: setup.total_bytes,
            ..DataView::default()
        };
        let is_segment = |it: &String| it.starts_with("member/wal/") && it.ends_with(".wal");
        if let Some((name, _)) = files.iter().rfind(|(name, _)| is_segment(name)) {
            data.identity = WalIdentity::parse(&node.head_of(name).await?);
            data.identity_error = (data.identity.is_none()).then(|| format!("{name} is damaged"));
        }
        let runtime = crate::runtime::runtime_state(&process, jiff::Timestamp::now());
        let mut exit_log_line = process
            .error
            .clone()
            .filter(|_| process.state_text == "Failed");
        if runtime == RuntimeState::CrashLooping {
            let lines = self.log(200).await.unwrap_or_default();
            exit_log_line = crate::fatal_line(lines.iter().map(String::as_str));
        }
        let settings = next_settings(&setup.spec);
        let image = setup.spec["image"].as_str().unwrap_or_default();
        let tag = image.split('@').next().and_then(|it| it.rsplit_once(':'));
        Ok(NodeView {
            place: self.description(),
            wording: NodeWording {
                process: "service".to_owned(),
                change_image: "set `cluster.etcd.image` in its machine configuration".to_owned(),
                not_started_advice: format!("see `{}service etcd` and its `dmesg`", self.talosctl),
                ..NodeWording::default()
            },
            runtime,
            restarts_by_itself: true,
            etcd_version: tag.and_then(|(_, tag)| tag.trim_start_matches('v').parse().ok()),
            exit_log_line,
            obstacles: self.obstacles(&settings, setup.reset),
            has_current_definition: true,
            joins_itself: true,
            pending_start: (process.state == ProcessState::Created && data.member_present)
                .then(|| "waiting for Talos to start etcd".to_owned()),
            notes: Vec::from_iter(Distribution::Talos.test_note().map(str::to_owned)),
            reset: Some(setup.reset),
            runtime_text: process.state_text,
            settings,
            data,
            ..NodeView::default()
        })
    }

    fn obstacles(&self, settings: &model::EtcdConfig, reset: TalosReset) -> Vec<Obstacle> {
        let (mut obstacles, place) = (Vec::new(), self.description());
        if reset.is_init {
            obstacles.push(Obstacle::new(
                RefusalId::NotOursToChange,
                format!("{place} would start a new cluster after a reset, because its machine has the type init"),
                "Set `machine.type` to `controlplane` in its machine configuration first.",
            ));
        }
        for flag in HARMFUL_FLAGS
            .into_iter()
            .filter(|it| settings.get(it).is_some())
        {
            obstacles.push(Obstacle::new(
                RefusalId::NotOursToChange,
                format!("{place} would not join after a reset, because it has the flag {flag}"),
                "Remove it from etcd's `extraArgs` in the machine configuration first.",
            ));
        }
        obstacles
    }
}

/// The free and the total bytes of the innermost mount that has the data, from `talosctl mounts`.
fn space_of_data(table: &str) -> Option<(u64, u64)> {
    let mut mounts = Vec::new();
    for line in table.lines() {
        if let [.., size, _, available, _, path] = Vec::from_iter(line.split_whitespace())[..]
            && model::definition::is_at_or_below(TALOS_DATA_DIR, path)
        {
            let bytes = |gigabytes: &str| Some((gigabytes.parse::<f64>().ok()? * 1e9) as u64);
            mounts.push((path.len(), (bytes(available)?, bytes(size)?)));
        }
    }
    Some(mounts.into_iter().max()?.1)
}

#[async_trait(?Send)]
impl MemberManager for Service {
    fn description(&self) -> String {
        format!("etcd on {}", self.machine.name())
    }

    async fn observe(&self) -> Result<NodeView, NodeError> {
        let view = self.read(self.node()?).await;
        view.map_err(|error| NodeError::unexpected(&self.description(), error))
    }

    fn clear_cache(&self) {
        self.setup.take();
    }

    async fn stored_data(&self, name: &str) -> Result<Option<StoredData>, NodeError> {
        let directories = DataDirectories {
            data: TALOS_DATA_DIR.to_owned(),
            separate_log: None,
        };
        let machine = Some(Arc::clone(&self.machine));
        Ok(Some(StoredData::new(name, machine, directories.location())))
    }

    async fn log(&self, lines: u32) -> Result<Vec<String>, NodeError> {
        let (node, tail) = (self.node()?, format!("--tail={lines}"));
        let text = node.text(&["logs", "etcd", &tail]).await;
        Ok(node.log_lines(&text.map_err(NodeError::from_machine)?))
    }

    fn manual_commands(&self, step: NodeStep<'_>) -> Vec<String> {
        let NodeStep::SetAside { view, .. } = step else {
            return Vec::new();
        };
        Vec::from_iter(
            view.reset
                .map(|it| format!("{}{}", self.talosctl, it.words())),
        )
    }

    async fn member_data(&self, _: DataAccess) -> Result<Option<MemberData<'_>>, NodeError> {
        Ok(None)
    }

    async fn release(&self) -> Result<(), NodeError> {
        Ok(())
    }

    async fn leftovers(&self) -> Result<Vec<Leftover>, NodeError> {
        Ok(Vec::new())
    }

    async fn definition(&self, _: &JoinSettings) -> Result<MemberDefinition, NodeError> {
        Err(self.not_offered())
    }

    async fn stop(&self) -> Result<(), NodeError> {
        Err(self.not_offered())
    }

    async fn write_join_settings(&self, _: &JoinSettings, _: &str) -> Result<(), NodeError> {
        Err(self.not_offered())
    }

    async fn start(&self, _: &MemberDefinition) -> Result<(), NodeError> {
        Err(self.not_offered())
    }

    async fn restore(&self, _: &MemberDefinition) -> Result<(), NodeError> {
        Err(self.not_offered())
    }

    async fn halt(&self) -> Result<(), NodeError> {
        Err(self.not_offered())
    }

    async fn restart(&self) -> Result<(), NodeError> {
        Err(self.not_offered())
    }

    async fn plan_quota(&self, _: u64) -> Result<QuotaPlan, NodeError> {
        Err(self.not_offered())
    }

    async fn change_quota(&self, _: &QuotaChange, _: Direction) -> Result<(), NodeError> {
        Err(self.not_offered())
    }
}
