// SPDX-License-Identifier: Apache-2.0

use diagnosis::model::{MemberId, Version};
use serde::Serialize;

use engine::StepId;

/// Name and version of the JSON shape.
pub const REPORT_SCHEMA: &str = "kubectl-etcd/rehearsal/v1";

/// What a rehearsal showed.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// [`REPORT_SCHEMA`].
    pub schema: &'static str,
    /// The rehearsal's id.
    pub id: String,
    /// The engine's address.
    pub engine: String,
    /// Image of every member.
    pub image: String,
    /// Its etcd's version.
    pub etcd_version: Version,
    /// How many members.
    pub members: usize,
    /// The member that was replaced.
    pub member: String,
    /// The real member that it stands for.
    pub stands_for: Option<String>,
    /// The snapshot that was loaded.
    pub snapshot: Option<String>,
    /// Size of the database of the member before it was broken.
    pub database_bytes: u64,
    /// What was broken.
    pub fault: &'static str,
    /// What making, filling and breaking the cluster took.
    pub preparation_seconds: f64,
    /// The steps of the replacement that had something to do.
    pub steps: Vec<StepTime>,
    /// From the first look to the verified end.
    pub replacement_seconds: f64,
    /// Id of the member that was removed.
    pub old_id: Option<MemberId>,
    /// Id of the one that took its place.
    pub new_id: Option<MemberId>,
    /// Whether the cluster was kept.
    pub kept: bool,
}

/// One step of the replacement and what it took.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct StepTime {
    /// The step.
    pub step: StepId,
    /// What it took.
    pub seconds: f64,
}
