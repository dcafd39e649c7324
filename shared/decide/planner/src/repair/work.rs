// SPDX-License-Identifier: Apache-2.0

use crate::{Action, Choice, KeptData, Task};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Work {
    Planned(Task),
    /// The remaining variants carry out an answer of the operator.
    Keep(KeptData),
    Rejoin(String),
    RemoveDestroyed(String),
}

impl Work {
    /// The operation that it amounts to.
    pub fn operation(&self) -> Task {
        match self {
            Self::Planned(operation) => operation.clone(),
            Self::Keep(KeptData::Member { .. } | KeptData::Newest { .. }) => Task::CompareFiles,
            Self::RemoveDestroyed(member) => Task::Remove {
                member: member.clone(),
            },
            Self::Rejoin(member)
            | Self::Keep(KeptData::Cluster {
                replaced: member, ..
            }) => Task::Replace {
                member: member.clone(),
                also_remove: Vec::new(),
            },
        }
    }

    pub fn can_move_old_data(&self) -> bool {
        matches!(
            self,
            Self::Planned(Task::Resume { .. } | Task::Replace { .. } | Task::Remove { .. })
                | Self::Keep(KeptData::Cluster { .. })
                | Self::Rejoin(_)
        )
    }
}

/// What `repair` does if the operator picks `choice`, with the access flags. `None` if only the operator can do it.
pub fn work_of(choice: &Choice) -> Option<(Work, &[String])> {
    let changes = Vec::from_iter(choice.commands.iter().filter(|it| !it.is_read_only()));
    let [command] = changes[..] else { return None };
    match command.action() {
        Action::Keep { data, access_flags } => Some((Work::Keep(data.clone()), access_flags)),
        Action::RemoveDestroyed {
            member,
            access_flags,
        } => Some((Work::RemoveDestroyed(member.clone()), access_flags)),
        Action::Run {
            operation:
                Task::Replace {
                    member,
                    also_remove,
                },
            access_flags,
        } if also_remove.is_empty() && choice.loses.is_none() => {
            Some((Work::Rejoin(member.clone()), access_flags))
        }
        _ => None,
    }
}
