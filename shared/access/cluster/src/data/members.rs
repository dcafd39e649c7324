// SPDX-License-Identifier: Apache-2.0

//! Compares a learner with a voter. A learner serves no hash, so this reads both at one revision.

use std::time::Duration;

use etcd_api::{EtcdClient, EtcdError, GetOptions};
use top::{PageLimits, Pager};

/// Up to this size, reading the values of both members takes at most a minute even over a slow link.
const SMALL_DATABASE_BYTES: i64 = 8 << 20;
/// Each member's share of a link with 2 Mbit/s.
const SLOWEST_BYTES_PER_SECOND: u64 = 128 << 10;
const PAGE_LIMITS: PageLimits = PageLimits {
    widening: 4,
    keys: 5000,
    bytes: 1 << 20,
};

/// How the learner got its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// It has a copy of the leader's database, so the keys of a large one need not be listed.
    Database,
    /// It may have built its database from the leader's log.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LearnerData {
    Same,
    /// It has yet to apply entries that the voter had when the comparison began.
    Behind,
    /// The text says what differs. It names no key, because the caller may print it.
    Differs(String),
}

/// Compares the revisions, the name and the revisions of every key, and in a small database every value.
pub async fn compare_learner(
    learner: &EtcdClient,
    voter: &EtcdClient,
    origin: Origin,
) -> Result<LearnerData, EtcdError> {
    // etcd reads the revision of a status before its indexes, so those cover every write in that revision.
    let theirs = voter.status().await?;
    let revision = theirs.header.revision;
    if learner.status().await?.raft_applied_index < theirs.raft_index {
        return Ok(LearnerData::Behind);
    }
    let reached = learner.read(/* serializable */ true).await?.header.revision;
    let committed = voter.read(/* serializable */ false).await?.header.revision;
    if reached < revision || reached > committed {
        return Ok(LearnerData::Differs(format!(
            "the same log led to revision {reached} on it, and to {committed} on the voter"
        )));
    }

    // Before etcd 3.4, a status has only the size of the file.
    let bytes = match theirs.db_size_in_use_bytes {
        0 => theirs.db_size_bytes,
        in_use => in_use,
    };
    let is_small = bytes <= SMALL_DATABASE_BYTES;
    if !is_small && origin == Origin::Database {
        return Ok(LearnerData::Same);
    }
    // etcd limits a page by keys, so one page can hold every value.
    let page_bytes = bytes.min(SMALL_DATABASE_BYTES).unsigned_abs();
    let transfer = Duration::from_secs(page_bytes / SLOWEST_BYTES_PER_SECOND);
    let [learner, voter] = [learner, voter].map(|it| it.with_extra_time(transfer));
    let mut pager = Pager::new(PAGE_LIMITS, 0);
    while let Some(page) = pager.next_page() {
        let mut options = GetOptions::new()
            .with_range(page.end.clone().unwrap_or_else(|| vec![0]))
            .with_limit(page.limit.cast_signed())
            .with_revision(revision)
            .with_serializable();
        if !is_small {
            options = options.with_keys_only();
        }
        let (ours, theirs) = tokio::try_join!(
            learner.range(&page.start[..], options.clone()),
            voter.range(&page.start[..], options)
        )?;
        if ours.count != theirs.count || ours.kvs != theirs.kvs {
            return Ok(LearnerData::Differs(format!(
                "its keys at revision {revision} are not those of the voter"
            )));
        }
        let names = Vec::from_iter(theirs.kvs.iter().map(|pair| (&pair.key[..], 0)));
        let at_least = names.len() as u64 + u64::from(theirs.more);
        pager.advance(&names, theirs.count.unsigned_abs().max(at_least), b"");
    }
    Ok(LearnerData::Same)
}
