// SPDX-License-Identifier: Apache-2.0

//! Groups the revisions of a database file by key, because etcd stores them in the order of their writes.
//! Grouping takes as long as reading, so it has its own thread.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::{io, mem, thread};

use etcd_files::format::{KeyValue, value_digest};

use crate::keys::truncate_key;
use crate::tally::KeyUsage;

const BATCH_BYTES: usize = 128 << 10;

/// A list of keys whose bytes share one buffer.
#[derive(Default)]
pub(crate) struct Keys {
    pub names: Vec<u8>,
    pub list: Vec<Key>,
}

pub(crate) struct Key {
    /// The position of the key's bytes in [`Keys::names`].
    pub name: Range<usize>,
    /// The position in the file of the newest record that has a value.
    pub record: Range<u64>,
    pub usage: KeyUsage,
}

impl Keys {
    fn push(&mut self, name: &[u8], record: Range<u64>, usage: KeyUsage) -> usize {
        let start = self.names.len();
        self.names.extend_from_slice(name);
        self.list.push(Key {
            name: start..self.names.len(),
            record,
            usage,
        });
        self.list.len() - 1
    }
}

/// Sends revisions to the grouping thread in batches.
pub(crate) struct RevisionSender {
    /// The unsent revisions. Each has its own entry here, so a key can occur many times.
    batch: Keys,
    sender: SyncSender<Keys>,
}

impl RevisionSender {
    /// Revisions must be added in ascending order.
    pub fn add(&mut self, pair: &KeyValue<'_>, is_deletion: bool, record: Range<u64>) {
        let bytes = pair.key.len() as u64 + pair.value_bytes;
        let usage = match is_deletion {
            true => KeyUsage {
                current_bytes: 0,
                history_bytes: bytes,
                old_revisions: 1,
            },
            false => KeyUsage {
                current_bytes: bytes,
                ..KeyUsage::default()
            },
        };
        self.batch.push(pair.key, record, usage);
        if self.batch.names.len() >= BATCH_BYTES {
            self.flush();
        }
    }

    fn flush(&mut self) {
        // If the thread has ended, joining it reports that.
        let _ = self.sender.send(mem::take(&mut self.batch));
    }
}

/// Calls `read`, and returns one entry for each key among the revisions that it adds.
pub(crate) fn group_by_key(
    read: &mut dyn FnMut(&mut RevisionSender) -> io::Result<()>,
) -> io::Result<Keys> {
    let (sender, receiver) = sync_channel(16);
    let grouping = thread::Builder::new().spawn(move || group(receiver.into_iter()))?;
    let mut revisions = RevisionSender {
        batch: Keys::default(),
        sender,
    };
    read(&mut revisions)?;
    revisions.flush();
    drop(revisions);
    grouping
        .join()
        .map_err(|_| io::Error::other("the keys could not be grouped"))
}

/// Merges the revisions of each key. A digest identifies the key, because names are truncated.
fn group(batches: impl Iterator<Item = Keys>) -> Keys {
    let (mut keys, mut by_digest) = (Keys::default(), HashMap::new());
    for batch in batches {
        for revision in batch.list {
            let name = &batch.names[revision.name];
            let index = *by_digest
                .entry(value_digest(name))
                .or_insert_with(|| keys.push(truncate_key(name), 0..0, KeyUsage::default()));
            let Key { usage, record, .. } = &mut keys.list[index];
            // The new revision turns the key's current value, if it has one, into history.
            usage.old_revisions +=
                u64::from(usage.current_bytes > 0) + revision.usage.old_revisions;
            usage.history_bytes += usage.current_bytes + revision.usage.history_bytes;
            usage.current_bytes = revision.usage.current_bytes;
            if usage.current_bytes > 0 {
                *record = revision.record;
            }
        }
    }
    keys
}
