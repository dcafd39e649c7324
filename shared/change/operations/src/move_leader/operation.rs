// SPDX-License-Identifier: Apache-2.0

//! The `move-leader` operation: selects the new leader (the *successor*), lists the steps and rolls back.

use std::time::Duration;

use async_trait::async_trait;
use base::error::ShownError;
use cluster::target;
use diagnosis::view::{ClusterView, MemberView};
use engine::journal::{Event, Journal, Outcome, Run, is_in_use, load_runs};
use engine::{
    Cluster, Context, Environment, Failure, Kind, Operation, Report, StepId, Steps, Summary, Table,
};
use jiff::Timestamp;
use model::{Observation, Probe, ProbeErrorKind};
use planner::{Refusal, RefusalId};
use serde_json::json;

use super::transfer::{TransferRecord, TransferStep, describe_removed_voters};
use crate::steps::{ClusterOperation, Lock, Observe};

/// The time between the two samples from which the disks are compared.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);

/// A run that was interrupted within this time is resumed, because its lock could still block a new run.
const RESUME_WITHIN: Duration = Duration::from_secs(60);

/// Moves the leadership to the successor. The successor's id is stored in `Run::old_id`, which is the
/// journal's field for the member that a run acts on.
pub struct LeadershipTransfer {
    pub(super) context: Context,
    pub(super) record: Option<TransferRecord>,
    /// Whether this process has requested the transfer. A request from before an interruption does not count,
    /// because its result is unknown.
    pub(super) has_requested: bool,
    /// The leader when this process began.
    previous_leader: Option<String>,
    /// False if this is a new run and the selected member already leads.
    has_work: bool,
    has_hash_timed_out: bool,
}

impl LeadershipTransfer {
    /// Selects the member `name`, or else the fastest follower.
    pub async fn open(environment: Environment, name: Option<&str>) -> Result<Self, ShownError> {
        let cluster = environment.cluster().without_helper_pod();
        let first = cluster.observe_without_hashes().await?;
        // A mistyped name must not wait for the measurement.
        if let Some(name) = name.filter(|_| ClusterView::new(&first).quorum.healthy_voters > 0) {
            target::find(&first, name, /* is_node */ false)?;
        }
        let observation = observe_again(&cluster, &first).await?;
        let view = ClusterView::new(&observation);
        let successor = match name {
            // Skip the lookup, so that the user learns of the lost quorum instead of an unknown name.
            Some(_) if view.quorum.healthy_voters == 0 => None,
            Some(name) => {
                let located = target::find(&observation, name, /* is_node */ false)?;
                let member = view
                    .member_of(&located.target)
                    .filter(|member| member.listed().is_some());
                let unlisted = || {
                    ShownError::usage(format!("\"{name}\" is not a member of this cluster"))
                        .with_hint(format!(
                            "List the members:\n  {}",
                            environment.options.health_command()
                        ))
                };
                Some(member.ok_or_else(unlisted)?)
            }
            // Keep the current leader if even the fastest follower has a much slower disk.
            None => match view.fastest_successor(|_| true) {
                Some(follower) if view.is_slower_than_leader(follower) => view.current_leader(),
                fastest => fastest,
            },
        };
        let cluster_id = observation.cluster_id.map(|id| id.to_string());
        let run = Run {
            cluster: cluster_id.unwrap_or_default(),
            old_id: successor.map(MemberView::id),
            ..Run::new(Kind::MoveLeader, "move-leader")
        };
        // If the user names no member, resume a recently interrupted run, even if another follower is now the
        // fastest. An older run chose its successor from outdated measurements. Resume such a run only if a
        // voter is unhealthy, because its transfer may have cut that voter off from the leader.
        let has_unhealthy_voter = view.voters().any(|voter| !voter.health.is_healthy());
        let should_resume = |other: &Run| {
            let is_recent = other.last_at > Some(Timestamp::now() - RESUME_WITHIN);
            name.is_none() && other.cluster == run.cluster && (is_recent || has_unhealthy_voter)
        };
        let mut unfinished = environment.unfinished_runs(Kind::MoveLeader)?.into_iter();
        let run = match unfinished.find(should_resume) {
            Some(interrupted) => interrupted,
            None => environment.resume_or_begin(run)?,
        };
        Self::new(environment.observed(cluster, run, observation)).await
    }

    pub(crate) async fn reopen(environment: Environment, run: &Run) -> Result<Self, ShownError> {
        let cluster = environment.cluster().without_helper_pod();
        let observation = cluster.observe_fully().await?;
        run.check_cluster(&observation)?;
        Self::new(environment.observed(cluster, run.clone(), observation)).await
    }

    async fn new(mut context: Context) -> Result<Self, ShownError> {
        context.read_lock().await;
        let (view, run) = (context.view(), context.run());
        let leader = view.current_leader();
        for unfinished in unfinished_transfers(&context)? {
            let record = TransferRecord::load(&unfinished)?;
            if let Some(sentence) = describe_removed_voters(&view, record.as_ref()) {
                context.warn(&format!(
                    "run {} was interrupted, and {sentence}",
                    unfinished.run
                ));
            }
        }
        Ok(Self {
            record: TransferRecord::load(&run)?,
            has_requested: false,
            previous_leader: leader.map(|leader| leader.label().to_owned()),
            has_work: context.has_begun() || leader.map(MemberView::id) != run.old_id,
            has_hash_timed_out: false,
            context,
        })
    }

    fn successor(&self) -> Option<MemberView<'_>> {
        self.context
            .view()
            .member(self.context.run().old_id?)
            .cloned()
    }

    /// Says why the transfer is unnecessary, or may not help.
    fn successor_note(&self) -> Option<String> {
        let view = self.context.view();
        let successor = self.successor()?;
        let name = self.successor_name();
        if !self.has_work {
            let why = match view.fastest_successor(|_| true) {
                Some(other) if view.is_slower_than_leader(other) => " and has the fastest disk",
                None if view.quorum.voters == 1 => " and is the only voting member",
                _ => "",
            };
            return Some(format!("{name} already leads{why}, so nothing is changed."));
        }
        if view.is_slower_than_leader(&successor) {
            return Some(format!(
                "The disk of {name} is slower than the leader's, so writes may take longer afterwards."
            ));
        }
        let is_unmeasured = view.fsync_time(&successor).is_none();
        is_unmeasured.then(|| format!("The speed of the disk of {name} could not be measured."))
    }

    fn unhealthy_voter_warnings(&self) -> Vec<String> {
        let view = self.context.view();
        let warnings = view.voters().filter_map(|voter| {
            let reason = voter.health.reason()?;
            Some(format!("member {} is unhealthy: {reason}", voter.label()))
        });
        warnings.collect()
    }

    pub(super) fn successor_name(&self) -> &str {
        self.successor().map_or("", |member| member.label())
    }
}

/// The lock cannot be held if etcd is only reached by running etcdctl in its pods.
fn supports_lock(context: &Context) -> bool {
    context.cluster.relay().is_none()
}

fn unfinished_transfers(context: &Context) -> Result<Vec<Run>, ShownError> {
    let (mut runs, cluster) = (load_runs(&context.options.runs_dir)?, context.run().cluster);
    runs.retain(|it| {
        it.operation == Kind::MoveLeader && it.cluster == cluster && it.is_unfinished()
    });
    Ok(runs)
}

/// Samples the metrics twice, because a disk may have become slow only recently. Also requests HashKV.
async fn observe_again(cluster: &Cluster, first: &Observation) -> Result<Observation, ShownError> {
    let has_metrics = first.members.iter().any(|m| m.metrics.value().is_some());
    if !has_metrics {
        return cluster.observe_members(/* with_hashes */ true).await;
    }
    tokio::time::sleep(SAMPLE_INTERVAL).await;
    let mut second = cluster.observe_members(/* with_hashes */ true).await?;
    for member in &mut second.members {
        let earlier = first.members.iter().find(|other| other.id() == member.id());
        if let Probe::Answered { value, .. } = &mut member.metrics {
            value.before = earlier.and_then(|earlier| Some(earlier.metrics.value()?.now.clone()));
        }
    }
    Ok(second)
}

#[async_trait(?Send)]
impl Operation for LeadershipTransfer {
    fn context(&self) -> &Context {
        &self.context
    }

    fn context_mut(&mut self) -> &mut Context {
        &mut self.context
    }

    fn summary(&self) -> Summary {
        let (view, name, refusals) = (self.context.view(), self.successor_name(), self.refusals());
        let leader = view.current_leader().map(MemberView::id);
        let fsync_seconds =
            |member: &MemberView<'_>| view.fsync_time(member).map(|time| time.as_secs_f64());
        let row = |member: &MemberView<'_>| {
            let role = match member.health.is_healthy() {
                _ if Some(member.id()) == leader => "leader",
                true => "follower",
                false => "not healthy",
            };
            let fsync = fsync_seconds(member).map(|seconds| format!("{:.1} ms", seconds * 1000.0));
            let cells = [member.label(), role, fsync.as_deref().unwrap_or("unknown")];
            Vec::from(cells.map(str::to_owned))
        };
        let members = view
            .voters()
            .map(|voter| json!({ "name": voter.label(), "id": voter.id(), "fsync_seconds": fsync_seconds(voter) }));
        let members = Vec::from_iter(members);
        let mut notes = Vec::from_iter(self.successor_note());
        if self.has_work {
            for (member, why) in view.compare_hashes(|_| true).missing {
                let label = member.label();
                notes.push(format!("The data of {label} was not compared: {why}."));
            }
        }
        Summary {
            schema: "kubectl-etcd/move-leader-plan/v1",
            cluster_id: self.context.observation.cluster_id,
            title: match refusals.is_empty() {
                true => format!("move the leadership to \"{name}\""),
                false => String::new(),
            },
            confirmation: name.to_owned(),
            table: Table {
                columns: &["MEMBER", "ROLE", "MEAN FSYNC"],
                rows: view.voters().map(row).collect(),
            },
            details: json!({ "leader": self.previous_leader, "successor": self.successor().map(|member| member.label()), "members": members }),
            notes,
            refusals,
            ..Summary::default()
        }
    }

    fn steps(&self) -> Steps<Self> {
        let Some(to) = self.context.run().old_id.filter(|_| self.has_work) else {
            return Vec::new();
        };
        let effect = "Check every member. This changes nothing.".to_owned();
        let mut steps: Steps<Self> = vec![Box::new(Observe { effect })];
        if supports_lock(&self.context) {
            steps.push(Box::new(Lock { data_dir: None }));
        }
        steps.push(Box::new(TransferStep { to }));
        steps
    }

    /// Closes the cluster's other unfinished transfers, because resuming one would undo this one.
    fn checkpoint(&mut self, next: StepId) -> Result<(), ShownError> {
        if next != StepId::MoveLeader {
            return Ok(());
        }
        let (runs_dir, run) = (&self.context.options.runs_dir, self.context.run());
        for other in unfinished_transfers(&self.context)? {
            if other.run != run.run && !is_in_use(runs_dir, &other.run)? {
                let outcome = Outcome::Obsolete;
                Journal::open(runs_dir, &other.run)?.write(Event::Finished { outcome })?;
            }
        }
        Ok(())
    }

    fn can_roll_back(&self) -> bool {
        true
    }

    /// Closes the run. Moves the leadership back only if the transfer has cut a voter off from the leader.
    async fn roll_back(&mut self) -> Result<(Outcome, String), Failure> {
        let run = self.context.run();
        let mut result = None;
        if let Some(to) = run.old_id.filter(|_| self.context.foreign_lock.is_none()) {
            // Do not lock a diverged cluster: that writes a key before it is decided whose data is kept.
            if supports_lock(&self.context) && !self.context.view().has_diverged() {
                self.context.lock_for_rollback().await?;
            }
            result = TransferStep { to }.move_back_if_isolated(self).await?;
        }
        let result = result.unwrap_or_else(|| {
            for warning in self.unhealthy_voter_warnings() {
                self.context.warn(&warning);
            }
            "the leadership stays where it is".to_owned()
        });
        let health = self.context.options.health_command();
        let sentence = format!("the run is closed: {result}. Check the cluster:\n  {health}");
        Ok((Outcome::ClosedIncomplete, sentence))
    }

    async fn undo_refused(&mut self) -> Result<Option<Outcome>, Failure> {
        Ok(Some(Outcome::Refused))
    }

    fn report(&self) -> Result<Report, ShownError> {
        let name = self.successor_name();
        let previous_leader = self
            .previous_leader
            .as_deref()
            .filter(|leader| *leader != name);
        let from = previous_leader.map_or_else(String::new, |leader| format!(" from \"{leader}\""));
        let next =
            "A later election can move it again, so also correct the cause if a member is slow.";
        let schema = "kubectl-etcd/move-leader-report/v1";
        let mut report = Report::new(&self.context, schema, Outcome::Moved);
        if self.has_requested {
            report.subject = format!("the leadership{from} to \"{name}\"");
            report.result = "every healthy voter follows it".to_owned();
        } else {
            report.outcome = Outcome::Obsolete;
            report.subject = "the run".to_owned();
            report.result = format!("\"{name}\" already leads, so this command moved nothing");
        }
        report.warnings = self.unhealthy_voter_warnings();
        report.details = json!({ "leader": name, "previous_leader": previous_leader });
        report.next.push(next.to_owned());
        Ok(report)
    }
}

#[async_trait(?Send)]
impl ClusterOperation for LeadershipTransfer {
    fn refusals(&self) -> Vec<Refusal> {
        let blocker = self
            .context
            .view()
            .leadership_blocker(self.successor().as_ref());
        let mut refusals = Vec::from_iter(blocker);
        if let Some(limit) = self
            .context
            .observation
            .access
            .talos
            .as_ref()
            .and_then(|it| it.limit.as_ref())
        {
            let sentence = format!(
                "talosctl would give the leadership to any member, healthy or not, and {limit}"
            );
            let remedy = "Use the role os:admin, from a machine that reaches port 2379.";
            refusals.push(Refusal::new(RefusalId::NotPermitted, sentence, remedy));
        }
        if self.has_work
            && let Some(holder) = &self.context.foreign_lock
        {
            let status = self.context.options.command("status");
            refusals.push(holder.refusal().with_commands([status]));
        }
        refusals
    }

    /// Observes the cluster. After one HashKV request has timed out, later observations omit HashKV to spare
    /// the slow cluster. They still request it while the members' hashes differ, because the `HashUnequal`
    /// refusal would otherwise disappear.
    async fn observe(&mut self, with_hashes: bool) -> Result<(), Failure> {
        let members = self.context.observation.members.iter();
        let mut hash_errors = members.filter_map(|member| member.hash_kv.error());
        self.has_hash_timed_out |= hash_errors.any(|error| error.kind == ProbeErrorKind::NoAnswer);
        let refusals = self.refusals();
        let data_differs = refusals.iter().any(|r| r.id == RefusalId::HashUnequal);
        let with_hashes = with_hashes && (data_differs || !self.has_hash_timed_out);
        self.context.observe(with_hashes).await?;
        Ok(())
    }
}
