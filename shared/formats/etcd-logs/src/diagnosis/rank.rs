// SPDX-License-Identifier: Apache-2.0

//! Separates the root cause from its symptoms when a log matches several signatures (known problems).

use crate::catalogue::{Role, Signature};

pub(super) fn can_end_without_intervention(signature: &Signature) -> bool {
    signature.role >= Role::Symptom
}

/// Whether `other` is a symptom of `cause` when one etcd process logs both.
pub(super) fn is_symptom_of(other: &Signature, cause: &Signature) -> bool {
    // Groups A to D cover the database, raft snapshots, the WAL and raft. Group E covers identity.
    let is_file_damage = |s: &Signature| matches!(s.group, 'A'..='D') && s.role < Role::Symptom;
    let is_same_topic = (is_file_damage(other) && is_file_damage(cause))
        || (other.is_about_identity() && cause.is_about_identity())
        || (other.role == Role::Tls && cause.role == Role::Tls);
    let is_declared_symptom = other.echo || other.explained_by.contains(&cause.id);
    let is_consequence = other.role.is_consequence() && cause.rank <= other.rank;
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
