// SPDX-License-Identifier: Apache-2.0

//! Separates the root cause from its symptoms when a log matches several signatures (known problems).
//!
//! The catalogue gives each signature a rank, and the lowest is the most likely cause. The order is files,
//! identity, alarms, disk and operating system, TLS, peers, and then slowness.

use crate::catalogue::Signature;

/// The ranks of messages about a failed peer, and of the symptoms of a lost quorum.
const CONSEQUENCE_RANKS: std::ops::RangeInclusive<u8> = 50..=59;
/// The ranks of the TLS signatures. One wrong certificate matches several of them.
const TLS_RANKS: std::ops::RangeInclusive<u8> = 40..=44;
/// The first rank of slowness and housekeeping.
const FIRST_SLOWNESS_RANK: u8 = 55;
/// The first rank of refused requests and housekeeping.
const FIRST_HARMLESS_RANK: u8 = 70;

/// Whether the problem ranks before failed peers and slowness, as damaged files and TLS errors do.
pub(super) fn is_primary_fault(signature: &Signature) -> bool {
    signature.rank < *CONSEQUENCE_RANKS.start()
}

pub(super) fn can_end_without_intervention(signature: &Signature) -> bool {
    signature.rank >= FIRST_SLOWNESS_RANK
}

pub(super) fn can_cause_exit(signature: &Signature) -> bool {
    signature.rank < FIRST_HARMLESS_RANK && !signature.echo
}

/// Whether `other` is a symptom of `cause` when one etcd process logs both.
pub(super) fn is_symptom_of(other: &Signature, cause: &Signature) -> bool {
    // Groups A to D cover the database, raft snapshots, the WAL and raft. Group E covers identity.
    let is_file_damage =
        |s: &Signature| matches!(s.group, 'A'..='D') && s.rank < FIRST_SLOWNESS_RANK;
    let is_same_topic = (is_file_damage(other) && is_file_damage(cause))
        || (other.is_about_identity() && cause.is_about_identity())
        || (TLS_RANKS.contains(&other.rank) && TLS_RANKS.contains(&cause.rank));
    let is_declared_symptom = other.echo || other.explained_by.contains(&cause.id);
    let is_consequence = CONSEQUENCE_RANKS.contains(&other.rank) && cause.rank <= other.rank;
    is_declared_symptom || is_same_topic || is_consequence
}

/// Returns the root cause. It starts at the candidate with the lowest rank, and follows
/// `explained_by` through the signatures in `logged`, preferring those that it lists first.
pub(super) fn root_cause<'c>(
    candidates: &[&'c Signature],
    logged: &[&'c Signature],
) -> Option<&'c Signature> {
    let mut cause = *candidates
        .iter()
        .min_by_key(|s| (s.rank, std::cmp::Reverse(s.severity)))?;
    // The loop is bounded because two signatures could explain each other.
    for _ in 0..logged.len() {
        let mut explanations = cause.explained_by.iter();
        let deeper = explanations.find_map(|id| logged.iter().find(|s| s.id == *id));
        match deeper {
            Some(&deeper) => cause = deeper,
            None => break,
        }
    }
    Some(cause)
}
