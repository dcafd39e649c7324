// SPDX-License-Identifier: Apache-2.0

//! The plan: plain data, made from one look at the state, shown before anything happens.

use diagnosis::blockers::Candidate;
use diagnosis::model::{ClusterId, MemberId};
use diagnosis::view::tolerance;
use serde::Serialize;

use super::options::Options;
use super::refusals::{self, Refusal};
use super::start::{Start, start};
use super::state::{EntryState, ProcessState, ReplacementState, Target};
use super::steps::{self, Facts, PlanInput, StepId};
use node::MemberManager;

/// Name and version of the plan's JSON shape.
pub(crate) const PLAN_SCHEMA: &str = "kubectl-etcd/replace-plan/v1";

/// What would be done.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Plan {
    /// [`PLAN_SCHEMA`].
    pub schema: String,
    /// Cluster id.
    pub cluster_id: Option<ClusterId>,
    /// The member.
    pub target: Target,
    /// The entry that goes.
    pub old_id: Option<MemberId>,
    /// What and where its process is.
    pub place: String,
    /// The list's word on it.
    pub entry: EntryState,
    /// What its process does.
    pub process: ProcessState,
    /// Evidence for that.
    pub process_text: String,
    /// The line of its log that says why.
    pub last_words: Option<String>,
    /// Where it starts.
    pub start: Start,
    /// `--initial-cluster` of the new start.
    pub initial_cluster: String,
    /// Settings that will not come along.
    pub removed_settings: Vec<String>,
    /// Voters that may still fail, now and until the new member is promoted.
    pub tolerance: Tolerance,
    /// What the user should know before agreeing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The steps.
    pub steps: Vec<PlannedStep>,
    /// What stands against it.
    pub refusals: Vec<Refusal>,
}

/// How many healthy voters may fail without loss of quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Tolerance {
    /// Now.
    pub now: i64,
    /// From the removal until the promotion.
    pub meanwhile: i64,
    /// After it.
    pub after: i64,
}

/// One step of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PlannedStep {
    /// Which.
    pub step: StepId,
    /// Whether there is anything to do.
    pub is_done: bool,
    /// Whether all up to here can be taken back.
    pub is_reversible: bool,
    /// Its exact effect.
    pub effect: String,
    /// What an operator would type.
    pub commands: Vec<String>,
}

impl Plan {
    /// Whether something stands against it that was not overridden.
    pub fn is_refused(&self) -> bool {
        self.refusals.iter().any(|refusal| !refusal.overridden)
    }

    /// Whether nothing is left to do but to look.
    pub fn is_empty(&self) -> bool {
        self.steps
            .iter()
            .filter(|planned| planned.step > StepId::Save && planned.step < StepId::Verify)
            .all(|planned| planned.is_done)
    }
}

/// Makes the plan.
pub fn plan(
    state: &ReplacementState,
    facts: &Facts,
    options: &Options,
    node: &dyn MemberManager,
) -> Plan {
    let (entry, process) = (state.entry_state(), state.process_state());
    let steps = steps::ALL
        .iter()
        .map(|step| {
            let is_done = step.is_done(state, facts, options);
            let text = if is_done {
                steps::StepText::default()
            } else {
                step.describe(PlanInput {
                    state,
                    facts,
                    options,
                    node,
                })
            };
            PlannedStep {
                step: step.id(),
                is_done,
                is_reversible: step.id().is_reversible(),
                effect: text.effect,
                commands: text.commands,
            }
        })
        .collect();
    Plan {
        schema: PLAN_SCHEMA.to_owned(),
        cluster_id: state.observation.cluster_id,
        target: state.target.clone(),
        old_id: state.id_to_remove(),
        place: state.node.place.clone(),
        entry,
        process,
        process_text: state.node.runtime_text.clone(),
        last_words: state.node.last_words.clone(),
        start: start(entry, process),
        initial_cluster: state.initial_cluster(options),
        removed_settings: state.node.forbidden.clone(),
        tolerance: tolerances(&state.candidate(options)),
        notes: state.node.notes.clone(),
        steps,
        refusals: refusals::check(state, options),
    }
}

fn tolerances(candidate: &Candidate<'_>) -> Tolerance {
    let (healthy, others) = (
        candidate.survivors().count(),
        candidate.other_voters().count(),
    );
    Tolerance {
        now: candidate.view.quorum.tolerance,
        // A voter counts towards the quorum before it has started.
        meanwhile: tolerance(healthy, others + usize::from(!candidate.adds_learner())),
        after: tolerance(healthy + 1, others + 1),
    }
}
