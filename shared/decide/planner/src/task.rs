// SPDX-License-Identifier: Apache-2.0

//! The operations of `kubectl etcd-replace` that a plan can name, and their command lines.

use base::shell::{join, quote};
use serde::{Deserialize, Serialize};

/// An operation with its arguments. No variant can accept a loss of data, declare a machine gone, choose a
/// history or raise a quota, so `repair` cannot do any of that.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "operation", rename_all = "kebab-case")]
pub enum Task {
    Resume {
        run: String,
    },
    Restart {
        members: Vec<String>,
    },
    /// Ends the process of a member that does not serve, and keeps its supervisor from starting it.
    Stop {
        member: String,
    },
    /// Replaces a member, finishes its join or promotes it.
    #[serde(rename = "node")]
    Replace {
        member: String,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        also_remove: Vec<String>,
    },
    Remove {
        member: String,
    },
    Defrag,
    /// Reads every member's files, which leads to starts or to a recovery.
    #[serde(rename = "recover")]
    CompareFiles,
}

impl Task {
    /// What `repair` says when it begins the operation.
    pub fn announcement(&self) -> String {
        match self {
            Self::Resume { run } => format!("Resuming run {run}"),
            Self::Restart { members } => format!("Starting {}", members.join(", ")),
            Self::Stop { member } => format!("Stopping {member}"),
            Self::Replace { member, .. } => format!("Replacing {member}"),
            Self::Remove { member } => format!("Removing {member}"),
            Self::Defrag => "Defragmenting the members".to_owned(),
            Self::CompareFiles => "Comparing the members' files".to_owned(),
        }
    }

    /// The arguments of `kubectl etcd-replace`, quoted for a shell.
    pub fn arguments(&self) -> String {
        match self {
            Self::Resume { run } => format!("resume {}", quote(run)),
            Self::Restart { members } => {
                format!("restart {}", join(members.iter().map(String::as_str)))
            }
            Self::Stop { member } => format!("stop {}", quote(member)),
            Self::Replace {
                member,
                also_remove,
            } => {
                let flags = also_remove
                    .iter()
                    .map(|it| format!(" --also-remove {}", quote(it)));
                format!("node {}{}", quote(member), String::from_iter(flags))
            }
            Self::Remove { member } => format!("remove {}", quote(member)),
            Self::Defrag => "defrag".to_owned(),
            Self::CompareFiles => "recover --dry-run".to_owned(),
        }
    }
}
