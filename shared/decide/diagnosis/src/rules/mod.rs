// SPDX-License-Identifier: Apache-2.0

//! Turns a view of the cluster into findings. [`assess`] is the entry point. It runs the rules in `family`,
//! and `merge` then attaches each symptom to its cause. Before [`assess`], a health check asks
//! `measurement_triggers` whether to measure latency and growth, and `recheck` whether to observe the
//! cluster again. The other modules hold shared advice and calculations.

mod advice;
mod alike;
mod assess;
mod briefing;
pub(crate) mod family;
mod grouping;
mod histogram;
mod histories;
mod joins;
mod latency;
mod limits;
pub mod measurement_triggers;
mod merge;
mod node_events;
mod outage;
mod past_slowness;
mod peer_log_evidence;
mod proposals;
pub mod recheck;
mod rule;
mod skipped;

mod summary;
#[cfg(test)]
mod tests;

pub use assess::assess;
pub use briefing::{Briefing, Cause, Scope, brief};
pub(crate) use family::space::{
    is_fragmented, is_near_quota, is_quota_guessed, may_shrink, quota_bytes,
};
pub use family::start::{describe_break, repair_of_break};
pub use grouping::{Group, grouped};
pub use rule::{Rule, rank};

pub use crate::commands::Commands;
use crate::report::Finding;
use crate::view::{ClusterView, MemberView};

pub use crate::view::{bootstrap_ids, member_health, parse_initial_cluster};

/// A group of related rules and the function that checks them.
pub(crate) struct Family {
    /// The name that `explain` prints.
    name: &'static str,
    pub rules: &'static [Rule],
    /// Appends the family's findings about the cluster.
    check: fn(&ClusterView<'_>, &mut Vec<Finding>),
}

/// Every family. If two report the same finding, the wording of the first is kept.
const FAMILIES: &[Family] = &[
    family::quorum_loss::FAMILY,
    family::start::FAMILY,
    family::servers::FAMILY,
    family::expiry::FAMILY,
    family::logs::FAMILY,
    family::files::FAMILY,
    family::identity::FAMILY,
    family::process::FAMILY,
    family::reachability::FAMILY,
    family::access::FAMILY,
    family::membership::FAMILY,
    family::learners::FAMILY,
    family::leftovers::FAMILY,
    family::safeguards::FAMILY,
    family::consistency::FAMILY,
    family::alarms::FAMILY,
    family::space::FAMILY,
    family::growth::FAMILY,
    family::disk::FAMILY,
    family::load::FAMILY,
    family::certificates::FAMILY,
    family::addresses::FAMILY,
    family::versions::FAMILY,
    family::clock::FAMILY,
    family::kubernetes::FAMILY,
    family::pods::FAMILY,
    family::stateful_set::FAMILY,
    family::kubelet::FAMILY,
    family::manifests::FAMILY,
    family::health_pages::FAMILY,
    family::slowness::FAMILY,
];

/// Every rule, with the name of its family.
pub fn catalogue() -> impl Iterator<Item = (&'static str, &'static Rule)> {
    FAMILIES
        .iter()
        .flat_map(|family| family.rules.iter().map(|rule| (family.name, rule)))
}
