// SPDX-License-Identifier: Apache-2.0

//! A command that is advised: what it does, and its text. Reports store only the text.

use std::borrow::Borrow;

use base::plugin::Plugin;
use base::shell::quote;
use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::{RefusalId, Task};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Runs the health check again.
    Check,
    /// Changes nothing in the cluster.
    Read,
    /// Runs an operation, which checks the cluster itself. The flags are quoted for a shell.
    Run {
        operation: Task,
        access_flags: Vec<String>,
    },
    /// Runs an operation with a flag that only the operator may give.
    Consent,
    /// Removes a member whose machine the operator declares gone.
    RemoveDestroyed {
        member: String,
        access_flags: Vec<String>,
    },
    /// Keeps one of several sets of data. `repair` runs it if the operator picks it.
    Keep {
        data: KeptData,
        access_flags: Vec<String>,
    },
    /// Anything else. Only the operator runs it.
    Shell,
}

#[derive(Clone, Serialize, Deserialize, Display)]
#[serde(from = "String", into = "String")]
#[display("{line}")]
pub struct Command {
    action: Action,
    line: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeptData {
    /// Keeps the running cluster, and replaces this member.
    Cluster {
        replaced: String,
        /// The refusals about its data that the choice overrides. It is empty if the cluster contains that data.
        overrides: Vec<RefusalId>,
        /// How many writes were found that the cluster lacks.
        own_writes: usize,
    },
    /// Recovers the cluster from the files that the recovery selects. `source` only names the answer.
    Newest {
        source: String,
        salvage: bool,
        accept_data_loss: bool,
    },
    /// Recovers the cluster from this member.
    Member {
        source: String,
        salvage: bool,
        overwrite: bool,
        accept_data_loss: bool,
    },
}

impl KeptData {
    /// Whether both replace the same member, and `other` needs no consent beyond this one's.
    pub fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (
                Self::Cluster {
                    replaced,
                    overrides,
                    own_writes,
                },
                Self::Cluster {
                    replaced: member,
                    overrides: needed,
                    own_writes: found,
                },
            ) => {
                replaced == member
                    && found <= own_writes
                    && needed.iter().all(|id| overrides.contains(id))
            }
            _ => false,
        }
    }
}

impl Command {
    pub fn run(operation: Task, access_flags: &[String]) -> Self {
        let line = Plugin::Replace.line_with(&operation.arguments(), access_flags);
        let access_flags = access_flags.to_vec();
        Self {
            action: Action::Run {
                operation,
                access_flags,
            },
            line,
        }
    }

    /// Builds a `kubectl etcd-replace` command whose `arguments` state a decision of the operator.
    pub fn consent(arguments: &str, access_flags: &[String]) -> Self {
        Self {
            action: Action::Consent,
            line: Plugin::Replace.line_with(arguments, access_flags),
        }
    }

    pub fn remove_destroyed(member: String, access_flags: &[String]) -> Self {
        let arguments = format!("remove {0} --destroyed {0}", quote(&member));
        Self {
            line: Plugin::Replace.line_with(&arguments, access_flags),
            action: Action::RemoveDestroyed {
                member,
                access_flags: access_flags.to_vec(),
            },
        }
    }

    pub fn keep(data: KeptData, access_flags: &[String], line: String) -> Self {
        Self {
            action: Action::Keep {
                data,
                access_flags: access_flags.to_vec(),
            },
            line,
        }
    }

    pub fn check(line: String) -> Self {
        Self {
            action: Action::Check,
            line,
        }
    }

    pub fn read(line: String) -> Self {
        Self {
            action: Action::Read,
            line,
        }
    }

    /// Appends the flag that overrides a refusal.
    #[must_use]
    pub fn overriding(&self, flag: &str) -> Self {
        Self {
            action: Action::Consent,
            line: format!("{self} {flag}"),
        }
    }

    pub fn action(&self) -> &Action {
        &self.action
    }

    pub fn operation(&self) -> Option<&Task> {
        match &self.action {
            Action::Run { operation, .. } => Some(operation),
            _ => None,
        }
    }

    pub fn needs_consent(&self) -> bool {
        matches!(
            self.action,
            Action::Consent | Action::RemoveDestroyed { .. }
        )
    }

    pub fn is_read_only(&self) -> bool {
        matches!(self.action, Action::Check | Action::Read)
    }

    pub fn as_str(&self) -> &str {
        &self.line
    }
}

/// Plain text gets the most cautious meaning: it may change anything, and is never run automatically.
impl From<String> for Command {
    fn from(line: String) -> Self {
        Self {
            action: Action::Shell,
            line,
        }
    }
}

impl From<Command> for String {
    fn from(command: Command) -> Self {
        command.line
    }
}

impl std::ops::Deref for Command {
    type Target = str;

    fn deref(&self) -> &str {
        &self.line
    }
}

impl Borrow<str> for Command {
    fn borrow(&self) -> &str {
        &self.line
    }
}

impl AsRef<str> for Command {
    fn as_ref(&self) -> &str {
        &self.line
    }
}

impl<T: AsRef<str> + ?Sized> PartialEq<T> for Command {
    fn eq(&self, other: &T) -> bool {
        self.line == other.as_ref()
    }
}

impl Eq for Command {}

impl std::fmt::Debug for Command {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Debug::fmt(&self.line, f)
    }
}
