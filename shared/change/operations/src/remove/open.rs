// SPDX-License-Identifier: Apache-2.0

//! Finds the member to remove, and its node if that can be reached. Nothing is changed.

use std::time::Duration;

use base::error::ShownError;
use cluster::target::{self, ResolvedTarget};
use diagnosis::blockers::{CLUSTER_API_DIRECTORY, Candidate, MachineAccess};
use diagnosis::view::{ClusterView, Target};
use engine::journal::Run;
use engine::{Context, Environment, Kind, StepId};
use member_manager::NodeRequest;
use member_manager::view::{NodeView, RuntimeState};
use model::Observation;
use serde::{Deserialize, Serialize};

use super::Removal;
use crate::member::state::TargetState;
use crate::nodes;
use crate::steps::MemberOperation as _;

/// A member that was just added connects within this time, if its process has been started.
const JOIN_TIME: Duration = Duration::from_secs(5);

pub struct Request<'a> {
    pub name: &'a str,
    /// The values of `--destroyed`.
    pub destroyed: &'a [String],
    /// Whether the user must type the member's name to confirm the plan. If the node is unreachable, that
    /// confirmation also declares it destroyed, as `--destroyed` does.
    pub is_prompted: bool,
}

/// `removal.json`, from which a resumed run knows the member after it has left etcd's member list.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Record {
    pub target: Target,
    /// The Kubernetes name of its node.
    pub node: String,
    /// Whether the run stops the member, which requires access to its node.
    pub stops_member: bool,
    /// Whether the member was a healthy voter, which implies that the user wants a smaller cluster.
    #[serde(default)]
    pub is_shrink: bool,
}

impl Record {
    pub const FILE: &str = "removal.json";
}

impl Removal {
    /// Opens a new removal, or reopens the unfinished removal of the same member.
    pub async fn open(environment: Environment, request: Request<'_>) -> Result<Self, ShownError> {
        let (name, destroyed) = (request.name, request.destroyed);
        let cluster = environment.cluster();
        let runs = environment.unfinished_runs(Kind::Remove)?;
        let no_hint = |_: &Observation| None;
        let located = engine::target::locate(&cluster, name, /* unfinished */ None, no_hint).await;
        let is_same_member = |run: &&Run| match &located {
            Ok((observation, _, resolved)) => {
                run.concerns(&resolved.target, name, observation.cluster_id)
            }
            Err(_) => run.is_unfinished_with_name(name),
        };
        if let Some(run) = runs.iter().find(is_same_member) {
            return Self::reopen(environment, run, destroyed).await;
        }
        let (mut observation, _, resolved) = located?;
        check_destroyed_flag(&observation, &resolved, name, destroyed)?;
        // A learner or an unstarted member may have been added just now, so give it time to connect.
        if Candidate::new(ClusterView::new(&observation), resolved.target.clone()).is_joining() {
            tokio::time::sleep(JOIN_TIME).await;
            observation = cluster.observe_without_hashes().await?;
        }
        let candidate = Candidate::new(ClusterView::new(&observation), resolved.target.clone());
        let member = match candidate.entry() {
            Some(entry) if entry.is_started() => entry.name.clone(),
            Some(entry) => entry.id.to_string(),
            None if resolved.target.name.is_empty() => name.to_owned(),
            None => resolved.target.name.clone(),
        };
        let cluster_id = observation.cluster_id.map(|id| id.to_string());
        let run = Run {
            member,
            cluster: cluster_id.unwrap_or_default(),
            old_id: candidate.entry().map(|entry| entry.id),
            ..Run::new(Kind::Remove, name)
        };
        // What a failed join left in the member list can be removed without access to its node.
        let is_node_optional = candidate.is_joining();
        let context = environment.context(cluster, run);
        let record = Record {
            target: resolved.target.clone(),
            node: candidate.node_name(),
            stops_member: false, // Set below, once the node is opened.
            is_shrink: candidate
                .member()
                .is_some_and(|m| m.is_voter() && m.health.is_healthy()),
        };
        let mut removal = Self::new(context, observation, record).await;
        let may_use_pod = destroyed.is_empty();
        removal
            .open_node(&resolved, may_use_pod, is_node_optional)
            .await?;
        removal.state.compare_data(&removal.context).await;
        removal.record.stops_member = removal.context.node.is_some();
        let is_loss_confirmed = request.is_prompted || !destroyed.is_empty();
        if removal.access == MachineAccess::Unreachable && is_loss_confirmed {
            removal.access = MachineAccess::Destroyed;
        }
        removal.inspect_api_servers().await;
        Ok(removal)
    }

    /// Opens an interrupted removal, whose member may already be gone from the list.
    pub(crate) async fn reopen(
        mut environment: Environment,
        run: &Run,
        destroyed: &[String],
    ) -> Result<Self, ShownError> {
        let record: Record = run.read_json(Record::FILE)?;
        environment.add_ssh_destination_of(run);
        let cluster = environment.cluster();
        let no_hint = |_: &Observation| None;
        // The lookup can fail if the run has already removed the member. `record` still describes it.
        let (observation, resolved) =
            match engine::target::locate(&cluster, &run.named, Some(run), no_hint).await {
                Ok((observation, _, resolved)) => (observation, resolved),
                Err(_) => (cluster.observe_fully().await?, ResolvedTarget::default()),
            };
        run.check_cluster(&observation)?;
        let was_removed = run.done.iter().any(|(step, _)| *step == StepId::Remove);
        let is_listed_again = observation.has_current_list()
            && observation
                .listed()
                .any(|(entry, _)| record.target.has_any_peer_url(&entry.peer_urls));
        if was_removed && is_listed_again {
            return Err(ShownError::refused(format!(
                "this run removed \"{}\", but a join or a restore has made it a member again",
                run.member
            )));
        }
        let resolved = ResolvedTarget {
            target: record.target.clone(),
            ..resolved
        };
        check_destroyed_flag(&observation, &resolved, &run.named, destroyed)?;
        let mut context = environment.context(cluster, run.clone());
        context.open_journal()?;
        // Forget the snapshot, so that a new one is taken, if the member is still listed or the file is gone.
        let is_listed = observation
            .listed()
            .any(|(entry, _)| Some(entry.id) == run.old_id);
        let snapshot = &mut context.run_mut().snapshot;
        snapshot.take_if(|path| is_listed || !path.is_file());
        let mut removal = Self::new(context, observation, record).await;
        removal.state.continue_run(run);
        // Use the saved definition only if the step `Save` has finished, which sets `restart_policy`.
        removal.definition =
            engine::definition::load(&run.folder)?.filter(|_| run.restart_policy.is_some());
        if removal.record.stops_member {
            let (may_use_pod, is_node_optional) = (destroyed.is_empty(), false);
            removal
                .open_node(&resolved, may_use_pod, is_node_optional)
                .await?;
        }
        if !removal.runs_successor() {
            removal.state.compare_data(&removal.context).await;
        }
        // If the run never reached the node, the user confirmed its loss when the run began.
        let is_loss_confirmed = !removal.record.stops_member || !destroyed.is_empty();
        if removal.access == MachineAccess::Unreachable && is_loss_confirmed {
            removal.access = MachineAccess::Destroyed;
        }
        removal.inspect_api_servers().await;
        Ok(removal)
    }

    /// Builds a removal whose node counts as unreachable until `open_node` has opened it.
    async fn new(mut context: Context, observation: Observation, record: Record) -> Self {
        context.adopt(observation.clone(), &record.target);
        let stops_first =
            Candidate::new(ClusterView::new(&observation), record.target.clone()).can_stop_first();
        let mut has_cluster_api = false;
        for node in context.cluster.settings().nodes.all() {
            if let Ok(machine) = node.machine {
                has_cluster_api |= machine.exists(CLUSTER_API_DIRECTORY).await;
            }
        }
        let (target, node) = (record.target.clone(), NodeView::default());
        let state = TargetState::new(&context.cluster, observation, target, node).await;
        if !context.has_begun() {
            context.run_mut().survivors = state.planned_survivors.clone();
        }
        Self {
            has_cluster_api,
            state,
            snapshot_stamp: engine::stamp(jiff::Timestamp::now()),
            access: MachineAccess::Unreachable,
            definition: None,
            api_servers: None,
            api_clients: Default::default(),
            stops_first,
            context,
            record,
        }
    }

    /// Opens the member's node, and sets `access` to `Reached`. `access` stays `Unreachable` if the node has
    /// no etcd, or if `is_node_optional` is set and an obstacle keeps this tool from managing its etcd.
    /// `may_use_pod` allows a helper pod, provided that the node is Ready.
    async fn open_node(
        &mut self,
        resolved: &ResolvedTarget,
        may_use_pod: bool,
        is_node_optional: bool,
    ) -> Result<(), ShownError> {
        let (observation, run) = (&self.state.observation, self.context.run());
        let mut nodes = observation.kubernetes.iter().flat_map(|k| &k.nodes);
        let is_ready = nodes.any(|node| node.name == self.record.node && node.ready == Some(true));
        let request = NodeRequest {
            target_name: &run.named,
            aside_dir: self.context.options.aside_dir.as_deref(),
            ..nodes::open_request(&self.context, observation, resolved)
        };
        let Some(node) = nodes::try_open(&self.context, &request, may_use_pod && is_ready).await?
        else {
            return Ok(());
        };
        let view = node.manager.observe().await?;
        let is_absent = view.runtime == RuntimeState::Absent
            && view.set_aside_definition.is_none()
            && view.obstacles.is_empty();
        if is_absent || (is_node_optional && !view.obstacles.is_empty()) {
            return Ok(());
        }
        let mut options = self.context.options.clone();
        options.remember_node(&request);
        target::fill_from_config(&mut self.state.target, &view.settings);
        self.context.run_mut().place = node.manager.description();
        self.context.options = options;
        self.context.node = Some(node.manager);
        self.state.node = view;
        self.access = MachineAccess::Reached;
        Ok(())
    }
}

/// Fails if `--destroyed` names another member. Repeating the name guards against a typing mistake.
fn check_destroyed_flag(
    observation: &Observation,
    resolved: &ResolvedTarget,
    name: &str,
    destroyed: &[String],
) -> Result<(), ShownError> {
    let is_same = |other: &String| {
        *other == name
            || *other == resolved.target.name
            || target::find(observation, other, /* is_node */ false)
                .is_ok_and(|found| found.target == resolved.target)
    };
    match destroyed.iter().find(|other| !is_same(other)) {
        Some(other) => Err(ShownError::usage(format!(
            "`--destroyed` names \"{other}\", but the member to remove is \"{name}\""
        ))
        .with_hint("remove one member at a time, and give its name twice")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_of_the_first_format_is_read() {
        let record: Record =
            serde_json::from_str(include_str!("../../testdata/removal.json")).unwrap();
        assert_eq!(
            (record.target.name.as_str(), record.stops_member),
            ("etcd-n3", false)
        );
    }

    #[test]
    fn the_record_of_a_shrink_is_read() {
        let text = include_str!("../../testdata/removal-shrink.json");
        assert!(serde_json::from_str::<Record>(text).unwrap().is_shrink);
    }
}
