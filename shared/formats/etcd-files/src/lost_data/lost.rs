// SPDX-License-Identifier: Apache-2.0

//! Reports which keys and Kubernetes objects a damaged database has lost. A *lost range* is the range of
//! revisions that the tree reaches only through a damaged page. To learn which keys those revisions changed,
//! a search looks for copies of their records in damaged or unused pages. The copies are the *found* records.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::found_records::{FoundRecords, Record};
use super::readable::{ReadableRecords, find_readable};
use super::search::search_lost_ranges;
use crate::check::{LostRange, format_key};
use crate::mvcc::{Resource, resource_of};
use crate::report::{LostData, LostResource};
use crate::state::Walk;

/// The number of objects listed for each resource.
const MAX_EXAMPLES: usize = 20;
/// The number of non-Kubernetes keys listed.
const MAX_OTHER_KEYS: usize = 50;

pub(crate) fn find_lost_data(walk: &Walk<'_>, threads: usize) -> LostData {
    let mut data = LostData::default();
    // etcd stores all client data in the bucket named "key".
    let all_ranges = walk.lost_ranges.iter();
    let (mut ranges, others): (Vec<&LostRange>, Vec<&LostRange>) =
        all_ranges.partition(|lost| lost.bucket == "key");
    ranges.sort_by(|a, b| a.from.cmp(&b.from));
    let other_buckets: BTreeSet<&str> = others.iter().map(|lost| lost.bucket.as_str()).collect();
    data.lost_ranges = ranges.len() as u64;
    data.other_buckets = other_buckets
        .into_iter()
        .map(|name| match name {
            // The root bucket has no name.
            "" => "(the list of buckets)".to_owned(),
            _ => name.to_owned(),
        })
        .collect();
    if ranges.is_empty() {
        return data;
    }
    let mut found = search_lost_ranges(&walk.context, &ranges);
    let mut readable = ReadableRecords::default();
    if let Some(bucket) = &walk.key_bucket
        && !found.records().is_empty()
    {
        readable = find_readable(&walk.context, bucket, &found, threads);
        // A found record is not lost if the tree still reaches it.
        for revision_id in &readable.records {
            found.remove(*revision_id);
        }
    }
    classify_lost_keys(&found, &readable, &mut data);
    data
}

/// Names the keys whose newest revision is gone, and counts those that lost only older ones.
fn classify_lost_keys(found: &FoundRecords, readable: &ReadableRecords, data: &mut LostData) {
    let mut newest_lost = HashMap::new();
    for (&revision_id, &Record { key, is_deletion }) in found.records() {
        let latest = newest_lost.entry(key).or_insert((revision_id, is_deletion));
        *latest = (revision_id, is_deletion).max(*latest);
    }
    data.found_revisions = found.records().len() as u64;
    data.found_keys = newest_lost.len() as u64;
    let mut resources: BTreeMap<String, (u64, Vec<Resource>)> = BTreeMap::new();
    for (key, key_number) in found.keys() {
        let Some(&(revision_id, is_deletion)) = newest_lost.get(&key_number) else {
            continue;
        };
        let has_newer_readable_record = readable.newest.get(&key_number) > Some(&revision_id);
        if has_newer_readable_record || is_deletion {
            data.history_only_keys += 1;
        } else if let Some(resource) = resource_of(key) {
            let (objects, examples) = resources.entry(resource.resource.clone()).or_default();
            *objects += 1;
            if examples.len() < MAX_EXAMPLES {
                examples.push(resource);
            }
        } else if data.other_keys.len() < MAX_OTHER_KEYS {
            // No bucket name is passed, so that a client's key is never formatted as a revision.
            data.other_keys.push(format_key("", key));
        }
    }
    data.resources = resources
        .into_iter()
        .map(|(resource, (objects, examples))| LostResource {
            resource,
            objects,
            examples,
        })
        .collect();
    // The sort is stable, so equal counts stay in the order of their names.
    data.resources.sort_by_key(|lost| Reverse(lost.objects));
}
