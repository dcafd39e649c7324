// SPDX-License-Identifier: Apache-2.0

//! Stops a member that endangers the cluster or keeps crashing, and leaves it as an ordinary stopped member.

use async_trait::async_trait;
use base::error::ShownError;
use diagnosis::view::ClusterView;
use engine::journal::{Outcome, Run};
use engine::{
    Context, Environment, Failure, Kind, Operation, Report, Step, StepId, StepText, Steps, Summary,
};
use member_manager::view::RuntimeState;
use model::{DataHome, ProcessKind};
use planner::{Activity, Refusal, RefusalId};
use serde_json::json;

use crate::abandon::lock_file_refusal;
use crate::nodes::{self, ReachedNode, obstacle_refusal};
use crate::recover::Recovery;
use crate::restart::add_node_facts;

/// The obstacles with which a stop would not last, or would lose the member's definition.
const OBSTACLES: [RefusalId; 7] = [
    RefusalId::AutoRemove,
    RefusalId::ExtraManifest,
    RefusalId::HeldByAService,
    RefusalId::ManifestEdited,
    RefusalId::ManifestFolder,
    RefusalId::ManifestInvalid,
    RefusalId::NotOursToChange,
];

pub struct Stop {
    context: Context,
    refusals: Vec<Refusal>,
    /// Whether this process, or an earlier one of the run, may have changed the node.
    may_have_changed: bool,
}

impl Stop {
    pub async fn open(environment: Environment, name: &str) -> Result<Self, ShownError> {
        let cluster = environment.cluster().without_helper_pod();
        let observation = cluster.observe_fully().await?;
        let view = ClusterView::new(&observation);
        let member = nodes::named_member(&view, name)?;
        let run = Run {
            cluster: String::from_iter(view.answering_cluster().map(|id| id.to_string())),
            member: member.label().to_owned(),
            ..Run::new(Kind::Stop, name)
        };
        // The lock of an interrupted run would block a new one.
        let mut earlier = environment.unfinished_runs(Kind::Stop)?.into_iter();
        let earlier = earlier.find(|it| it.cluster == run.cluster && it.named == run.named);
        let run = earlier.unwrap_or(run);
        let mut stop = Self::new(environment.observed(cluster, run, observation));
        match stop.check().await {
            Ok(_) => {}
            Err(Failure::Refused(refusals)) => stop.refusals = refusals,
            Err(failure) => return Err(failure.into_error()),
        }
        Ok(stop)
    }

    pub(crate) async fn reopen(environment: Environment, run: &Run) -> Result<Self, ShownError> {
        let cluster = environment.cluster().without_helper_pod();
        let observation = cluster.observe_fully().await?;
        // The id is unknown if no member responded when the run began.
        if !run.cluster.is_empty() {
            run.check_cluster(&observation)?;
        }
        let context = environment.observed(cluster, run.clone(), observation);
        Ok(Self::new(context))
    }

    fn new(context: Context) -> Self {
        Self {
            may_have_changed: context.run().begun_at.is_some(),
            context,
            refusals: Vec::new(),
        }
    }

    /// Whether the member's pod keeps data inside itself, while its earlier data is on the node.
    fn discards_new_data(&self) -> bool {
        let view = self.context.view();
        nodes::named_member(&view, &self.context.run().named).is_ok_and(|member| {
            view.data_elsewhere(member).is_some()
                && member.observed.process.as_ref().is_some_and(|it| {
                    it.is_kubelet_managed() && it.setup.start_chain.data_home == DataHome::Container
                })
        })
    }

    /// Refuses unless the member may be stopped, and returns its node.
    async fn check(&self) -> Result<ReachedNode, Failure> {
        let (context, view) = (&self.context, self.context.view());
        Failure::check_refusals(Vec::from_iter(view.access_refusal()))?;
        let name = context.run().named;
        let member = nodes::named_member(&view, &name)?;
        let (target, activity) = (member.target(), view.activity(member));
        let node = nodes::open(context, &view, &target).await?;
        let node_view = node.manager.observe().await?;
        if let Some(holder) = &node_view.lock {
            return engine::refuse(lock_file_refusal(holder, &node_view, &context.options));
        }

        let mut observation = self.context.observation.clone();
        let position = add_node_facts(
            &mut observation,
            &target,
            &node,
            &node_view,
            /* shares_history */ false,
        )
        .await;
        // An engine does not show which files a container has open, but etcd locks the database that it uses.
        if let Some(process) = &mut observation.members[position].process
            && process.kind == ProcessKind::DockerContainer
            && !matches!(activity, Activity::Restarting | Activity::Stopped)
            && node.manager.is_database_unused().await?
        {
            process.host.get_or_insert_default().displaced_database =
                Some(node_view.data.data_dir.clone());
        }
        let mut view = ClusterView::new(&observation);
        // `recover` advises a stop if the members' files differ, which only a comparison shows.
        if !view.may_start_members()
            && view
                .stop_refusal(nodes::named_member(&view, &name)?)
                .is_some()
        {
            let comparison = Box::pin(Recovery::compare_files(context, observation.clone())).await;
            view.comparison = comparison.map(|it| it.files).unwrap_or_default();
        }
        let refusal = view.stop_refusal(nodes::named_member(&view, &name)?);
        refusal.map_or(Ok(()), engine::refuse)?;
        // Data that has no path on the node ends with its pod. Only a longer history elsewhere makes up for it.
        let would_lose_data = node_view.data.data_dir.is_empty() && !self.discards_new_data();
        let obstacles = node_view.obstacles.iter().filter(|it| {
            OBSTACLES.contains(&it.refusal)
                || (would_lose_data && it.refusal == RefusalId::DataMountPoint)
        });
        let refusals = obstacles.map(obstacle_refusal).collect();
        Failure::check_refusals(context.options.mark_overridden(refusals))?;
        Ok(node)
    }
}

struct EndProcess;

#[async_trait(?Send)]
impl Step<Stop> for EndProcess {
    fn id(&self) -> StepId {
        StepId::Stop
    }

    /// A resumed run repeats the step, which also takes over and releases the earlier lock.
    fn is_done(&self, _: &Stop) -> bool {
        false
    }

    fn describe(&self, _: &Stop) -> StepText {
        let effect =
            "Check the member again, end its process, and keep its supervisor from starting it.";
        StepText::new(effect, [])
    }

    async fn run(&self, stop: &mut Stop) -> Result<(), Failure> {
        stop.context.lock_locally()?;
        if stop.context.view().quorum.healthy_voters > 0 {
            stop.context.lock().await?;
        }
        stop.context.observe_fully().await?;
        let manager = stop.check().await?.manager;
        stop.context.check_before_change().await?;
        stop.may_have_changed = true;
        manager.halt().await?;
        let node_view = manager.observe().await?;
        match node_view.runtime {
            RuntimeState::Stopped => Ok(()),
            _ => Err(Failure::failed(format!(
                "{} did not stay stopped: {}",
                node_view.place, node_view.runtime_text
            ))),
        }
    }
}

#[async_trait(?Send)]
impl Operation for Stop {
    fn context(&self) -> &Context {
        &self.context
    }

    fn context_mut(&mut self) -> &mut Context {
        &mut self.context
    }

    fn summary(&self) -> Summary {
        let name = self.context.run().member;
        let snapshot = match self.discards_new_data() {
            true => "none; the new data inside the pod is deleted with it",
            false => "none, because no data is changed",
        };
        Summary {
            schema: "kubectl-etcd/stop-plan/v1",
            cluster_id: self.context.view().answering_cluster(),
            title: String::from_iter(self.refusals.is_empty().then(|| format!("stop {name}"))),
            facts: vec![("snapshot", snapshot.to_owned())],
            details: json!({ "member": name }),
            confirmation: name,
            refusals: self.refusals.clone(),
            ..Summary::default()
        }
    }

    fn steps(&self) -> Steps<Self> {
        vec![Box::new(EndProcess)]
    }

    fn can_roll_back(&self) -> bool {
        true
    }

    /// Starts nothing, because only `restart` checks whether that is safe.
    async fn roll_back(&mut self) -> Result<(Outcome, String), Failure> {
        Ok(crate::restart::close(&self.context).await)
    }

    async fn undo_refused(&mut self) -> Result<Option<Outcome>, Failure> {
        Ok(Some(match self.may_have_changed {
            true => Outcome::ClosedIncomplete,
            false => Outcome::Refused,
        }))
    }

    fn report(&self) -> Result<Report, ShownError> {
        let context = &self.context;
        let mut report = Report::new(context, "kubectl-etcd/stop-report/v1", Outcome::Stopped);
        report.subject = context.run().member;
        let result = match self.discards_new_data() {
            true => "its pod has ended, and its earlier data on the node is unchanged",
            false => "its process has ended, and its data is unchanged",
        };
        result.clone_into(&mut report.result);
        report.details = json!({ "member": report.subject });
        if context.options.choices.repair.is_none() {
            report.next.push(format!(
                "A restart of its node or Docker engine can start it again. Continue with the plan:\n  {}",
                context.options.health_command()
            ));
        }
        Ok(report)
    }
}
