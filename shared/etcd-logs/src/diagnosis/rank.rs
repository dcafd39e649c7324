// SPDX-License-Identifier: Apache-2.0

use crate::catalogue::Signature;

/// The ranks of messages about a failed peer, and of the symptoms of a lost quorum.
pub(super) const CONSEQUENCES: std::ops::RangeInclusive<u8> = 50..=59;
/// The ranks of the TLS signatures. One wrong certificate matches several of them.
const TLS: std::ops::RangeInclusive<u8> = 40..=44;
/// The first rank of slowness and housekeeping, which end without intervention.
pub(super) const SLOWNESS: u8 = 55;

/// The first rank of refused requests and housekeeping, which never make a process exit.
pub(super) const HARMLESS: u8 = 70;

/// Whether `other` is a symptom of `cause` when both occur in the same run.
pub(super) fn is_symptom_of(other: &Signature, cause: &Signature) -> bool {
    let files = |s: &Signature| matches!(s.group, 'A'..='D') && s.rank < SLOWNESS;
    other.echo
        || other.explained_by.contains(&cause.id)
        || files(other) && files(cause)
        || other.group == 'E' && cause.group == 'E'
        || TLS.contains(&other.rank) && TLS.contains(&cause.rank)
        || CONSEQUENCES.contains(&other.rank) && cause.rank <= other.rank
}

/// Returns the id of the root cause. It starts at the candidate with the lowest rank, and follows
/// `explained_by` through the signatures in `found`.
pub(super) fn cause(candidates: &[&Signature], found: &[&Signature]) -> Option<String> {
    let mut now = *candidates
        .iter()
        .min_by_key(|s| (s.rank, std::cmp::Reverse(s.severity)))?;
    // The loop is bounded because two signatures could explain each other.
    for _ in 0..found.len() {
        let deeper = found
            .iter()
            .filter(|s| now.explained_by.contains(&s.id))
            .min_by_key(|s| now.explained_by.iter().position(|id| *id == s.id));
        match deeper {
            Some(deeper) => now = deeper,
            None => break,
        }
    }
    Some(now.id.clone())
}
