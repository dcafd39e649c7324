// SPDX-License-Identifier: Apache-2.0

//! Counts a member's keys over a slow link, without downloading their values.
//!
//! etcd lists keys without values, but does not report a value's size. A gRPC response begins with its length,
//! though. So each *run* of neighbouring keys is requested with a tiny flow-control window, and cancelled once its
//! length has arrived. Unlike a sample, this cannot miss a few large values.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use base::error::ShownError;
use etcd_api::{EtcdClient, GetOptions, KeyValue};
use futures_util::future::join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use prost::Message;
use top::{Page, Report, Tally};

use super::member::{MemberReader, is_compacted};
use super::scan::{key_usage, old_revisions, read_versions_at_compaction};

pub(super) const LENGTH_WINDOW_BYTES: u32 = 256;
pub(super) const READ_WINDOW_BYTES: u32 = 512 << 10;
pub(super) const WATCH_BYTES: usize = 1 << 20;
/// The limit for the values that are read to name their writers.
const EXAMPLE_BYTES: u64 = 2 << 20;
/// A smaller database is read in full.
const MIN_USED_BYTES: u64 = 4 << 20;
/// etcd holds a whole response in memory, so these limit its load.
const RUN_BYTES: u64 = 1 << 20;
const CONCURRENT_RUNS: usize = 16;
/// With more directories than this, a run can span namespaces if its resource has over a tenth as many.
const MAX_DIRECTORIES: usize = 1000;
/// The keys with the most old revisions are measured singly, because their size is multiplied.
const BUSIEST_KEYS: usize = 20;

struct Key {
    pair: KeyValue,
    old_revisions: u64,
}

impl Key {
    fn directory(&self) -> &[u8] {
        let key = &self.pair.key;
        &key[..key.iter().rposition(|byte| *byte == b'/').unwrap_or(0)]
    }
}

fn used_bytes(report: &Report) -> u64 {
    report
        .file_bytes
        .unwrap_or(0)
        .saturating_sub(report.free_bytes.unwrap_or(0))
}

pub(super) async fn is_needed(member: &MemberReader, report: &Report) -> bool {
    if !matches!(member, MemberReader::Grpc(_)) || used_bytes(report) < MIN_USED_BYTES {
        return false;
    }
    for _ in 0..4 {
        let began = Instant::now();
        if member.revision(None).await.is_err()
            || !(machine::Link {
                round_trip: began.elapsed(),
            })
            .is_slow()
        {
            return false;
        }
    }
    true
}

/// `length_client` must have a window of [`LENGTH_WINDOW_BYTES`].
pub(super) async fn count_keys(
    member: &MemberReader,
    length_client: &EtcdClient,
    tally: &RefCell<Tally>,
    report: &mut Report,
    on_progress: &dyn Fn(u64),
) -> Result<(), ShownError> {
    let used = used_bytes(report);
    let keys = list_keys(member, report, on_progress).await?;
    let runs = split_into_runs(&keys, used, &tally.borrow());
    let (runs, sizes): (Vec<_>, Vec<_>) = measure(length_client, runs).await?.into_iter().unzip();
    let examples = read_examples(member, length_client, &runs, &sizes).await;
    let mut tally = tally.borrow_mut();
    for (run, value_bytes) in runs.iter().zip(sizes) {
        for key in *run {
            let example = examples
                .get(&key.pair.key[..])
                .or(examples.get(key.directory()))
                .map_or(&[][..], Vec::as_slice);
            let usage = key_usage(
                key.pair.key.len() as u64 + value_bytes,
                key.old_revisions,
                used,
            );
            match run.len() {
                1 => tally.add(&key.pair.key, example, usage),
                _ => tally.add_unranked(&key.pair.key, example, usage),
            }
        }
    }
    report.notes.push("The link is slow, so at most 2 MiB of stored values were read. Counts and the current size of each resource \
        are measured. Other sizes and the writers are estimates.".to_owned());
    Ok(())
}

/// Returns runs with their mean sizes. The heaviest are split again and again, which isolates large values.
async fn measure<'k>(
    client: &EtcdClient,
    mut pending: Vec<&'k [Key]>,
) -> Result<Vec<(&'k [Key], u64)>, ShownError> {
    const PARTS: usize = 8;
    let (mut measured, mut concurrency) = (Vec::new(), CONCURRENT_RUNS);
    for splits_left in (0..=4).rev() {
        let sizes: Vec<u64> = stream::iter(&pending)
            .map(|run| mean_value_bytes(client, run))
            .buffered(concurrency)
            .try_collect()
            .await?;
        measured.extend(pending.drain(..).zip(sizes));
        if splits_left > 0 {
            // Half of the runs are chosen by their mean, so that some single keys are also found among equal sizes.
            for by_mean in [false, true] {
                measured
                    .sort_by_key(|(run, mean)| mean * if by_mean { 1 } else { run.len() as u64 });
                measured.reverse();
                let heaviest = measured
                    .extract_if(.., |(run, _)| run.len() > 1)
                    .take(CONCURRENT_RUNS / 2);
                pending.extend(heaviest.flat_map(|(run, _)| run.chunks(run.len().div_ceil(PARTS))));
            }
            concurrency = CONCURRENT_RUNS * PARTS;
        }
    }
    measured.sort_by_key(|(run, _)| &run[0].pair.key);
    Ok(measured)
}

async fn list_keys(
    member: &MemberReader,
    report: &mut Report,
    on_progress: &dyn Fn(u64),
) -> Result<Vec<Key>, ShownError> {
    let mut compact_revision = member.compact_revision().await?;
    let mut keys = Vec::new();
    let mut page = Page {
        start: vec![0],
        end: None,
        limit: 100,
    };
    loop {
        let response = member.range(&page, /* keys_only_at */ Some(0)).await?;
        let old = match read_versions_at_compaction(member, &response.kvs, compact_revision).await {
            Err(error) if is_compacted(&error) => {
                compact_revision = member.compact_revision().await?;
                Vec::new()
            }
            result => result?,
        };
        // etcd loads the values even if it returns only keys.
        let mean_bytes =
            used_bytes(report) / (keys.len() as u64 + response.count.unsigned_abs()).max(1);
        page.limit = (RUN_BYTES * CONCURRENT_RUNS as u64 / mean_bytes.max(1)).clamp(100, 5000);
        keys.extend(response.kvs.into_iter().map(|pair| Key {
            old_revisions: old_revisions(&pair, &old, compact_revision),
            pair,
        }));
        on_progress(keys.len() as u64);
        match keys.last().filter(|_| response.more) {
            Some(last) => page.start = after(last),
            None => break,
        }
    }
    report.compact_revision = Some(compact_revision);
    Ok(keys)
}

fn after(key: &Key) -> Vec<u8> {
    [&key.pair.key[..], &[0]].concat()
}

fn split_into_runs<'k>(keys: &'k [Key], used_bytes: u64, tally: &Tally) -> Vec<&'k [Key]> {
    let mut busiest = Vec::from_iter(keys.iter().filter(|it| it.old_revisions > 0));
    busiest.sort_by_key(|it| Reverse(it.old_revisions));
    let busiest = BTreeSet::from_iter(busiest.iter().take(BUSIEST_KEYS).map(|it| &it.pair.key));
    let mut directories = BTreeMap::<_, usize>::new();
    for group in keys.chunk_by(|a, b| a.directory() == b.directory()) {
        *directories
            .entry(tally.resource_prefix(&group[0].pair.key))
            .or_default() += 1;
    }
    let are_few = directories.values().sum::<usize>() <= MAX_DIRECTORIES;
    let has_few_directories = |key: &Key| {
        are_few
            || directories.get(&tally.resource_prefix(&key.pair.key))
                <= Some(&(MAX_DIRECTORIES / 10))
    };
    let belong_together = |a: &Key, b: &Key| {
        !busiest.contains(&a.pair.key)
            && !busiest.contains(&b.pair.key)
            && tally.resource_prefix(&a.pair.key) == tally.resource_prefix(&b.pair.key)
            && (a.directory() == b.directory() || !has_few_directories(a))
    };
    let length = (RUN_BYTES * keys.len() as u64 / used_bytes.max(1)).clamp(1, 500) as usize;
    keys.chunk_by(belong_together)
        .flat_map(|group| group.chunks(length))
        .collect()
}

async fn mean_value_bytes(client: &EtcdClient, run: &[Key]) -> Result<u64, ShownError> {
    /// Protobuf's tags and lengths, and the response header.
    const FRAMING_BYTES: usize = 6;
    const HEADER_BYTES: usize = 32;
    let Some((first, last)) = run.first().zip(run.last()) else {
        return Ok(0);
    };
    let options = GetOptions::new()
        .with_range(after(last))
        .with_limit(run.len() as i64)
        .with_serializable();
    let client = client.with_response_limit(0);
    let length = match client.range(&first.pair.key[..], options).await {
        Ok(response) => response.encoded_len(),
        // tonic reports the length only in the text of its error.
        Err(error) => error
            .to_string()
            .split_once("too large: found ")
            .and_then(|(_, rest)| rest.split(' ').next()?.parse().ok())
            .ok_or(error)?,
    };
    let overhead = HEADER_BYTES
        + run
            .iter()
            .map(|it| it.pair.encoded_len() + FRAMING_BYTES)
            .sum::<usize>();
    Ok((length.saturating_sub(overhead) / run.len()) as u64)
}

/// Reads a value from each of the largest directories and single keys. The map has those names as its keys.
async fn read_examples<'k>(
    member: &MemberReader,
    length_client: &EtcdClient,
    runs: &[&'k [Key]],
    sizes: &[u64],
) -> BTreeMap<&'k [u8], Vec<u8>> {
    let mut ranked = Vec::from_iter(runs.iter().zip(sizes));
    ranked.sort_by_cached_key(|(run, size)| {
        Reverse(**size * run.iter().map(|it| 1 + it.old_revisions).sum::<u64>())
    });
    let (mut names, mut candidates) = (BTreeSet::new(), Vec::new());
    for (run, _) in ranked {
        let key = &run[run.len() / 2];
        let name = if run.len() == 1 && key.old_revisions > 0 {
            &key.pair.key[..]
        } else {
            key.directory()
        };
        if candidates.len() < 2 * CONCURRENT_RUNS && names.insert(name) {
            candidates.push((name, key));
        }
    }
    let sizes = join_all(
        candidates
            .iter()
            .map(|(_, key)| mean_value_bytes(length_client, std::slice::from_ref(key))),
    )
    .await;
    let mut bytes_left = EXAMPLE_BYTES;
    let affordable = candidates
        .into_iter()
        .zip(sizes)
        .filter_map(|(candidate, size)| {
            bytes_left = bytes_left.checked_sub(size.ok()?)?;
            Some(candidate)
        });
    let reads = affordable.map(async |(name, key)| {
        let page = Page {
            start: key.pair.key.to_vec(),
            end: Some(after(key)),
            limit: 1,
        };
        Some((
            name,
            member
                .range(&page, None)
                .await
                .ok()?
                .kvs
                .pop()?
                .value
                .to_vec(),
        ))
    });
    join_all(reads).await.into_iter().flatten().collect()
}
