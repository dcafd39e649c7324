// SPDX-License-Identifier: Apache-2.0

//! A finding is one problem in a health report, with its evidence and its remedy.

use derive_more::Display;
use model::MemberId;
use planner::Remedy;
use serde::{Deserialize, Serialize};

/// The id of a rule or of a log signature. The signatures are data, so this is not an enum.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display)]
pub struct FindingId(pub(crate) String);

impl FindingId {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<&etcd_logs::Finding> for FindingId {
    fn from(finding: &etcd_logs::Finding) -> Self {
        Self(finding.id.clone())
    }
}

impl std::borrow::Borrow<str> for FindingId {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl PartialEq<&str> for FindingId {
    fn eq(&self, other: &&str) -> bool {
        self.0 == *other
    }
}

/// How bad a finding is. Ordered: the worst is the greatest.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display,
)]
#[serde(rename_all = "lowercase")]
#[display(rename_all = "kebab-case")]
pub enum Severity {
    /// Does not affect the verdict.
    Info,
    /// Needs attention within days. The verdict is "warning".
    Warning,
    /// A member is broken, or the cluster is close to failing. The verdict is "degraded".
    Degraded,
    /// The cluster cannot work, or data is at risk. The verdict is "quorum lost", or "degraded" if the
    /// cluster still has a quorum.
    Critical,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Display)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[display(rename_all = "kebab-case")]
pub enum Subject {
    Cluster,
    #[display("member {name}")]
    Member {
        id: Option<MemberId>,
        name: String,
    },
    #[display("node {name}")]
    Node {
        name: String,
    },
    /// The way to reach etcd.
    Access,
}

/// An observed fact that supports a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The origin of the fact, such as "docker logs etcd" or "status of etcd-n2".
    pub source: String,
    /// The log line, number or field.
    pub text: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// Stable id, such as "db-multiref"; `kubectl etcd-health explain ID` tells more.
    pub id: FindingId,
    pub severity: Severity,
    pub subject: Subject,
    /// One line: what is wrong.
    pub title: String,
    pub evidence: Vec<Evidence>,
    /// The reason for the problem, as one sentence.
    pub cause: String,

    /// A rule proposes this as if nothing else were wrong. In a report, it holds what the planner made of that.
    pub remedy: Remedy,
    /// The issue or documentation page that has more details.
    pub reference: String,
    /// The ids of the findings and log signatures that are only consequences of this finding.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    #[serde(rename = "echoes")]
    pub symptoms: Vec<FindingId>,
    /// Among findings of one severity the one with the higher rank is the better explanation.
    pub rank: u8,
}

impl Finding {
    /// Whether it, or one of its symptoms, concerns the database, the raft snapshots or the WAL.
    pub fn reports_damaged_files(&self) -> bool {
        std::iter::once(&self.id).chain(&self.symptoms).any(|id| {
            let signature = etcd_logs::catalogue()
                .ok()
                .and_then(|it| it.get(id.as_str()));
            *id == crate::rules::family::files::DAMAGED.id
                || signature.is_some_and(|it| {
                    it.is_about_files() && it.severity >= etcd_logs::Severity::Error
                })
        })
    }
}
