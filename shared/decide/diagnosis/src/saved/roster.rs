// SPDX-License-Identifier: Apache-2.0

//! The roster lists the members that the saved logs and etcdctl output mention, with their states.

use model::{ListedMember, MemberId, Status, quorum_size};
use serde::Serialize;

/// A member's state at the end of the input.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum SavedState {
    /// The member serves clients and has a leader.
    Working,
    /// The member has a leader, but does not serve requests.
    NotServing,
    NoLeader,
    /// The member's own log shows that it is not running in this cluster.
    Down,
    /// A peer or etcdctl cannot reach the member, which may still be running.
    Unreachable,
    /// One file shows that the member has a leader, and another contradicts that file.
    Conflicting,
    #[default]
    Unknown,
}

impl SavedState {
    pub(super) fn shows_leader(self) -> bool {
        matches!(self, Self::Working | Self::NotServing | Self::Conflicting)
    }

    pub(super) fn is_failing(self) -> bool {
        matches!(
            self,
            Self::NotServing | Self::NoLeader | Self::Down | Self::Unreachable
        )
    }
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct SavedMember {
    pub name: String,
    pub id: Option<MemberId>,
    pub state: SavedState,
    /// The evidence for the state, as a clause that follows the name.
    pub detail: String,
    /// False for a learner and for a member that the member list lacks.
    pub is_voter: bool,
    /// The member's entry in the output of `etcdctl member list`.
    #[serde(skip)]
    pub(super) listed: Option<ListedMember>,
    #[serde(skip)]
    pub(super) status: Option<Status>,
    #[serde(skip)]
    pub(super) client_urls: Vec<String>,
}

impl SavedMember {
    pub(super) fn matches(&self, id: Option<MemberId>, name: &str) -> bool {
        match id.zip(self.id) {
            Some((id, known_id)) => id == known_id,
            // A static pod is called etcd-NODE.
            None => self.name == name || name.strip_prefix("etcd-") == Some(&self.name),
        }
    }

    pub(super) fn set_state(&mut self, state: SavedState, detail: impl Into<String>) {
        (self.state, self.detail) = (state, detail.into());
    }
}

#[derive(Debug, Default)]
pub(super) struct Roster {
    pub(super) members: Vec<SavedMember>,
    /// Whether the input lists all voting members.
    pub(super) is_complete: bool,
    /// Reasons not to call the cluster healthy even if every voter is working.
    pub(super) doubts: Vec<String>,
    /// The summary for a cluster whose logs show two sides, each with a leader.
    pub(super) split: Option<String>,
    pub(super) list_conflict: Option<String>,
}

impl Roster {
    /// Returns the position of the member with this ID, or else this name, and fills in its missing name or
    /// ID. If there is no such member, one is added. It counts as a voter unless all voters are already
    /// known.
    pub(super) fn index_or_insert(&mut self, id: Option<MemberId>, name: &str) -> usize {
        let known = self.members.iter().position(|it| it.matches(id, name));
        let position = known.unwrap_or(self.members.len());
        match self.members.get_mut(position) {
            // The member was known only by its ID, which served as its name until now.
            Some(member) if member.id.is_some_and(|id| id.to_string() == member.name) => {
                name.clone_into(&mut member.name)
            }
            Some(member) => member.id = member.id.or(id),
            None => self.members.push(SavedMember {
                name: name.to_owned(),
                id,
                detail: "has no log or status in the input".to_owned(),
                is_voter: !self.is_complete,
                ..SavedMember::default()
            }),
        }
        position
    }

    pub(super) fn member_or_insert(
        &mut self,
        id: Option<MemberId>,
        name: &str,
    ) -> &mut SavedMember {
        let position = self.index_or_insert(id, name);
        &mut self.members[position]
    }

    pub(super) fn shows_leader(&self) -> bool {
        self.members.iter().any(|it| it.state.shows_leader())
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = &SavedMember> {
        self.members.iter().filter(|member| member.is_voter)
    }

    /// Whether a quorum is impossible without the voters whose state satisfies `is_lost`.
    pub(super) fn lacks_quorum_without(&self, is_lost: impl Fn(SavedState) -> bool) -> bool {
        // A start that fails early logs no ID, so its writer counts as a voter whose state is unknown.
        let without_id = self.possible_voters().filter(|it| !it.is_voter);
        let lost_without_id = without_id.filter(|it| is_lost(it.state)).count();
        let unknown = self.voters().filter(|it| it.state == SavedState::Unknown);
        let remaining = self.voters().filter(|it| !is_lost(it.state)).count();
        let remaining = remaining.saturating_sub(lost_without_id.min(unknown.count()));
        // Without a member list, assume at least three voters, and that the unseen ones are working.
        let unseen = if self.is_complete {
            0
        } else {
            3_usize.saturating_sub(self.voters().count())
        };
        remaining + unseen < quorum_size(self.voters().count() + unseen)
    }

    /// Returns the voters, and the members without an ID, which may be voters under other names.
    pub(super) fn possible_voters(&self) -> impl Iterator<Item = &SavedMember> {
        self.members
            .iter()
            .filter(|member| member.is_voter || member.id.is_none())
    }
}
