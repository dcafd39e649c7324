// SPDX-License-Identifier: Apache-2.0

//! Counts a member's keys with paged range requests, and its writes with a watch, for the `top` command. Both
//! run concurrently and add to one `Tally`. etcd does not report the size of a key's old revisions, so it is
//! estimated from the current size and the growth of the key's version since the last compaction.

use std::cell::RefCell;
use std::time::Duration;

use base::error::ShownError;
use etcd_api::KeyValue;
use futures_util::StreamExt as _;
use tokio::time::{Instant, timeout_at};
use top::{Change, KeyUsage, Page, Pager, Report, Tally};

use super::member::{MemberReader, is_compacted};

/// The pause after a request is this many times as long as the request.
const PAUSE_FACTOR: u32 = 4;

/// Adds every key to `tally`, and sets the compact revision in `report`. Each page is read at the latest
/// revision, so that a compaction cannot interrupt the scan.
pub(super) async fn count_keys(
    member: &MemberReader,
    tally: &RefCell<Tally>,
    report: &mut Report,
    on_progress: &dyn Fn(u64),
) -> Result<(), ShownError> {
    let mut compact_revision = member.compact_revision().await?;
    // The space in use caps the estimates below. If it is unknown, there is no cap.
    let used_bytes = report.file_bytes.unwrap_or(u64::MAX) - report.free_bytes.unwrap_or(0);
    let mut pager = Pager::new(member.page_limits(), used_bytes);
    let (mut key_count, mut is_retry) = (0, false);
    while let Some(page) = pager.next_page().cloned() {
        let began = Instant::now();
        let response = match member.range(&page, /* keys_only_at */ None).await {
            // The page may have been too large, so retry once with fewer keys.
            Err(_) if !is_retry && pager.reduce_limit() => {
                is_retry = true;
                continue;
            }
            response => response?,
        };
        is_retry = false;
        let pairs_at_compaction =
            match read_versions_at_compaction(member, &response.kvs, compact_revision).await {
                // etcd compacted again during the scan, so continue from the new compact revision.
                Err(error) if is_compacted(&error) => {
                    compact_revision = member.compact_revision().await?;
                    read_versions_at_compaction(member, &response.kvs, compact_revision)
                        .await
                        .unwrap_or_default()
                }
                result => result?,
            };
        // The member may be struggling already, so it gets time for its other clients.
        if matches!(member, MemberReader::Grpc(_)) {
            tokio::time::sleep(began.elapsed() * PAUSE_FACTOR).await;
        }
        let mut tally = tally.borrow_mut();
        let mut sizes = Vec::new();
        for pair in &response.kvs {
            let current_bytes = (pair.key.len() + pair.value.len()) as u64;
            let old_revisions = old_revisions(pair, &pairs_at_compaction, compact_revision);
            let key_usage = key_usage(current_bytes, old_revisions, used_bytes);
            tally.add(&pair.key, &pair.value, key_usage);
            sizes.push((&pair.key[..], current_bytes));
        }
        // The pager plans the next request from this page's sizes and the prefix of its last key.
        let resource = tally.resource_prefix(sizes.last().map_or(&[][..], |last| last.0));
        // Some etcd releases cap `count` at the request's limit, so `more` must be counted too.
        let min_keys_in_range = sizes.len() as u64 + u64::from(response.more);
        let keys_in_range = response.count.unsigned_abs().max(min_keys_in_range);
        pager.advance(&sizes, keys_in_range, resource);
        key_count += sizes.len() as u64;
        on_progress(key_count);
    }
    report.compact_revision = Some(compact_revision);
    Ok(())
}

pub(super) fn key_usage(current_bytes: u64, old_revisions: u64, used_bytes: u64) -> KeyUsage {
    let estimate = current_bytes.saturating_mul(old_revisions);
    // The estimate assumes that old values had the current size. If it exceeds twice the used
    // space, the value must have grown, so no history is attributed to the key.
    let history_bytes = if estimate / 2 > used_bytes {
        0
    } else {
        estimate.min(used_bytes)
    };
    KeyUsage {
        current_bytes,
        history_bytes,
        old_revisions,
    }
}

/// Reads the keys that have changed since the compaction, as they were at `compact_revision`.
pub(super) async fn read_versions_at_compaction(
    member: &MemberReader,
    pairs: &[KeyValue],
    compact_revision: i64,
) -> Result<Vec<KeyValue>, ShownError> {
    // A key at version 2 that changed since the compaction has exactly one old revision, so it is not read.
    let needs_old_version = |pair: &KeyValue| {
        pair.version > 2 && (pair.create_revision..pair.mod_revision).contains(&compact_revision)
    };
    let (Some(first_index), Some(last_index)) = (
        pairs.iter().position(needs_old_version),
        pairs.iter().rposition(needs_old_version),
    ) else {
        return Ok(Vec::new());
    };
    let page = Page {
        start: pairs[first_index].key.clone(),
        // The end is exclusive, and appending a zero byte gives the next possible key.
        end: Some([&pairs[last_index].key[..], &[0]].concat()),
        // Leave room for the keys in the range that have since been deleted.
        limit: 2 * pairs.len() as u64,
    };
    Ok(member.range(&page, Some(compact_revision)).await?.kvs)
}

/// Counts a key's stored old revisions: the growth of its version since the compaction.
pub(super) fn old_revisions(
    pair: &KeyValue,
    pairs_at_compaction: &[KeyValue],
    compact_revision: i64,
) -> u64 {
    match pairs_at_compaction.binary_search_by(|old| old.key.cmp(&pair.key)) {
        // The key was created after the compaction, so every version since 1 is still stored.
        _ if pair.create_revision > compact_revision => pair.version.abs_diff(1),
        Ok(index) => pair.version.abs_diff(pairs_at_compaction[index].version),
        // The old version was not read. A changed key has at least one old revision.
        Err(_) => u64::from(pair.mod_revision > compact_revision),
    }
}

/// Adds the writes of the next `duration` to `tally`. Returns the seconds that they cover, or
/// `None` if `duration` is zero. It ends early once the values exceed `bytes_left`.
pub(super) async fn count_writes(
    member: &MemberReader,
    tally: &RefCell<Tally>,
    duration: Duration,
    mut bytes_left: usize,
) -> Result<Option<f64>, ShownError> {
    if duration.is_zero() {
        return Ok(None);
    }
    let start_revision = member.revision(/* at_revision */ None).await?;
    let (began, mut last_seen_revision) = (Instant::now(), start_revision);
    let mut watch = member.watch(start_revision + 1).await?;
    let deadline = Instant::now() + duration;
    while Instant::now() < deadline
        && bytes_left > 0
        && let Ok(response) = timeout_at(deadline, watch.next()).await
    {
        let response = response.ok_or_else(|| ShownError::unknown("the watch ended early"))??;
        for pair in response.events.into_iter().filter_map(|event| event.kv) {
            let change = match pair.version {
                0 => Change::Deleted,
                1 => Change::Created,
                _ => Change::Updated,
            };
            tally.borrow_mut().add_write(&pair.key, &pair.value, change);
            last_seen_revision = pair.mod_revision;
            bytes_left = bytes_left.saturating_sub(pair.value.len());
        }
    }
    drop(watch);
    let end_revision = member.revision(/* at_revision */ None).await?;
    if last_seen_revision == start_revision && end_revision > start_revision {
        return Err(ShownError::unknown(
            "the watch delivered none of the writes in time",
        ));
    }
    // On a slow connection the watch falls behind, so its events cover only a part of the time.
    let covered_share = if end_revision > last_seen_revision {
        (last_seen_revision - start_revision) as f64 / (end_revision - start_revision) as f64
    } else {
        1.0
    };
    Ok(Some(began.elapsed().as_secs_f64() * covered_share))
}
