// SPDX-License-Identifier: Apache-2.0

//! Tracks whether the member has a leader, and reads the IDs and terms in raft's messages.

use jiff::Timestamp;

/// The evidence for and against a leader between one start of etcd and its exit (a run).
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Leadership {
    /// What the latest evidence shows, or `None` if there is no evidence.
    pub(super) has_leader: Option<bool>,
    /// The time of the latest evidence of a leader.
    pub(super) leader_seen_at: Option<Timestamp>,
    /// The time of the latest evidence that there is no leader.
    pub(super) leaderless_at: Option<Timestamp>,
    pub(super) elected_term: Option<u64>,
    /// The highest term in which the member had no leader.
    pub(super) leaderless_term: Option<u64>,
}

impl Leadership {
    pub(super) fn is_leaderless(self) -> bool {
        self.has_leader == Some(false)
    }

    pub(super) fn mark_leaderless(&mut self, time: Option<Timestamp>) {
        (self.has_leader, self.leaderless_at) = (Some(false), time);
    }

    /// Adds the evidence of a later part of the log that belongs to the same run.
    pub(super) fn merge(&mut self, later: Self) {
        self.has_leader = later.has_leader.or(self.has_leader);
        self.leader_seen_at = self.leader_seen_at.max(later.leader_seen_at);
        self.leaderless_at = self.leaderless_at.max(later.leaderless_at);
        self.elected_term = self.elected_term.max(later.elected_term);
        self.leaderless_term = self.leaderless_term.max(later.leaderless_term);
    }

    /// Whether the terms show that the last election succeeded. Unlike times, terms keep their order
    /// when the clock is set back.
    pub(super) fn last_election_succeeded(self) -> bool {
        self.leaderless_term.is_some() && self.elected_term > self.leaderless_term
    }
}

/// Returns the ID with which raft starts its messages, as in `5e1f became leader at term 2`.
pub(super) fn leading_member_id(message: &str) -> Option<&str> {
    let message = message.trim_prefix("raft.node: ");
    let length = message.bytes().position(|byte| !byte.is_ascii_hexdigit())?;
    let (id, rest) = message.split_at(length);
    // An ID has 16 hexadecimal digits, but raft omits leading zeros.
    ((12..=16).contains(&length) && rest.starts_with(' ')).then_some(id)
}

pub(super) fn parse_term(text: &str) -> Option<u64> {
    let (_, rest) = text.split_once(" at term ")?;
    let digits = rest.split(|c: char| !c.is_ascii_digit()).next()?;
    digits.parse().ok()
}

/// Returns a key that sorts the messages of elections in the order in which raft writes them.
pub(crate) fn election_order(text: &str) -> Option<(u64, usize)> {
    // A term begins with its candidate. The pre-vote for the next election still has the old term.
    const STAGES: [&str; 8] = [
        "became candidate",
        "MsgVote",
        "became leader",
        "elected leader",
        "is starting a new election",
        "became pre-candidate",
        "MsgPreVote",
        "lost leader",
    ];
    let term = parse_term(text)?;
    Some((term, STAGES.iter().position(|stage| text.contains(stage))?))
}
