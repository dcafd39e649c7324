// SPDX-License-Identifier: Apache-2.0

//! Collects the committed requests of a write-ahead log by key, without their values.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::task::{Context, Poll, Waker};

use super::lives::{Action, Event, Horizon, Life, WriteId, lives};
use crate::format::value_digest;
use crate::wal::messages::ALARM_ACTIVATE;
use crate::wal::{self, FullEntry, Request, Write, visit_events};
use crate::{DatabaseState, FileSource, Source as _, read_database_state};

/// Requests that were on their way when the log began can name older revisions, but not this many for one key.
const FRESH_REVISIONS: u8 = 8;
/// Such requests have arrived after this many entries, unless the cluster is busy.
const SETTLING_ENTRIES: u64 = 1000;

/// Covers the last stretch of the log that lacks no entry.
#[derive(Default)]
pub struct DeletionLog {
    /// `None` if no entry is committed.
    pub entries: Option<RangeInclusive<u64>>,
    /// Whether entries before the stretch were readable too.
    pub follows_gap: bool,
    events: BTreeMap<Vec<u8>, Vec<Event>>,
    range_deletions: Vec<(u64, Write)>,
    restricted: Vec<RangeInclusive<u64>>,
    alarm_since: Option<u64>,
    horizon: Option<Horizon>,
    /// For each key, the highest revision that was named and how often it rose. It serves to find the horizon.
    rises: HashMap<Vec<u8>, (i64, u8)>,
    /// A restore also begins a new log, but its revisions are higher than the indexes.
    has_high_revision: bool,
}

impl DeletionLog {
    /// Keeps the keys for which `is_tracked`. `see_put` gets each value that a request tried to write.
    pub fn read(
        database: Option<&Path>,
        segments: &[PathBuf],
        is_tracked: impl Fn(&[u8]) -> bool,
        mut see_put: impl FnMut(u64, &[u8], &[u8]),
    ) -> io::Result<Self> {
        // It is read first, so that the log has these entries. The log's own record of a commit comes late.
        let applied = database.and_then(applied_index).unwrap_or(0);
        let (mut log, mut pending) = (Self::default(), VecDeque::<FullEntry>::new());
        let mut commit = |pending: &mut VecDeque<FullEntry>, index| {
            // A commit beyond the log comes with a leader's snapshot, which overrules these entries.
            if pending.back().is_some_and(|it| it.index < index) {
                pending.clear();
            }
            let count = pending.partition_point(|it| it.index <= index);
            for entry in pending.drain(..count) {
                log.add(&entry, &is_tracked, &mut see_put);
            }
        };
        visit_events(segments, |event| match event {
            wal::Event::DiscardAfter(index) => {
                pending.truncate(pending.partition_point(|it| it.index <= index))
            }
            wal::Event::Append(entry, _) => {
                if pending.back().is_some_and(|it| it.index + 1 != entry.index) {
                    pending.clear();
                }
                pending.push_back(entry);
            }
            wal::Event::State(state) => commit(&mut pending, state.commit),
            // The lost records may have replaced these entries.
            wal::Event::Gap => pending.clear(),
            wal::Event::Identity(_) | wal::Event::Snapshot { .. } => {}
        })?;
        commit(&mut pending, applied);
        log.restricted
            .extend(log.alarm_since.map(|it| it..=u64::MAX));
        if log.entries.as_ref().is_some_and(|it| *it.start() == 1) && !log.has_high_revision {
            log.horizon = Some(Horizon::OF_WHOLE_HISTORY);
        }
        Ok(log)
    }

    fn add(
        &mut self,
        entry: &FullEntry,
        is_tracked: impl Fn(&[u8]) -> bool,
        mut see_put: impl FnMut(u64, &[u8], &[u8]),
    ) {
        let index = entry.index;
        let first = match &self.entries {
            Some(entries) if entries.end().checked_add(1) == Some(index) => *entries.start(),
            entries => {
                *self = Self {
                    follows_gap: entries.is_some(),
                    ..Self::default()
                };
                index
            }
        };
        self.entries = Some(first..=index);
        let Some(request) = entry.request() else {
            return;
        };
        if request
            .alarm
            .as_ref()
            .is_some_and(|it| it.action == ALARM_ACTIVATE)
        {
            self.alarm_since.get_or_insert(index);
        }
        let request = Request::from(request);
        if request.lifts_restriction {
            // Each member has its own alarm, and one may have been raised before the log began.
            let since = self
                .alarm_since
                .take()
                .or(self.restricted.last().map(|it| *it.end()));
            self.restricted.push(since.unwrap_or(0)..=index);
        }
        let simple = request.simple_write.filter(|_| request.writes.len() == 1);
        let compare = simple.as_ref().and_then(|it| it.if_revision);
        if let Some((write, revision)) = simple.zip(compare) {
            self.look_for_horizon(write.key, revision, first..=index);
        }
        for write in request.writes {
            let (key, action) = match write {
                Write::Put { key, value } => {
                    let value = value.unwrap_or_default();
                    see_put(index, &key, &value);
                    if !is_tracked(&key) {
                        continue;
                    }
                    (key, Action::Put(value_digest(&value)))
                }
                Write::Delete { key, range_end } if range_end.is_empty() && is_tracked(&key) => {
                    (key, Action::Delete)
                }
                Write::Delete { ref range_end, .. } if !range_end.is_empty() => {
                    self.range_deletions.push((index, write));
                    continue;
                }
                _ => continue,
            };
            self.events.entry(key).or_default().push(Event {
                index,
                compare,
                action,
            });
        }
    }

    fn look_for_horizon(&mut self, key: Vec<u8>, revision: i64, entries: RangeInclusive<u64>) {
        self.has_high_revision |= revision.unsigned_abs() > *entries.end();
        if self.horizon.is_some() || revision <= 0 {
            return;
        }
        let (highest, rises) = self.rises.entry(key).or_default();
        if revision > *highest {
            (*highest, *rises) = (revision, *rises + 1);
        }
        if *rises == FRESH_REVISIONS {
            self.horizon = Some(Horizon {
                revision: revision - 1,
                index: entries
                    .start()
                    .saturating_add(SETTLING_ENTRIES)
                    .max(*entries.end()),
            });
            self.rises = HashMap::new();
        }
    }

    /// Every later revision was written within the log.
    pub fn first_revision(&self) -> Option<i64> {
        self.horizon.map(|it| it.revision)
    }

    /// The keys that a request has tried to delete. The deletion of a range names none, so `others` are tried too.
    pub fn deleted_keys<'k>(
        &'k self,
        others: impl Iterator<Item = &'k [u8]>,
    ) -> BTreeSet<&'k [u8]> {
        let mut keys = BTreeSet::new();
        for (key, events) in &self.events {
            if events.iter().any(|it| it.action == Action::Delete) {
                keys.insert(key.as_slice());
            }
        }
        if !self.range_deletions.is_empty() {
            let all = self.events.keys().map(Vec::as_slice).chain(others);
            keys.extend(all.filter(|key| self.range_deletions.iter().any(|it| it.1.deletes(key))));
        }
        keys
    }

    /// The oldest comes first.
    pub fn lives(&self, key: &[u8]) -> Vec<Life<WriteId>> {
        let mut events = self.events.get(key).cloned().unwrap_or_default();
        for (index, _) in self.range_deletions.iter().filter(|it| it.1.deletes(key)) {
            events.push(Event {
                index: *index,
                compare: None,
                action: Action::Delete,
            });
        }
        if events.is_empty() {
            return Vec::new();
        }
        events.sort_by_key(|it| it.index);
        lives(
            &events,
            self.horizon.unwrap_or(Horizon::UNKNOWN),
            &self.restricted,
        )
    }

    /// Reads the log again for the `wanted` values. One is missing if etcd has purged its file since.
    pub fn visit_values(
        segments: &[PathBuf],
        wanted: &BTreeSet<WriteId>,
        mut visit: impl FnMut(WriteId, Vec<u8>),
    ) -> io::Result<()> {
        let indexes = BTreeSet::from_iter(wanted.iter().map(|it| it.index));
        if indexes.is_empty() {
            return Ok(());
        }
        visit_events(segments, |event| {
            if let wal::Event::Append(entry, _) = event
                && indexes.contains(&entry.index)
                && let Some(request) = entry.request()
                && let Some(Write::Put {
                    value: Some(value), ..
                }) = Request::from(request).writes.pop()
            {
                let id = WriteId::new(entry.index, &value);
                if wanted.contains(&id) {
                    visit(id, value);
                }
            }
        })
    }
}

fn applied_index(database: &Path) -> Option<u64> {
    let file = FileSource::open(database).ok()?;
    let read = |offset: u64, limit: u64| {
        let mut bytes = vec![0; limit.min(file.len().saturating_sub(offset)) as usize];
        std::future::ready(file.read_exact_at(offset, &mut bytes).ok().map(|()| bytes))
    };
    match std::pin::pin!(read_database_state(read)).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(Some(DatabaseState::Readable { applied_index, .. })) => Some(applied_index),
        _ => None,
    }
}
