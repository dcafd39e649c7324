// SPDX-License-Identifier: Apache-2.0

//! The result of a health check: the verdict, the quorum figures and the findings.

use derive_more::Display;
use model::{MemberId, Observation};
use planner::Plan;
use serde::{Deserialize, Serialize};

use super::{Finding, MemberAssessment};

/// Name and version of the report's JSON shape.
pub const REPORT_SCHEMA: &str = "kubectl-etcd/report/v1";

/// The overall health of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Display)]
#[serde(rename_all = "kebab-case")]
#[display(rename_all = "kebab-case")]
pub enum Verdict {
    /// Every member is healthy, and there is no warning.
    Healthy,
    /// The cluster works, but something needs attention.
    Warning,
    /// The cluster works with reduced redundancy or service.
    Degraded,
    /// No quorum: no writes, no linearizable reads.
    #[display("quorum lost")]
    QuorumLost,
    /// The health could not be determined.
    Unknown,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumFacts {
    /// Voters in the member list (learners do not vote).
    pub voters: usize,
    /// Voters that are healthy: a linearizable read answered with the list's cluster and member id.
    pub healthy_voters: usize,
    pub unknown_voters: usize,
    /// ⌊voters/2⌋ + 1.
    pub quorum: usize,
    /// How many more failures the cluster survives: `healthy_voters - quorum`, so negative without a quorum.
    /// It is 0 if too few voters look healthy, but a quorum is known to exist: either a linearizable read
    /// succeeded, or a majority follows a leader and is only slow.
    pub tolerance: i64,
}

/// Checks that could not run on members that answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SkippedChecks {
    /// What was not checked, such as `disk`.
    pub checks: Vec<String>,
    /// The members' labels.
    pub members: Vec<String>,
    pub reason: String,
}

/// The complete health report, which `-o json` prints.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Assessment {
    /// [`REPORT_SCHEMA`].
    pub schema: String,
    pub verdict: Verdict,
    pub summary: String,
    pub quorum: QuorumFacts,
    pub healthy_members: Vec<MemberId>,
    /// The health of each member, in the observation's order.
    pub members: Vec<MemberAssessment>,
    /// Findings, worst first.
    pub findings: Vec<Finding>,
    #[serde(default)]
    pub plan: Plan,
    /// The checks that could not run. For these, the absence of a finding proves nothing.
    #[serde(default)]
    pub skipped_checks: Vec<SkippedChecks>,
    pub observation: Observation,
}
