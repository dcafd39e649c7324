// SPDX-License-Identifier: Apache-2.0

//! Finds out whether a new member has, or would get, the data of a voter.

use std::time::Duration;

use etcd_api::{EtcdClient, EtcdError, GetOptions};
use etcd_files::contents::{Location, LogGap};
use etcd_files::format::raft_snapshot_position;
use etcd_files::{BOOTSTRAP_TERM, Comparison};
use top::{PageLimits, Pager};

use super::StoredData;

/// The entries that etcd keeps in memory before its last snapshot (`DefaultSnapshotCatchUpEntries`).
const CATCH_UP_ENTRIES: u64 = 5000;
/// Under writes, a learner that keeps up is a few milliseconds behind.
const CATCH_UP_PAUSES: [Duration; 3] = [
    Duration::from_millis(20),
    Duration::from_millis(100),
    Duration::from_millis(400),
];
/// Up to this size, reading the values of both members takes at most a minute even over a slow link.
const SMALL_DATABASE_BYTES: i64 = 8 << 20;
/// Each member's share of a link with 2 Mbit/s.
const SLOWEST_BYTES_PER_SECOND: u64 = 128 << 10;
pub(super) const PAGE_LIMITS: PageLimits = PageLimits {
    widening: 4,
    keys: 5000,
    bytes: 1 << 20,
};

/// What a comparison reads of a large database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effort {
    /// Only its revision, which can show a difference but no agreement.
    Quick,
    AllKeys,
}

impl StoredData {
    /// The names in a member's `snap` directory. It is empty if they cannot be read.
    pub async fn snapshot_files(&self) -> Vec<String> {
        let (Some(machine), Location::Member { snap_dir, .. }) = (&self.machine, &self.location)
        else {
            return Vec::new();
        };
        let names = machine.list(&snap_dir.to_string_lossy()).await;
        names.unwrap_or_default()
    }

    /// What a new member would lack, if this leader sent it the log instead of the database. `None` proves nothing.
    pub async fn gap_for_new_member(&self) -> Option<LogGap> {
        let sends_database = |name: &String| {
            raft_snapshot_position(name)
                .is_some_and(|(term, index)| term == BOOTSTRAP_TERM || index > CATCH_UP_ENTRIES)
        };
        if self.snapshot_files().await.iter().any(sends_database) {
            return None;
        }
        self.log_gap().await.ok()?
    }
}

/// A learner serves no hash, so this reads both members at one revision. It compares the name and the revisions of
/// every key, and in a small database every value. The text of a difference names no key.
pub async fn compare_learner(
    learner: &EtcdClient,
    voter: &EtcdClient,
    effort: Effort,
) -> Result<Comparison<String>, EtcdError> {
    // etcd reads the revision of a status before its indexes, so those cover every write in that revision.
    let theirs = voter.status().await?;
    let revision = theirs.header.revision;
    let mut pauses = CATCH_UP_PAUSES.into_iter();
    while learner.status().await?.raft_applied_index < theirs.raft_index {
        let Some(pause) = pauses.next() else {
            return Ok(Comparison::not_compared(
                "it has yet to apply the leader's last entries",
            ));
        };
        tokio::time::sleep(pause).await;
    }
    let reached = learner.read(/* serializable */ true).await?.header.revision;
    let committed = voter.read(/* serializable */ false).await?.header.revision;
    if reached < revision || reached > committed {
        return Ok(Comparison::Differs(format!(
            "the same log led to revision {reached} on it, and to {committed} on the voter"
        )));
    }

    // Before etcd 3.4, a status has only the size of the file.
    let bytes = match theirs.db_size_in_use_bytes {
        0 => theirs.db_size_bytes,
        in_use => in_use,
    };
    let is_small = bytes <= SMALL_DATABASE_BYTES;
    if !is_small && effort == Effort::Quick {
        return Ok(Comparison::not_compared(
            "a check does not list the keys of a large database",
        ));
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
        let (mut ours, mut theirs) = tokio::try_join!(
            learner.range(&page.start[..], options.clone()),
            voter.range(&page.start[..], options)
        )?;
        if !is_small {
            // etcd 3.7 answers from its index, which has no leases (etcd#21791). 3.6 includes them.
            for pair in ours.kvs.iter_mut().chain(&mut theirs.kvs) {
                pair.lease = 0;
            }
        }
        if ours.count != theirs.count || ours.kvs != theirs.kvs {
            return Ok(Comparison::Differs(format!(
                "its keys at revision {revision} are not those of the voter"
            )));
        }
        let names = Vec::from_iter(theirs.kvs.iter().map(|pair| (&pair.key[..], 0)));
        let at_least = names.len() as u64 + u64::from(theirs.more);
        pager.advance(&names, theirs.count.unsigned_abs().max(at_least), b"");
    }
    Ok(Comparison::Agrees)
}
