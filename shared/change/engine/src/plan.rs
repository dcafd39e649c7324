// SPDX-License-Identifier: Apache-2.0

//! The plan that the user sees before anything is changed.

use model::ClusterId;
use planner::{Refusal, RefusalId};
use serde::Serialize;

use crate::{Kind, Operation, Scope, StepId, StepText};

#[derive(Debug, Serialize)]
pub struct Preview {
    pub operation: Kind,
    #[serde(flatten)]
    pub summary: Summary,
    /// The hosts of the members.
    pub hosts: Vec<String>,
    pub steps: Vec<PlannedStep>,
    #[serde(skip)]
    pub(crate) scope: Scope,
}

/// The part of a plan that the operation provides, apart from its steps.
#[derive(Debug, Default, Serialize)]
pub struct Summary {
    pub schema: &'static str,
    pub cluster_id: Option<ClusterId>,
    /// A phrase such as `replace member "n1"`. If it is empty, the plan is not printed as text.
    #[serde(skip)]
    pub title: String,
    /// The text that the user must type to confirm.
    #[serde(skip)]
    pub confirmation: String,
    /// Labels and their values.
    #[serde(skip)]
    pub facts: Vec<(&'static str, String)>,
    #[serde(skip)]
    pub table: Table,
    /// The JSON fields that only this operation has.
    #[serde(flatten)]
    pub details: serde_json::Value,
    /// How the data that is given up (`a`) differs from the data that is kept (`b`).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<diff_report::Difference>,
    /// Remarks that the user should read before confirming.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    pub refusals: Vec<Refusal>,
}

#[derive(Debug, Default)]
pub struct Table {
    pub columns: &'static [&'static str],
    pub rows: Vec<Vec<String>>,
}

#[derive(Debug, Serialize)]
pub struct PlannedStep {
    pub step: StepId,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    pub is_done: bool,
    pub is_reversible: bool,
    pub effect: String,
    /// The equivalent manual commands.
    pub commands: Vec<String>,
}

impl Preview {
    /// Builds the plan from the operation's latest observation, including steps that are done.
    pub fn for_operation<O: Operation>(operation: &O) -> Self {
        let mut is_reversible = true;
        let steps = operation.steps().into_iter().map(|step| {
            // After one irreversible step, no later step counts as reversible.
            is_reversible &= step.is_reversible();
            let is_done = step.is_done(operation);
            base::log::event(format_args!("plan: step {}, done: {is_done}", step.id()));
            let StepText { effect, commands } = match is_done {
                true => StepText::default(),
                false => step.describe(operation),
            };
            PlannedStep {
                step: step.id(),
                member: step.member(),
                is_done,
                is_reversible,
                effect,
                commands,
            }
        });
        let mut summary = operation.summary();
        let scope = operation.context().cluster.scope();
        // An undeletion names the API server to which it writes.
        if let Some(scope) = &scope
            && summary.facts.iter().all(|(label, _)| *label != "cluster")
        {
            summary.facts.insert(0, ("cluster", scope.describe()));
        }
        let scope = scope.unwrap_or_default();
        for Refusal { id, overridden, .. } in &summary.refusals {
            base::log::event(format!(
                "refusal: {}, overridden: {overridden}",
                id.as_str()
            ));
        }
        // Without the permission to read from etcd, all other refusals are only consequences.
        let is_permission_denied = |refusal: &Refusal| refusal.id == RefusalId::NotPermitted;
        if summary.refusals.iter().any(is_permission_denied) {
            summary.refusals.retain(is_permission_denied);
            summary.title.clear();
        }
        Self {
            operation: operation.context().run().operation,
            summary,
            hosts: scope.hosts(),
            steps: steps.collect(),
            scope,
        }
    }

    /// The refusal for steps that would interrupt a member without any lock.
    pub(crate) fn lock_refusal(&self) -> Option<Refusal> {
        let interrupts = |it: &PlannedStep| !it.is_done && it.step.interrupts_member();
        self.scope
            .lock_refusal()
            .filter(|_| self.steps.iter().any(interrupts))
    }

    /// Whether a refusal applies that the user has not overridden.
    pub fn is_refused(&self) -> bool {
        let refusals = &self.summary.refusals;
        refusals.iter().any(|refusal| !refusal.overridden)
    }
}
