// SPDX-License-Identifier: Apache-2.0

//! Chooses the revision at which the members of a cluster are hashed.

use std::collections::BTreeMap;

use model::{ClusterId, HashKv, ResponseHeader};

/// Asks HashKV for the member's latest revision.
pub(super) const LATEST: i64 = 0;

/// Returns the lowest revision of each cluster. One cluster's revision may be compacted in another.
pub(super) fn lowest_revisions(
    headers: impl Iterator<Item = ResponseHeader>,
) -> BTreeMap<ClusterId, i64> {
    let mut revisions = BTreeMap::new();
    for header in headers.filter(|header| header.revision > 0) {
        let lowest = revisions
            .entry(header.cluster_id)
            .or_insert(header.revision);
        *lowest = header.revision.min(*lowest);
    }
    revisions
}

/// Returns the clusters whose members have hashed one revision after different compactions, with the revision
/// at which to hash them again.
pub(super) fn with_several_compactions<'h>(
    hashes: impl Iterator<Item = &'h HashKv>,
) -> BTreeMap<ClusterId, i64> {
    let (mut first, mut several) = (BTreeMap::new(), BTreeMap::new());
    for hash in hashes {
        let key = (hash.header.cluster_id, hash.revision);
        let earlier = *first.entry(key).or_insert(hash.compact_revision);
        if earlier != hash.compact_revision {
            // For the revision of a compaction, a member repeats the hash that it saved just before it.
            let is_saved = earlier.max(hash.compact_revision) == hash.revision;
            several.insert(key.0, if is_saved { LATEST } else { key.1 });
        }
    }
    several
}

/// Returns the revision of the largest group of comparable hashes, and the size of that group.
pub(super) fn most_common(hashes: &[&HashKv]) -> Option<(i64, usize)> {
    let mut counts = BTreeMap::new();
    for hash in hashes {
        let key = (hash.revision, hash.compact_revision);
        *counts.entry(key).or_default() += 1;
    }
    let ((revision, _), count) = counts.into_iter().max_by_key(|(_, count)| *count)?;
    Some((revision, count))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cluster_has_its_own_hash_revision() {
        let header = |cluster, revision| ResponseHeader {
            cluster_id: ClusterId(cluster),
            revision,
            ..ResponseHeader::default()
        };
        let headers = [header(2, 1), header(1, 905), header(1, 900), header(1, 0)];
        let revisions = lowest_revisions(headers.into_iter());
        assert_eq!(
            revisions,
            BTreeMap::from([(ClusterId(1), 900), (ClusterId(2), 1)])
        );
    }
}
