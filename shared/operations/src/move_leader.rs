// SPDX-License-Identifier: Apache-2.0

//! `move-leader`: transfers the leadership to another voter.

use std::time::Duration;

use async_trait::async_trait;
use base::error::ShownError;
use diagnosis::blockers::Candidate;
use diagnosis::model::{MemberId, Observation, Probe, ProbeErrorKind, Refusal, RefusalId};
use diagnosis::view::{ClusterView, MemberView, Target};
use engine::journal::{Outcome, Run};
use engine::{
    Cluster, Context, Environment, Failure, Kind, Operation, Report, Step, StepId, StepText, Steps,
    Summary, Table, target,
};
use node::view::LockHolder;
use serde_json::json;

use crate::calls::MaintenanceClient;
use crate::steps::{ClusterOperation, Lock, Observe};

/// The time between the two samples from which the disks are compared.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
/// etcd abandons a transfer after one election timeout, but the request would keep waiting.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const CONFIRMATION_SECONDS: u32 = 15;

/// A leadership transfer. The run's `old_id` is the member that is to lead.
pub struct LeaderMove {
    context: Context,
    observation: Observation,
    /// The leader when this process began.
    previous_leader: Option<String>,
    /// False if this is a new run and the selected member already leads.
    has_work: bool,
    /// The other run that holds the lock in etcd, if any.
    foreign_lock: Option<LockHolder>,
    has_hash_timed_out: bool,
}

impl LeaderMove {
    /// Selects the member `name`, or else the fastest follower.
    pub async fn open(environment: Environment, name: Option<&str>) -> Result<Self, ShownError> {
        let cluster = environment.cluster().without_helper_pod();
        let observation = observe_twice(&cluster).await?;
        let view = ClusterView::new(&observation);
        let successor = match name {
            // Skip the lookup, so that the user learns of the lost quorum instead of an unknown name.
            Some(_) if view.quorum.healthy_voters == 0 => None,
            Some(name) => {
                let located = target::find(&observation, name, false)?;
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
            None => match view.fastest_successor(|_| true) {
                Some(follower) if view.is_slower_than_leader(follower) => view.current_leader(),
                fastest => fastest,
            },
        };
        let run = Run {
            cluster: observation
                .cluster_id
                .map(|id| id.to_string())
                .unwrap_or_default(),
            old_id: successor.map(MemberView::id),
            ..Run::new(Kind::MoveLeader, "move-leader")
        };
        let context = environment.context(cluster, environment.resume_or_begin(run)?);
        Ok(Self::new(context, observation).await)
    }

    pub(crate) async fn reopen(environment: Environment, run: &Run) -> Result<Self, ShownError> {
        let cluster = environment.cluster().without_helper_pod();
        let observation = cluster.observe_fully().await?;
        run.check_cluster(&observation)?;
        Ok(Self::new(environment.context(cluster, run.clone()), observation).await)
    }

    async fn new(mut context: Context, observation: Observation) -> Self {
        context.set_peers(&observation, &Target::default());
        let (view, run) = (ClusterView::new(&observation), context.run());
        let leader = view.current_leader();
        let lock = match context.cluster.etcdctl() {
            Some(_) => None,
            None => (context.cluster.lock_holder(&observation).await).unwrap_or_default(),
        };
        Self {
            previous_leader: leader.map(|leader| leader.label().to_owned()),
            has_work: context.has_begun() || leader.map(MemberView::id) != run.old_id,
            foreign_lock: lock.filter(|holder| holder.run != run.run),
            has_hash_timed_out: false,
            observation,
            context,
        }
    }

    fn view(&self) -> ClusterView<'_> {
        ClusterView::new(&self.observation)
    }

    fn successor(&self) -> Option<MemberView<'_>> {
        self.view().member(self.context.run().old_id?).cloned()
    }

    fn successor_name(&self) -> &str {
        self.successor().map_or("", |member| member.label())
    }
}

/// Observes twice, because a disk may have become slow only recently. The second time compares the data.
async fn observe_twice(cluster: &Cluster) -> Result<Observation, ShownError> {
    let first = cluster.observe_without_hashes().await?;
    if first
        .members
        .iter()
        .all(|member| member.metrics.value().is_none())
    {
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
impl Operation for LeaderMove {
    fn context(&self) -> &Context {
        &self.context
    }

    fn context_mut(&mut self) -> &mut Context {
        &mut self.context
    }

    fn summary(&self) -> Summary {
        let (view, name, refusals) = (self.view(), self.successor_name(), self.refusals());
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
        let note = self.successor().and_then(|successor| {
            if !self.has_work {
                let is_fastest = view.fastest_successor(|_| true).is_some_and(|follower| view.is_slower_than_leader(follower));
                let why = if is_fastest { " and has the fastest disk" } else { "" };
                Some(format!("{name} already leads{why}, so nothing is changed."))
            } else if view.is_slower_than_leader(&successor) {
                Some(format!("The disk of {name} is slower than the leader's, so writes may take longer afterwards."))
            } else {
                fsync_seconds(&successor).is_none().then(|| format!("The speed of the disk of {name} could not be measured."))
            }
        });
        let uncompared = view.compare_hashes(|_| true).missing;
        let uncompared = uncompared
            .iter()
            .filter(|_| self.has_work)
            .map(|(member, why)| {
                format!("The data of {} was not compared: {why}.", member.label())
            });
        let notes = Vec::from_iter(note.into_iter().chain(uncompared));
        Summary {
            schema: "kubectl-etcd/move-leader-plan/v1",
            cluster_id: self.observation.cluster_id,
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
        // The lock cannot be held if etcd is only reached by running etcdctl in its pods.
        if self.context.cluster.etcdctl().is_none() {
            steps.push(Box::new(Lock { data_dir: None }));
        }
        steps.push(Box::new(HandOver { to }));
        steps
    }

    fn can_roll_back(&self) -> bool {
        true
    }

    async fn roll_back(&mut self) -> Result<(Outcome, String), Failure> {
        let sentence = "the run is closed, and the leadership stays where it is";
        Ok((Outcome::Withdrawn, sentence.to_owned()))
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
        Ok(Report {
            subject: format!("the leadership{from} to \"{name}\""),
            result: "every healthy voter follows it".to_owned(),
            details: json!({ "leader": name, "previous_leader": previous_leader }),
            next: vec![next.to_owned()],
            ..Report::new(
                &self.context,
                "kubectl-etcd/move-leader-report/v1",
                Outcome::Moved,
            )
        })
    }
}

#[async_trait(?Send)]
impl ClusterOperation for LeaderMove {
    fn candidate(&self) -> Candidate<'_> {
        Candidate::new(self.view(), Target::default())
    }

    fn refusals(&self) -> Vec<Refusal> {
        let blocker = self.view().leadership_blocker(self.successor().as_ref());
        let lock = self.foreign_lock.iter().filter(|_| self.has_work);
        blocker
            .into_iter()
            .chain(lock.map(LockHolder::refusal))
            .collect()
    }

    /// After a hash has timed out, more would only add load to a slow cluster. They are then requested
    /// only if the data differed, because that refusal would otherwise be lost.
    async fn observe(&mut self, with_hashes: bool) -> Result<(), Failure> {
        self.has_hash_timed_out |= self
            .observation
            .members
            .iter()
            .filter_map(|member| member.hash_kv.error())
            .any(|error| error.kind == ProbeErrorKind::NoAnswer);
        let differs = self
            .refusals()
            .iter()
            .any(|it| it.id == RefusalId::HashUnequal);
        let with_hashes = with_hashes && (differs || !self.has_hash_timed_out);
        self.observation = self.context.observe(with_hashes).await?;
        Ok(())
    }
}

struct HandOver {
    to: MemberId,
}

#[async_trait(?Send)]
impl Step<LeaderMove> for HandOver {
    fn id(&self) -> StepId {
        StepId::MoveLeader
    }

    fn is_done(&self, operation: &LeaderMove) -> bool {
        let candidate = operation.candidate();
        candidate.survivors().any(|voter| voter.id() == self.to)
            && candidate
                .survivors()
                .all(|voter| voter.leader() == Some(self.to))
    }

    fn describe(&self, operation: &LeaderMove) -> StepText {
        let (view, name) = (operation.view(), operation.successor_name());
        let leader = view.current_leader().map(MemberView::id);
        StepText::new(
            format!(
                "Transfer the leadership to {name}. Writes can fail during the transfer. No data changes, so no snapshot is taken."
            ),
            [view
                .commands()
                .etcdctl(leader, &format!("move-leader {}", self.to))],
        )
    }

    async fn run(&self, operation: &mut LeaderMove) -> Result<(), Failure> {
        operation.recheck().await?;
        let (context, view) = (&operation.context, operation.view());
        let leader = view
            .current_leader()
            .ok_or_else(|| context.no_survivor_error())?;
        let from = leader.id();
        let voters = Vec::from_iter(operation.candidate().survivors().map(MemberView::id));
        let client = MaintenanceClient::connect(context, leader.endpoint()).await?;
        let cause = match tokio::time::timeout(REQUEST_TIMEOUT, client.move_leader(self.to)).await {
            Ok(Ok(())) => {
                "the transfer was confirmed, but an election may have followed".to_owned()
            }
            Ok(Err(error)) if error.message().contains("permission denied") => {
                return engine::refuse(Refusal::not_permitted(error.message()));
            }
            Ok(Err(error)) => error.message().to_owned(),
            Err(_) => "the leader did not confirm the transfer".to_owned(),
        };
        let problem = ShownError::failed(format!(
            "{} has not become the leader",
            operation.successor_name()
        ))
        .caused_by(cause)
        .with_hint(format!(
            "Check the cluster:\n  {}",
            context.options.health_command()
        ));
        // Only the members' own view decides, because the response can be lost.
        let confirmed = engine::poll(operation, CONFIRMATION_SECONDS, async |operation| {
            operation.observe(false).await?;
            let is_followed = self.isolated_voter(operation, &voters).is_none();
            Ok((!self.is_done(operation) || !is_followed).then(|| problem.clone()))
        })
        .await;
        match self.isolated_voter(operation, &voters) {
            Some(name) if self.is_done(operation) => hand_back(operation, from, name).await,
            _ => confirmed,
        }
    }
}

impl HandOver {
    /// The first of `voters` that responds but does not follow the new leader. etcd can report a link
    /// between two followers as connected although it drops every packet.
    fn isolated_voter<'a>(
        &self,
        operation: &'a LeaderMove,
        voters: &[MemberId],
    ) -> Option<&'a str> {
        let view = operation.view();
        let mut members = voters.iter().filter_map(|id| view.member(*id));
        members
            .find(|member| {
                member.observed.status.value().is_some() && member.leader() != Some(self.to)
            })
            .map(|member| member.label())
    }
}

/// Returns the leadership to `previous`, which the isolated member could reach, and ends the run.
async fn hand_back(
    operation: &LeaderMove,
    previous: MemberId,
    isolated: &str,
) -> Result<(), Failure> {
    let context = &operation.context;
    context.check_before_change().await?;
    let leader = operation
        .successor()
        .ok_or_else(|| context.no_survivor_error())?;
    let client = MaintenanceClient::connect(context, leader.endpoint()).await?;
    let result = match tokio::time::timeout(REQUEST_TIMEOUT, client.move_leader(previous)).await {
        Ok(Ok(())) => "so the leadership was moved back",
        _ => "and moving the leadership back was not confirmed",
    };
    let sentence = format!(
        "{isolated} did not follow {} as the leader, {result}",
        leader.label()
    );
    let remedy = "Check the peer URLs of both members, and any firewall between them.";
    engine::refuse(
        Refusal::new(RefusalId::NoSuccessor, sentence, remedy)
            .with_commands([context.options.health_command()]),
    )
}
