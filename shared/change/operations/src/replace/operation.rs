// SPDX-License-Identifier: Apache-2.0

//! The steps of a replacement, and its state between them.

use std::rc::Rc;

use async_trait::async_trait;
use base::error::ShownError;
use diagnosis::blockers::Candidate;
use diagnosis::view::MemberView;
use engine::journal::{Event, Outcome};
use engine::{Context, Failure, Operation, Report, StepId, Steps, Summary};
use jiff::Timestamp;

use member_manager::{JoinSettings, MemberDefinition, MemberManager, RunRecord};
use model::MemberId;
use planner::Refusal;

use super::join::{Add, Recreate, Wait};
use super::reset::{AwaitReset, SaveFiles};
use super::same_data::Mismatch;
use super::verify::Verify;
use crate::member::refusals;
use crate::member::state::{TargetState, UnfinishedRun};
use crate::steps::{
    ClusterOperation, Lock, MemberOperation, MoveLeader, Observe, RemoveMembers, Save, SetAside,
    Snapshot, Stop,
};

/// Removes a member and adds its successor: a new member with a new id on the same node.
pub struct Replacement {
    pub context: Context,
    pub node: Rc<dyn MemberManager>,
    pub state: TargetState,
    /// The container, manifest or unit that ran the old member, once it is saved.
    pub(super) definition: Option<MemberDefinition>,
    /// Whether the member joins a recovered cluster. If so, it must never run with its old settings again.
    pub(super) is_rejoin: bool,
    /// The timestamp in the name of the snapshot that this process takes.
    pub(super) snapshot_stamp: String,
    /// The ids and names of the other members when this process began.
    pub(super) initial_others: Vec<(MemberId, String)>,
    /// Why the new member would not have, or does not have, the cluster's data.
    pub(super) mismatch: Option<Mismatch>,
    /// A sentence about the API server, set by the step `Verify`: `Ok` if it is ready, `Err` if not.
    pub(super) api_server_status: Option<Result<String, String>>,
}

#[async_trait(?Send)]
impl Operation for Replacement {
    fn context(&self) -> &Context {
        &self.context
    }

    fn context_mut(&mut self) -> &mut Context {
        &mut self.context
    }

    fn summary(&self) -> Summary {
        self.describe_plan()
    }

    fn steps(&self) -> Steps<Self> {
        let node = || Rc::clone(&self.node);
        let is_reset = self.state.node.reset.is_some();
        let mut steps: Steps<Self> = vec![
            Box::new(Observe {
                effect: self.describe_checks(),
            }),
            Box::new(Lock {
                data_dir: (!is_reset).then(|| self.state.node.data.data_dir.clone()),
            }),
            Box::new(MoveLeader {
                from: self.state.id_to_remove(),
            }),
            Box::new(Snapshot {
                stamp: self.snapshot_stamp.clone(),
            }),
        ];
        let change: Steps<Self> = match is_reset {
            true => vec![
                Box::new(SaveFiles),
                Box::new(RemoveMembers { earlier_stop: None }),
                Box::new(AwaitReset),
            ],
            false => vec![
                Box::new(Save { node: node() }),
                Box::new(Stop { node: node() }),
                Box::new(RemoveMembers {
                    earlier_stop: Some(Stop { node: node() }),
                }),
                Box::new(SetAside {
                    node: node(),
                    stamp: self.context.run().stamp,
                }),
                Box::new(Add),
                Box::new(Recreate),
            ],
        };
        steps.extend(change);
        steps.push(Box::new(Wait));
        steps.push(Box::new(Verify));
        steps
    }

    /// Saves the old member's definition in the local journal if it is not there yet. That is the case if the
    /// definition was read from the `RunRecord` on the node.
    fn checkpoint(&mut self, _: StepId) -> Result<(), ShownError> {
        let run = self.context.run();
        let has_saved_event = run.restart_policy.is_some(); // Only `Event::Saved` sets this field.
        // For a rejoin, the recovery has saved the definition.
        let is_stored = has_saved_event || self.is_rejoin;
        if let Some(definition) = self.definition.as_ref().filter(|_| !is_stored) {
            engine::definition::save(self.context.journal()?, definition)?;
            // A journal must start with `Begun`. In a run taken over from another machine, the first
            // checkpoint precedes that event, so the next checkpoint writes `Saved`.
            let journal_has_entries = run.last_at.is_some();
            if journal_has_entries {
                self.context
                    .write_event(engine::definition::saved_event(definition))?;
            }
        }
        Ok(())
    }

    fn can_roll_back(&self) -> bool {
        self.context.run().furthest <= Some(StepId::Remove)
    }

    async fn roll_back(&mut self) -> Result<(Outcome, String), Failure> {
        self.restore_or_withdraw().await
    }

    async fn undo_refused(&mut self) -> Result<Option<Outcome>, Failure> {
        if matches!(self.mismatch, Some(Mismatch::Learner(_))) {
            return self.discard_learner().await.map(Some);
        }
        let is_restored = self.restore_after_refusal().await?;
        Ok(is_restored.then_some(Outcome::Refused))
    }

    fn report(&self) -> Result<Report, ShownError> {
        Ok(self.describe_result())
    }
}

#[async_trait(?Send)]
impl ClusterOperation for Replacement {
    fn candidate(&self) -> Candidate<'_> {
        self.state.candidate(&self.context.options)
    }

    fn refusals(&self) -> Vec<Refusal> {
        let options = &self.context.options;
        let mut all = refusals::check(&self.state, options);
        if let Some(mismatch) = &self.mismatch {
            mismatch.add_to(&mut all, &self.candidate(), options);
        }
        all
    }

    async fn observe(&mut self, with_hashes: bool) -> Result<(), Failure> {
        let (observed, view) = tokio::join!(self.context.observe(with_hashes), self.node.observe());
        observed?;
        (self.state.observation, self.state.node) = (self.context.observation.clone(), view?);
        self.state.unfinished_run = Some(UnfinishedRun::from_run(&self.context.run()));
        Ok(())
    }

    /// If the successor is broken too, begins the replacement again with the successor as its target.
    fn after_first_check(&mut self) -> Result<(), Failure> {
        // A successor that cannot continue with its data must be replaced too. The state never asks to remove a
        // usable successor, so any id to remove other than the run's `old_id` is a broken one.
        let earlier_id = self.context.run().old_id;
        let Some(old_id) = self
            .state
            .id_to_remove()
            .filter(|id| Some(*id) != earlier_id)
        else {
            return Ok(());
        };
        self.context.warn(&format!(
            "the new member {old_id} cannot continue with its data, so it is replaced as well"
        ));
        let stamp = engine::stamp(Timestamp::now());
        engine::definition::archive(self.context.journal()?, &stamp)?;
        self.context
            .write_event(Event::BegunAgain { old_id, stamp })?;
        self.definition = None;
        self.state.unfinished_run = Some(UnfinishedRun::from_run(&self.context.run()));
        Ok(())
    }
}

impl MemberOperation for Replacement {
    fn state(&self) -> &TargetState {
        &self.state
    }

    fn state_to_compare(&mut self) -> (&Context, &mut TargetState) {
        (&self.context, &mut self.state)
    }

    fn ids_to_remove(&self) -> Vec<MemberId> {
        let candidate = self.candidate();
        let others = candidate.also_removed().map(MemberView::id);
        candidate.removes.into_iter().chain(others).collect()
    }

    fn definition(&self) -> Option<&MemberDefinition> {
        self.definition.as_ref()
    }

    fn set_definition(&mut self, definition: MemberDefinition) {
        self.definition = Some(definition);
    }

    fn join_settings(&self) -> JoinSettings {
        self.state.join_settings(&self.context.options)
    }

    fn node_record(&self, definition: &MemberDefinition) -> Option<RunRecord> {
        let run = self.context.run();
        Some(RunRecord {
            run: run.run,
            who: run.who,
            since: self.context.lock_holder.since.clone(),
            member: self.state.target.name.clone(),
            cluster: run.cluster,
            old_id: run.old_id,
            stamp: run.stamp,
            aside_dir: self.context.options.aside_dir.clone(),
            saved: definition.clone(),
        })
    }

    fn runs_successor(&self) -> bool {
        self.state.runs_successor()
    }

    fn has_successor_data(&self) -> bool {
        self.state.has_successor_data()
    }
}
