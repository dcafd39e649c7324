// SPDX-License-Identifier: Apache-2.0
//! The report of a rehearsed member replacement. Its field names are part of the JSON output.

use engine::StepId;
use model::{MemberId, Version};
use serde::Serialize;

/// The name and version of the JSON schema.
pub const REPORT_SCHEMA: &str = "kubectl-etcd/rehearsal/v1";

#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub schema: &'static str,
    pub id: String,
    /// The Docker engine's address.
    pub engine: String,
    pub image: String,
    pub etcd_version: Version,
    pub members: usize,
    /// The member that was replaced.
    pub member: String,
    /// The real member that the replaced one represents.
    pub stands_for: Option<String>,
    pub snapshot: Option<String>,
    /// The size of the member's database before it was corrupted.
    pub database_bytes: u64,
    /// A description of the injected fault.
    pub fault: &'static str,
    /// The time taken to create, fill and break the cluster.
    pub preparation_seconds: f64,
    /// The replacement's steps, without those that were skipped.
    pub steps: Vec<StepTime>,
    /// The time from the first observation to the final verification.
    pub replacement_seconds: f64,
    /// The id of the removed member.
    pub old_id: Option<MemberId>,
    /// The id of its replacement.
    pub new_id: Option<MemberId>,
    /// Whether the cluster was kept.
    pub kept: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct StepTime {
    pub step: StepId,
    pub seconds: f64,
}
