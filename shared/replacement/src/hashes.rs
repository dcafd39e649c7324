// SPDX-License-Identifier: Apache-2.0

//! Whether the members' data is equal, by HashKV at one revision.

use std::collections::BTreeMap;

use diagnosis::model::{HashKv, MemberId, ProbeErrorKind};

use super::state::{Peer, ReplacementState};

/// What the hashes say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Agreement {
    /// All that answered are equal; one alone is, too.
    Equal,
    /// Those that were compacted at the same revision are equal, and not all of them were: hashes of
    /// different compactions differ although the data does not.
    NotComparable,
    /// All but this one agree, and they are more than half of those compared.
    Minority {
        /// The one.
        member: MemberId,
        /// The groups in words.
        groups: String,
    },
    /// No group is more than half of those compared.
    NoMajority {
        /// The groups in words.
        groups: String,
    },
}

/// Compares the hashes of all members that answered as what they should be, within each compact
/// revision (etcd compares only equal ones, server/etcdserver/corrupt.go).
pub fn agreement(state: &ReplacementState) -> Agreement {
    compare(state, &state.peers())
}

/// Why it is not known whether the survivors' data is equal; none where it is known to be or not to
/// be, or where there is only one.
pub fn not_compared(state: &ReplacementState) -> Option<String> {
    let survivors = state.survivors();
    if survivors.len() < 2 {
        return None;
    }
    if let Some(silent) = survivors.iter().find(|peer| hash_of(state, peer).is_none()) {
        let error = silent.seen.hash_kv.error();
        let why = error.map(|error| format!(": {}", error.message));
        return Some(format!(
            "\"{}\" does not tell its HashKV{}",
            silent.listed.label(),
            why.unwrap_or_default()
        ));
    }
    (compare(state, &survivors) == Agreement::NotComparable)
        .then(|| "their last compactions differ".to_owned())
}

/// Whether a survivor did not tell its hash in time. It goes on computing for nobody, and holds up writes
/// meanwhile (etcd reads the whole database under the backend's lock, mvcc/kvstore.go): it is not asked again.
pub fn take_too_long(state: &ReplacementState) -> bool {
    let survivors = state.survivors();
    let mut errors = survivors
        .iter()
        .filter_map(|peer| peer.seen.hash_kv.error());
    errors.any(|error| error.kind == ProbeErrorKind::NoAnswer)
}

/// Whether this member's data can be compared with another's: both told a hash of one compaction.
pub fn is_compared(state: &ReplacementState, id: MemberId) -> bool {
    let peers = state.peers();
    let compaction = |peer: &Peer<'_>| Some(hash_of(state, peer)?.compact_revision);
    let own = peers.iter().find(|peer| peer.listed.id == id);
    let own = own.and_then(compaction);
    let mut others = peers.iter().filter(|peer| peer.listed.id != id);
    own.is_some() && others.any(|peer| compaction(peer) == own)
}

/// Its hash, where it answered as what it should be.
fn hash_of<'a>(state: &ReplacementState, peer: &Peer<'a>) -> Option<&'a HashKv> {
    let hash = peer.seen.hash_kv.value()?;
    let is_its_own = Some(hash.header.cluster_id) == state.observation.cluster_id
        && hash.header.member_id == peer.listed.id;
    is_its_own.then_some(hash)
}

fn compare(state: &ReplacementState, peers: &[Peer<'_>]) -> Agreement {
    let mut compactions: BTreeMap<i64, BTreeMap<u32, Vec<MemberId>>> = BTreeMap::new();
    for peer in peers {
        if let Some(hash) = hash_of(state, peer) {
            let groups = compactions.entry(hash.compact_revision).or_default();
            groups.entry(hash.hash).or_default().push(peer.listed.id);
        }
    }
    let mut odd = Vec::new();
    let mut words = Vec::new();
    let mut has_majorities = true;
    for groups in compactions.values().filter(|groups| groups.len() > 1) {
        let compared: usize = groups.values().map(Vec::len).sum();
        let largest = groups.values().map(Vec::len).max().unwrap_or(0);
        has_majorities &= largest * 2 > compared;
        let smaller = groups.values().filter(|members| members.len() < largest);
        odd.extend(smaller.flatten().copied());
        words.extend(groups.iter().map(|(hash, members)| {
            let ids: Vec<_> = members.iter().map(ToString::to_string).collect();
            format!("{hash:08x} on {}", ids.join(", "))
        }));
    }
    let groups = words.join("; ");
    match odd.as_slice() {
        _ if !has_majorities => Agreement::NoMajority { groups },
        [] if compactions.len() > 1 => Agreement::NotComparable,
        [] => Agreement::Equal,
        [member] => Agreement::Minority {
            member: *member,
            groups,
        },
        _ => Agreement::NoMajority { groups },
    }
}

/// Whether this member's data differs while all others that can be compared agree.
pub fn differs_from_majority(state: &ReplacementState, id: MemberId) -> bool {
    matches!(agreement(state), Agreement::Minority { member, .. } if member == id)
}
