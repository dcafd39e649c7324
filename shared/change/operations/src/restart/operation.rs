// SPDX-License-Identifier: Apache-2.0

//! Selects the members of a restart, checks them, and lists the steps.

use std::time::Instant;

use async_trait::async_trait;
use base::error::ShownError;
use diagnosis::view::{ClusterView, MemberView, Target, labels};
use engine::journal::{Outcome, Run};
use engine::{
    Context, Environment, Failure, Kind, Operation, Report, StepId, Steps, Summary, refuse,
};
use etcd_files::Comparison;
use member_manager::view::NodeView;
use planner::{Activity, Command, Refusal, RefusalId};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::checks::{self, check_return, check_start, unsafe_restart};
use super::steps::{Start, Verify, Wait};
use super::wait::ApiServerBefore;
use crate::nodes::{self, ReachedNode, obstacle_refusal};
use crate::steps::ClusterOperation;

const FILE: &str = "restart.json";

/// The obstacles on a node that also prevent a start. The others only prevent a change of data or settings.
const OBSTACLES: [RefusalId; 8] = [
    RefusalId::AutoRemove,
    RefusalId::ExtraManifest,
    RefusalId::ManifestEdited,
    RefusalId::ManifestFolder,
    RefusalId::ManifestInvalid,
    RefusalId::NodeNotReady,
    RefusalId::NotOursToChange,
    RefusalId::UnitNotUnderstood,
];

/// The members of a run, in order. The journal shows which of them are done.
#[derive(Default, Serialize, Deserialize)]
pub struct Record {
    /// The members that were not running.
    pub start: Vec<Target>,
    pub restart: Vec<Target>,
}

pub struct Restart {
    pub(super) context: Context,
    pub(super) record: Record,
    pub(super) comparison: Option<checks::Comparison>,
    /// When the members were last checked, if none has been started since.
    pub(super) checked_at: Option<Instant>,
    /// That of the member which was restarted last.
    pub(super) api_server: ApiServerBefore,
    /// The revision of that member before its restart, if it was healthy.
    pub(super) revision: Option<i64>,
    /// What could not be checked about the members' next starts.
    doubts: Vec<String>,
    refusals: Vec<Refusal>,
}

impl Restart {
    /// Plans the restart of the named members, or else of all.
    pub async fn open(environment: Environment, names: &[String]) -> Result<Self, ShownError> {
        let cluster = environment.cluster().without_helper_pod();
        let observation = cluster.observe_fully().await?;
        let view = ClusterView::new(&observation);
        let record = select(&view, names)?;
        let mut run = Run::new(Kind::Restart, "restart");
        run.cluster = view.answering_cluster().map_or_default(|id| id.to_string());
        if let [only] = &Vec::from_iter(record.members())[..] {
            run.member.clone_from(&only.name);
        }

        // The lock of an interrupted run would block a new one.
        for earlier in environment.unfinished_runs(Kind::Restart)? {
            let has_same_members = |it: Record| {
                it.members().count() == record.members().count()
                    && it.members().all(|it| record.members().any(|own| own == it))
            };
            if earlier.cluster == run.cluster && earlier.read_json(FILE).is_ok_and(has_same_members)
            {
                return Self::reopen(environment, &earlier).await;
            }
        }
        let mut restart = Self::new(environment.observed(cluster, run, observation), record);
        restart.check_all().await?;
        Ok(restart)
    }

    pub(crate) async fn reopen(environment: Environment, run: &Run) -> Result<Self, ShownError> {
        let cluster = environment.cluster().without_helper_pod();
        let observation = cluster.observe_fully().await?;
        let context = environment.observed(cluster, run.clone(), observation);
        Ok(Self::new(context, run.read_json(FILE)?))
    }

    fn new(context: Context, record: Record) -> Self {
        Self {
            context,
            record,
            comparison: None,
            checked_at: Some(Instant::now()),
            api_server: ApiServerBefore::Unknown,
            revision: None,
            doubts: Vec::new(),
            refusals: Vec::new(),
        }
    }

    /// Checks every member before the first change, so that none is restarted if another cannot be.
    async fn check_all(&mut self) -> Result<(), ShownError> {
        self.context.read_lock().await;
        let view = self.context.view();
        self.refusals.extend(view.access_refusal());
        // The starts change what the quorum allows, so later restarts are checked when their turn comes.
        let first = self
            .record
            .restart
            .first()
            .filter(|_| self.record.start.is_empty());
        self.refusals
            .extend(first.and_then(|it| view.interruption_blocker(view.member_of(it)?)));
        let holder = self.context.foreign_lock.as_ref();
        let holder = holder
            .filter(|it| !self.record.restart.is_empty() || !self.context.may_take_lock_of(it));
        self.refusals.extend(holder.map(|it| it.refusal()));
        for target in Vec::from_iter(self.record.members().cloned()) {
            match self.check_member(&target).await {
                // If no member responds, only the files show which cluster this is.
                Ok((_, node_view)) if self.context.run().cluster.is_empty() => {
                    self.context
                        .run_mut()
                        .cluster
                        .extend(node_view.data.identity.map(|it| it.cluster.to_string()));
                }
                Ok(_) => {}
                Err(Failure::Refused(refusals)) => self.refusals.extend(refusals),
                Err(failure) => return Err(failure.into_error()),
            }
        }
        self.refusals.dedup();
        // The procedure for a wrapper script covers every member, so it is printed once. The `repair` in its
        // middle would restart no healthy member, so this restart takes its place.
        let repair = self.context.view().commands().repair_command();
        let names = base::shell::join(self.record.members().map(|it| it.name.as_str()));
        let mut restart = Some(self.context.options.command(&format!("restart {names}")));
        self.refusals.retain_mut(|refusal| {
            let found = refusal.commands.iter_mut().find(|it| it.as_str() == repair);
            match found.filter(|_| refusal.id == RefusalId::UnitNotUnderstood) {
                Some(command) => restart.take().map(|line| *command = line.into()).is_some(),
                None => true,
            }
        });
        if self.refusals.is_empty() {
            self.refusals = Vec::from_iter(self.put_newest_first());
        }
        self.checked_at = Some(Instant::now());
        Ok(())
    }

    /// Refuses if the members to start would form a quorum without the one that has the newest log.
    fn put_newest_first(&mut self) -> Option<Refusal> {
        let (comparison, view) = (self.comparison.as_ref()?, self.context.view());
        let (newest, start) = (comparison.needed_first.as_ref()?, &mut self.record.start);
        let is_newest = |it: &Target| it.has_any_peer_url(&newest.peer_urls);
        start.sort_by_key(|it| !is_newest(it));
        if is_newest(start.first()?)
            || start.len() < comparison.missing_votes
            || view
                .member_of(newest)
                .is_some_and(|it| is_running(&view, it))
        {
            return None;
        }
        let name = &newest.name;
        let members = [newest]
            .into_iter()
            .chain(&*start)
            .map(|it| it.name.clone())
            .collect();
        let command = Command::run(
            planner::Task::Restart { members },
            &self.context.options.access_flags,
        );
        let sentence = format!(
            "{name} has the newest log, and a quorum without it would discard the last entries"
        );
        let remedy = format!(
            "Start it first. If it cannot start, use `recover --source {}`.",
            base::shell::quote(name)
        );
        Some(Refusal::new(RefusalId::StartUnsafe, sentence, remedy).with_commands([command]))
    }

    pub(super) async fn open_node(&self, target: &Target) -> Result<ReachedNode, Failure> {
        nodes::open(&self.context, &self.context.view(), target).await
    }

    pub(super) async fn check_member(
        &mut self,
        target: &Target,
    ) -> Result<(ReachedNode, NodeView), Failure> {
        let checked = self.check_node(target).await;
        checked.map_err(|failure| self.with_manual_start(target, failure))
    }

    async fn check_node(&mut self, target: &Target) -> Result<(ReachedNode, NodeView), Failure> {
        let node = self.open_node(target).await?;
        let node_view = check_start(
            &self.context,
            self.context.observation.clone(),
            target,
            &node,
            &mut self.comparison,
        )
        .await?;
        let obstacles = node_view
            .obstacles
            .iter()
            .filter(|it| OBSTACLES.contains(&it.refusal));
        Failure::check_refusals(obstacles.map(obstacle_refusal).collect())?;

        let view = self.context.view();
        if self.is_running(target) {
            let doubt = check_return(&self.context, &view, target, &node, &node_view).await?;
            base::list::add_new(&mut self.doubts, doubt);
        }
        // A manifest that was found elsewhere may be a backup from before an upgrade.
        let moved = view
            .member_of(target)
            .and_then(|it| it.observed.process.as_ref()?.moved_manifests().first());
        let oldest = view
            .responding_members()
            .filter_map(|it| it.observed.version())
            .min();
        if let Some((manifest, (installed, oldest))) = moved.zip(node_view.etcd_version.zip(oldest))
            && installed.minor_pair() < oldest.minor_pair()
        {
            let why = format!(
                "{:?} has etcd {installed}, but the cluster runs {oldest}",
                manifest.path
            );
            return refuse(unsafe_restart(&view, target, &why));
        }
        Ok((node, node_view))
    }

    /// Prints systemd's own command for a unit that cannot be managed, if the member's files allow a start.
    fn with_manual_start(&self, target: &Target, mut failure: Failure) -> Failure {
        let view = self.context.view();
        if let Failure::Refused(refusals) = &mut failure
            && let [refusal] = &mut refusals[..]
            && refusal.id == RefusalId::UnitNotUnderstood
            && let Some(member) = view.member_of(target).filter(|it| !is_running(&view, it))
            && let safety = view.start_safety(member)
            && (safety.is_safe() || safety.doubt() == Some(&planner::Doubt::DataNotCompared))
            && let Some(start) = member
                .observed
                .process
                .as_ref()
                .and_then(|it| view.commands().start_unit_command(it))
        {
            let finding = match safety.is_safe() {
                true => "Its files fit the cluster.",
                false => {
                    "Its log fits the cluster, but its database was not compared. Do not start it if it was restored or copied."
                }
            };
            refusal.remedy = format!(
                "{finding} If the unit does not change its files or etcd's flags, start it yourself."
            );
            refusal.commands = vec![start.into()];
        }
        failure
    }
}

impl Record {
    fn members(&self) -> impl Iterator<Item = &Target> {
        self.start.iter().chain(&self.restart)
    }

    fn names(&self) -> Vec<&str> {
        self.members().map(|it| it.name.as_str()).collect()
    }
}

/// Closes a run that has nothing to undo.
pub(crate) async fn close(context: &Context) -> (Outcome, String) {
    // The lock expires by itself if this fails.
    let _ = context.release_etcd_lock().await;
    let health = context.options.health_command();
    let sentence = format!(
        "the run is closed, and no member was started or stopped. Check the cluster:\n  {health}"
    );
    (Outcome::ClosedIncomplete, sentence)
}

pub(super) fn is_running(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    !matches!(
        view.activity(member),
        Activity::Stopped | Activity::Paused | Activity::Restarting
    )
}

fn select(view: &ClusterView<'_>, names: &[String]) -> Result<Record, ShownError> {
    let mut members = Vec::from_iter(view.listed().map(|(_, it)| it).filter(|_| names.is_empty()));
    let hint = format!("List the members:\n  {}", view.commands().health_command());
    for name in names {
        let member = nodes::named_member(view, name)?;
        if !members.iter().any(|it| std::ptr::eq(*it, member)) {
            members.push(member);
        }
    }
    if members.is_empty() {
        return Err(ShownError::unknown("the member list could not be read").with_hint(hint));
    }
    // Restarting an unhealthy member takes no working one away, and the leader goes last.
    members.sort_by_key(|it| (it.health.is_healthy(), it.leader() == Some(it.id())));
    let (running, down): (Vec<_>, Vec<_>) =
        members.into_iter().partition(|it| is_running(view, it));
    let [start, restart] =
        [down, running].map(|it| it.into_iter().map(MemberView::target).collect());
    Ok(Record { start, restart })
}

#[async_trait(?Send)]
impl Operation for Restart {
    fn context(&self) -> &Context {
        &self.context
    }

    fn context_mut(&mut self) -> &mut Context {
        &mut self.context
    }

    fn summary(&self) -> Summary {
        let (view, names) = (self.context.view(), self.record.names());
        let verb = if self.record.restart.is_empty() {
            "start"
        } else {
            "restart"
        };
        let mut notes = self.doubts.clone();
        if !self.record.restart.is_empty() && view.quorum.voters <= 2 {
            notes.push("With fewer than three voting members, the cluster is unavailable during a restart.".to_owned());
        }
        let processes = self
            .record
            .start
            .iter()
            .filter_map(|it| view.member_of(it)?.observed.process.as_ref());
        for process in processes.filter(|it| it.has_stopped_manifest()) {
            let path = process
                .moved_manifests()
                .first()
                .map_or(model::STOPPED_MANIFEST, |it| &it.path);
            notes.push(format!(
                "On {}, this gives {path:?} to the kubelet, and restarts the kubelet.",
                process.seen_on
            ));
        }
        Summary {
            schema: "kubectl-etcd/restart-plan/v1",
            cluster_id: view.answering_cluster(),
            title: match self.refusals.is_empty() {
                true => format!("{verb} {}", names.join(", ")),
                false => String::new(),
            },
            confirmation: if let [only] = names[..] { only } else { verb }.to_owned(),
            facts: vec![("snapshot", "none, because no data is changed".to_owned())],
            details: json!({ "members": names }),
            notes,
            refusals: self.refusals.clone(),
            ..Summary::default()
        }
    }

    fn steps(&self) -> Steps<Self> {
        let mut steps: Steps<Self> = Vec::new();
        // Without a quorum, no member becomes healthy before enough others have started.
        for target in &self.record.start {
            steps.push(Box::new(Start {
                id: StepId::Start,
                target: target.clone(),
            }));
        }
        for target in &self.record.start {
            steps.push(Box::new(Wait(target.clone())));
        }
        for target in &self.record.restart {
            steps.push(Box::new(Start {
                id: StepId::Restart,
                target: target.clone(),
            }));
            steps.push(Box::new(Wait(target.clone())));
        }
        steps.push(Box::new(Verify));
        steps
    }

    fn checkpoint(&mut self, next: StepId) -> Result<(), ShownError> {
        match next {
            StepId::Observe => Ok(self.context.journal()?.save_json(FILE, &self.record)?),
            _ => Ok(()),
        }
    }

    fn can_roll_back(&self) -> bool {
        true
    }

    /// A restart cannot be undone, so this only closes the run.
    async fn roll_back(&mut self) -> Result<(Outcome, String), Failure> {
        Ok(close(&self.context).await)
    }

    async fn undo_refused(&mut self) -> Result<Option<Outcome>, Failure> {
        Ok(Some(match self.context.run().done.is_empty() {
            true => Outcome::Refused,
            false => Outcome::ClosedIncomplete,
        }))
    }

    fn report(&self) -> Result<Report, ShownError> {
        let (view, names) = (self.context.view(), self.record.names());
        let mut report = Report::new(
            &self.context,
            "kubectl-etcd/restart-report/v1",
            Outcome::Restarted,
        );
        report.subject = names.join(", ");
        let (healthy, voters) = (view.quorum.healthy_voters, view.quorum.voters);
        let comparison = view.compare_healthy_voters();
        report.result = match &comparison {
            _ if healthy == 0 => "there is no quorum until more members run".to_owned(),
            Comparison::Agrees => format!("{healthy} of {voters} voting members are healthy"),
            Comparison::Differs(groups) => format!("the members hold different data: {groups}"),
            Comparison::NotCompared(why) => format!(
                "{healthy} of {voters} voting members serve requests, but their data was not compared, because {why}"
            ),
        };
        report.details = json!({
            "members": names,
            "healthy_voters": healthy,
            "is_data_compared": comparison == Comparison::Agrees,
        });
        let down = labels(view.voters().filter(|it| !it.health.is_healthy()));
        if !down.is_empty() && self.context.options.choices.repair.is_none() {
            report.next.push(format!(
                "These members are not healthy: {down}. Check the cluster:\n  {}",
                view.commands().health_command()
            ));
        }
        Ok(report)
    }
}

#[async_trait(?Send)]
impl ClusterOperation for Restart {
    fn refusals(&self) -> Vec<Refusal> {
        self.refusals.clone()
    }

    async fn observe(&mut self, with_hashes: bool) -> Result<(), Failure> {
        let observation = self.context.cluster.observe_members(with_hashes).await?;
        self.context.adopt(observation, &Target::default());
        Ok(())
    }
}
