// SPDX-License-Identifier: Apache-2.0

//! Promotes a learner that has caught up. The `node` command does this instead of replacing it.

use async_trait::async_trait;
use base::error::ShownError;
use base::shell::quote;
use diagnosis::blockers::Candidate;
use diagnosis::view::{MemberView, Target};
use engine::journal::{Outcome, Run};
use engine::{
    Cluster, Context, Environment, Failure, Kind, Operation, Report, Step, StepId, StepText, Steps,
    Summary,
};
use etcd_files::Comparison;
use member_manager::view::LockHolder;
use model::releases::UNSAFE_LEARNERS;
use model::{MemberId, Observation};
use planner::{Refusal, RefusalId};
use serde_json::json;

use super::same_data::{compare_with_leader, not_compared, not_compared_yet};
use super::verify::{describe_health, new_voter_error};
use crate::steps::{ClusterOperation, Lock, Observe};

/// How long a failing step is retried, because the members may be electing a leader.
const RETRY_SECONDS: u32 = 30;

pub struct Promotion {
    context: Context,
    /// The learner, journaled as `Run::old_id`. A later member with the same name is not promoted.
    id: MemberId,
}

impl Promotion {
    /// Returns the member's unfinished promotion, or a new run if the member awaits promotion. Returns `None`
    /// if the member is unhealthy or has wrong data.
    pub(crate) fn find_or_create_run(
        candidate: &Candidate<'_>,
        given_name: &str,
        environment: &Environment,
    ) -> Result<Option<Run>, ShownError> {
        let view = &candidate.view;
        let healthy_member = candidate
            .member()
            .filter(|member| member.health.is_healthy() && !view.has_wrong_data(member.id()));
        let entry = healthy_member.and_then(MemberView::listed);
        let Some((entry, cluster)) = entry.zip(view.observation.cluster_id) else {
            return Ok(None);
        };
        let new_run = Run {
            cluster: cluster.to_string(),
            member: entry.name.clone(),
            old_id: Some(entry.id),
            ..Run::new(Kind::Promote, given_name)
        };
        let run = environment.resume_or_begin(new_run)?;
        let is_resumed = run.begun_at.is_some();
        Ok((is_resumed || candidate.awaits_promotion()).then_some(run))
    }

    pub(crate) async fn reopen(environment: Environment, run: &Run) -> Result<Self, ShownError> {
        let cluster = environment.cluster();
        let observation = cluster.observe_fully().await?;
        run.check_cluster(&observation)?;
        Ok(Self::new(environment, cluster, observation, run.clone()).await)
    }

    pub(crate) async fn new(
        environment: Environment,
        cluster: Cluster,
        observation: Observation,
        run: Run,
    ) -> Self {
        let mut promotion = Self {
            id: run.old_id.unwrap_or_default(),
            context: environment.observed(cluster, run, observation.clone()),
        };
        let target = promotion.candidate().target;
        promotion.context.adopt(observation, &target);
        promotion.context.read_lock().await;
        promotion
    }

    /// What differs in the learner's data, if that is known and no promotion has begun.
    pub(crate) async fn difference_before_run(&self) -> Option<String> {
        if self.context.has_begun() {
            return None;
        }
        match compare_with_leader(&self.context, &self.candidate()).await {
            Ok(Comparison::Differs(what)) => Some(what),
            _ => None,
        }
    }

    fn is_voter(&self) -> bool {
        self.candidate().member().is_some_and(MemberView::is_voter)
    }

    fn notes(&self) -> Vec<String> {
        let candidate = self.candidate();
        let fixed_version = candidate
            .survivor_versions()
            .filter_map(|version| UNSAFE_LEARNERS.fixed_in(version))
            .max();
        let defect_note = fixed_version.map(|fixed_version| {
            format!(
                "This etcd release may not store a promotion correctly. Upgrade to {fixed_version} or later \
                 before you upgrade to the next minor version."
            )
        });
        let voters = candidate.other_voters().count() + 1;
        let even_voters_note =
            format!("An even number of voting members ({voters}) adds no fault tolerance.");
        let mut notes = Vec::from_iter(defect_note);
        notes.extend(voters.is_multiple_of(2).then_some(even_voters_note));
        notes
    }
}

#[async_trait(?Send)]
impl Operation for Promotion {
    fn context(&self) -> &Context {
        &self.context
    }

    fn context_mut(&mut self) -> &mut Context {
        &mut self.context
    }

    fn summary(&self) -> Summary {
        let run = self.context.run();
        Summary {
            schema: "kubectl-etcd/promote-plan/v1",
            cluster_id: self.context.observation.cluster_id,
            title: format!(
                "promote the learner \"{}\" ({}) of cluster {}",
                run.member, self.id, run.cluster
            ),
            confirmation: run.member,
            details: json!({ "target": self.candidate().target, "id": self.id }),
            notes: self.notes(),
            refusals: self.refusals(),
            ..Summary::default()
        }
    }

    fn steps(&self) -> Steps<Self> {
        let effect = "Check every member. This changes nothing.".to_owned();
        vec![
            Box::new(Observe { effect }),
            Box::new(Lock { data_dir: None }),
            Box::new(Promote),
            Box::new(Verify),
        ]
    }

    fn can_roll_back(&self) -> bool {
        !self.is_voter()
    }

    /// Only closes the run, because a promotion has either not happened or cannot be undone.
    async fn roll_back(&mut self) -> Result<(Outcome, String), Failure> {
        let (outcome, reason) = match self.is_voter() {
            true => (
                Outcome::Obsolete,
                "etcd cannot make a voter a learner again",
            ),
            false if self.context.observation.has_current_list() => {
                (Outcome::RolledBack, "the member is not a voter")
            }
            false => {
                return Err(Failure::failed(
                    "cannot roll back, because no quorum confirmed the member list",
                ));
            }
        };
        let sentence = format!("nothing to roll back: {reason}; the run is closed");
        Ok((outcome, sentence))
    }

    /// Closes the run. If `Verify` refused, the promotion has already happened and stays.
    async fn undo_refused(&mut self) -> Result<Option<Outcome>, Failure> {
        Ok(Some(match self.is_voter() {
            true => Outcome::Promoted,
            false => Outcome::Refused,
        }))
    }

    fn report(&self) -> Result<Report, ShownError> {
        let schema = "kubectl-etcd/promote-report/v1";
        let view = self.context.view();
        let result = match view.compare_healthy_voters() {
            Comparison::Agrees => "it is a healthy voting member".to_owned(),
            Comparison::Differs(_) | Comparison::NotCompared(_) => {
                describe_health(&view, "it is voting and")
            }
        };
        Ok(Report {
            subject: format!("member \"{}\"", self.context.run().member),
            result,
            ..Report::new(&self.context, schema, Outcome::Promoted)
        })
    }
}

#[async_trait(?Send)]
impl ClusterOperation for Promotion {
    fn candidate(&self) -> Candidate<'_> {
        let view = self.context.view();
        let target = match view.member(self.id) {
            Some(member) => Target::new(member.listed(), None),
            None => Target {
                name: self.id.to_string(),
                ..Target::default()
            },
        };
        Candidate::new(view, target)
    }

    fn refusals(&self) -> Vec<Refusal> {
        let mut blockers = self.candidate().promotion_blockers();
        blockers.extend(self.context.foreign_lock.as_ref().map(LockHolder::refusal));
        self.context.options.mark_overridden(blockers)
    }

    async fn observe(&mut self, with_hashes: bool) -> Result<(), Failure> {
        self.context.observe(with_hashes).await?;
        Ok(())
    }
}

struct Promote;

#[async_trait(?Send)]
impl Step<Promotion> for Promote {
    fn id(&self) -> StepId {
        StepId::Promote
    }

    fn is_done(&self, promotion: &Promotion) -> bool {
        promotion.is_voter()
    }

    fn describe(&self, promotion: &Promotion) -> StepText {
        let candidate = promotion.candidate();
        let arguments = format!("member promote {}", promotion.id);
        let effect = format!(
            "Compare the data of {} with the leader's, and make it a voting member. It keeps running with its data. This cannot be rolled back.",
            candidate.target.name
        );
        let commands = candidate.view.commands();
        StepText::new(effect, [commands.etcdctl(candidate.leader(), &arguments)])
    }

    async fn run(&self, promotion: &mut Promotion) -> Result<(), Failure> {
        engine::poll(promotion, RETRY_SECONDS, async |promotion| {
            // Check the learner before each attempt. etcd would promote even a learner that has just stopped,
            // and the cluster could then lose its quorum.
            promotion.recheck().await?;
            // The response to an earlier attempt may have been lost.
            if promotion.is_voter() {
                return Ok(None);
            }
            let (context, candidate) = (&promotion.context, promotion.candidate());
            let name = &candidate.target.name;
            match compare_with_leader(context, &candidate).await {
                Ok(Comparison::Agrees) => {}
                Ok(Comparison::NotCompared(why)) => return Ok(Some(not_compared_yet(&why))),
                Ok(Comparison::Differs(what)) => {
                    let sentence = format!("the data of the learner {name} differs: {what}");
                    let replace = context.options.command(&format!("node {}", quote(name)));
                    let refusal = Refusal::new(RefusalId::HashUnequal, sentence, "Replace it.");
                    return engine::refuse(refusal.with_commands([replace]));
                }
                Err(_) if context.options.overrides(RefusalId::HashUnknown) => {}
                Err(error) => {
                    return Ok(Some(Failure::Refused(vec![not_compared(
                        &candidate, &error,
                    )])));
                }
            }
            match request_promotion(promotion, promotion.id).await {
                // `Ok(Some(_))` makes `poll` try again.
                Err(failure @ Failure::Failed(_)) => Ok(Some(failure)),
                result => result.map(|()| None),
            }
        })
        .await
    }
}

/// Asks for the promotion, preferably from the leader. With authentication, no other member accepts it.
pub(crate) async fn request_promotion(
    operation: &impl ClusterOperation,
    id: MemberId,
) -> Result<(), Failure> {
    let (context, candidate) = (operation.context(), operation.candidate());
    context.check_before_change().await?;
    let leader = candidate.leader();
    let client = match candidate.survivors().find(|m| Some(m.id()) == leader) {
        Some(leader) => context.cluster.recent_client(leader.endpoint()).await?,
        None => context.survivor_client().await?,
    };
    Ok(client.member_promote(id).await.map(drop)?)
}

/// Compares the hashes, which cover every value and the history. A learner serves none.
struct Verify;

#[async_trait(?Send)]
impl Step<Promotion> for Verify {
    fn id(&self) -> StepId {
        StepId::Verify
    }

    fn describe(&self, promotion: &Promotion) -> StepText {
        StepText::new(
            "Check that all running members have the same leader and data, and release the lock.",
            [promotion.candidate().etcdctl("endpoint hashkv --cluster")],
        )
    }

    async fn run(&self, promotion: &mut Promotion) -> Result<(), Failure> {
        engine::poll(promotion, RETRY_SECONDS, async |promotion| {
            promotion.observe(/* with_hashes */ true).await?;
            let options = &promotion.context.options;
            // A refusal closes the run, so that its lock does not block the repair.
            let candidate = promotion.candidate();
            if candidate.view.has_wrong_data(promotion.id) {
                let sentence = format!(
                    "{} was promoted, but its data differs from the other members'",
                    candidate.target.name
                );
                let remedy = "Replace it, as the health report advises.";
                let refusal = Refusal::new(RefusalId::HashUnequal, sentence, remedy);
                return engine::refuse(refusal.with_commands([options.health_command()]));
            }
            let hint = format!("For the next step, run:\n  {}", options.health_command());
            Ok(new_voter_error(&promotion.candidate(), options).map(|fault| fault.with_hint(hint)))
        })
        .await
    }
}
