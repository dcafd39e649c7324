// SPDX-License-Identifier: Apache-2.0

//! Adds saved etcdctl output to the `Roster`, which lists the members in the saved files with their states.

use model::{Alarm, ListedMember, MemberId, Status};

use super::roster::{Roster, SavedMember, SavedState};

/// A placeholder for the leader's ID. In etcdctl's status table, a follower's row does not name the leader.
pub const UNNAMED_LEADER: MemberId = MemberId(u64::MAX);

/// The saved output of etcdctl on one node. Nodes are kept apart, because each has its own loopback address.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct EtcdctlOutput {
    pub member_lists: Vec<Vec<ListedMember>>,
    pub is_from_talos: bool,
    pub alarms: Vec<Alarm>,
    pub answers: Vec<Answer>,
}

/// One endpoint's answers to `endpoint status` and `endpoint health`. `None` if that output was not saved.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Answer {
    pub endpoint: String,
    pub status: Option<Result<Status, String>>,
    pub health: Option<Result<(), String>>,
}

impl EtcdctlOutput {
    /// Whether any request succeeded. If none did, etcdctl's own flags may be at fault.
    pub fn reached_etcd(&self) -> bool {
        let succeeded = |it: &Answer| it.status().is_some() || it.health == Some(Ok(()));
        self.member_lists.iter().any(|it| !it.is_empty()) || self.answers.iter().any(succeeded)
    }
}

impl Answer {
    pub(super) fn status(&self) -> Option<&Status> {
        self.status.as_ref()?.as_ref().ok()
    }

    /// Returns the state that this answer shows, if any, with a description for the report.
    fn state(&self) -> Option<(SavedState, String)> {
        Some(match (&self.status, &self.health) {
            (Some(Ok(status)), None | Some(Err(_))) if status.leader.0 == 0 => (
                SavedState::NoLeader,
                "is not in contact with a leader".to_owned(),
            ),
            // A learner fails the health check by design.
            (Some(Ok(status)), _) if status.is_learner => {
                (SavedState::Working, "is a learner".to_owned())
            }
            (_, Some(Err(error))) if error.contains("for learner") => return None,
            (Some(Ok(_)), Some(Err(error))) => (
                SavedState::NotServing,
                format!("has a leader, but fails its health check: {error}"),
            ),
            (Some(Ok(status)), _) if status.leader == status.header.member_id => {
                (SavedState::Working, "is the leader".to_owned())
            }
            (Some(Ok(_)), None) => (SavedState::Working, "follows a leader".to_owned()),
            (_, Some(Ok(()))) => (SavedState::Working, "passes its health check".to_owned()),
            (Some(Err(error)), _) | (None, Some(Err(error))) => (
                SavedState::Unreachable,
                format!("did not answer etcdctl: {error}"),
            ),
            (None, None) => return None,
        })
    }
}

fn strip_scheme(url: &str) -> &str {
    url.split_once("://").map_or(url, |(_, address)| address)
}

/// Gives the member the state that etcdctl shows (`new`), unless the `logged` state contradicts it.
fn reconcile(member: &mut SavedMember, logged: Option<&SavedState>, new: SavedState, text: String) {
    match logged {
        Some(SavedState::Down | SavedState::NoLeader) if new.shows_leader() => member.set_state(
            SavedState::Conflicting,
            "has a leader according to etcdctl, but its log ends with a failure",
        ),
        Some(SavedState::Unreachable) if new.shows_leader() => member.set_state(
            SavedState::Conflicting,
            "answered etcdctl, but is unreachable according to a peer's log",
        ),
        // Otherwise, a failure in the member's own log takes precedence.
        Some(SavedState::Down | SavedState::NoLeader | SavedState::NotServing) => {}
        _ => member.set_state(new, text),
    }
}

impl Roster {
    pub(super) fn add_member_list(&mut self, list: &[ListedMember]) {
        for listed in list {
            let member = self.member_or_insert(Some(listed.id), &listed.label());
            member.is_voter = !listed.is_learner;
            member.listed = Some(listed.clone());
            member.client_urls.clone_from(&listed.client_urls);
        }
        self.is_complete = !list.is_empty();
    }

    /// Updates the members' states, which so far come from the logs, with etcdctl's answers. A
    /// member whose log and answer disagree becomes `Conflicting`.
    pub(super) fn add_answers(&mut self, answers: &[&Answer]) {
        let logged_states = Vec::from_iter(self.members.iter().map(|member| member.state));
        let statuses = answers.iter().filter_map(|answer| answer.status());
        // A member without a leader reports the ID 0.
        let named = statuses.filter(|it| ![UNNAMED_LEADER, MemberId(0)].contains(&it.leader));
        let newest_leader = named
            .max_by_key(|it| it.raft_term)
            .map_or(UNNAMED_LEADER, |it| it.leader);
        let mut states = Vec::from_iter(answers.iter().filter_map(|it| Some((*it, it.state()?))));
        // Apply failed connections first, so that they are overwritten if another node reached the member.
        states.sort_by_key(|(_, (state, _))| *state != SavedState::Unreachable);
        for (answer, (state, detail)) in states {
            let id = answer
                .status()
                .map(|status| status.header.member_id)
                .or_else(|| self.sole_member_at(&answer.endpoint));
            let member_index = self.index_or_insert(id, &answer.endpoint);
            let member = &mut self.members[member_index];
            // An endpoint without an ID may be a known member under another name. It counts as a
            // voter only if no member was known before the answers.
            member.is_voter &= id.is_some() || logged_states.is_empty();
            if let Some(status) = answer.status() {
                member.is_voter &= !status.is_learner;
                let status = member.status.insert(status.clone());
                if status.leader == UNNAMED_LEADER {
                    status.leader = newest_leader;
                }
            }
            reconcile(member, logged_states.get(member_index), state, detail);
        }
        // If the answers overwrote every logged sign of a leader, report a conflict. etcdctl may have run
        // earlier or on an isolated node, so it cannot disprove the logs.
        if !self.shows_leader() {
            for (member, logged_state) in self.members.iter_mut().zip(logged_states) {
                let may_be_voter = member.is_voter || member.id.is_none();
                if logged_state.shows_leader() && may_be_voter {
                    member.state = SavedState::Conflicting;
                    member.detail += ", but its log ends with a leader";
                }
            }
        }
    }

    fn sole_member_at(&self, endpoint: &str) -> Option<MemberId> {
        let has_url = |member: &&SavedMember| {
            let mut urls = member.client_urls.iter();
            urls.any(|url| strip_scheme(url) == strip_scheme(endpoint))
        };
        match Vec::from_iter(self.members.iter().filter(has_url))[..] {
            [only] => only.id,
            _ => None,
        }
    }
}
