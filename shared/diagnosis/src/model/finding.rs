// SPDX-License-Identifier: Apache-2.0

//! A finding is one problem in a health report, with its evidence and its remedy.

use serde::{Deserialize, Serialize};

use super::{Choice, MemberId};

/// The id of a rule or of a log signature. The signatures are data, so this is not an enum.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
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

impl std::fmt::Display for FindingId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(&self.0)
    }
}

/// How bad a finding is. Ordered: the worst is the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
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

impl std::fmt::Display for Severity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Info => "info",
            Self::Warning => "warning",
            Self::Degraded => "degraded",
            Self::Critical => "critical",
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Subject {
    Cluster,
    Member {
        id: Option<MemberId>,
        name: String,
    },
    Node {
        name: String,
    },
    /// The way to reach etcd.
    Access,
}

impl std::fmt::Display for Subject {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Cluster => f.write_str("cluster"),
            Self::Member { name, .. } => write!(f, "member {name}"),
            Self::Node { name } => write!(f, "node {name}"),
            Self::Access => f.write_str("access"),
        }
    }
}

/// An observed fact that supports a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The origin of the fact, such as "docker logs etcd" or "status of etcd-n2".
    pub source: String,
    /// The log line, number or field.
    pub text: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remedy {
    /// One or two sentences.
    pub text: String,
    /// Commands to run, in order, complete with the access flags in use. If there are choices,
    /// these are the commands of the first, so that a reader who ignores `choices` follows only one.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub commands: Vec<String>,
    /// Alternatives, of which the operator follows exactly one.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub choices: Vec<Choice>,
}

impl Remedy {
    pub fn new(text: impl Into<String>, commands: impl IntoIterator<Item = String>) -> Self {
        Self {
            text: text.into(),
            commands: commands.into_iter().collect(),
            choices: Vec::new(),
        }
    }

    /// Inserts `commands` at the start of the remedy and of each alternative that it offers.
    pub(crate) fn prepend_commands(&mut self, commands: &[String]) {
        for choice in &mut self.choices {
            choice.commands.splice(..0, commands.iter().cloned());
        }
        self.commands.splice(..0, commands.iter().cloned());
    }

    /// Replaces the commands with alternatives. The most cautious one comes first.
    #[must_use]
    pub fn with_choices(mut self, choices: impl IntoIterator<Item = Choice>) -> Self {
        self.choices = choices.into_iter().collect();
        self.commands = Choice::first_commands(&self.choices);
        self
    }

    /// Returns the commands of all choices. The choices are alternatives, so do not run these in sequence.
    pub fn all_commands(&self) -> impl Iterator<Item = &String> {
        let others = self.choices.iter().skip(1);
        self.commands
            .iter()
            .chain(others.flat_map(|choice| &choice.commands))
    }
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
