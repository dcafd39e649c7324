// SPDX-License-Identifier: Apache-2.0

//! Reads the entries of a write-ahead log, with each value replaced by its digest.

use std::io;
use std::path::PathBuf;

use prost::Message as _;

use super::facts::{Beginning, Condition, Facts};
use super::objects::printable;
use super::records::{DELETED, Record, digest};
use crate::wal::messages::{ALARM_GET, Operation, Put, RaftRequest};
use crate::wal::{Event, State, visit_events};
use crate::{BOOTSTRAP_TERM, EntryKind, LogEntry, WalScan};

#[derive(Debug, Default)]
pub(super) struct Log {
    /// In the order of their indexes, possibly with gaps.
    pub entries: Vec<Entry>,
    pub puts: Vec<LoggedPut>,
    pub cuts: Vec<Cut>,
}

/// Entries that were replaced by others, and that would have changed something.
#[derive(Debug)]
pub(super) struct Cut {
    /// The index of the first entry that was replaced.
    pub at: u64,
    pub effects: Vec<Effect>,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub index: u64,
    pub id: LogEntry,
    pub effect: Effect,
}

#[derive(Debug)]
pub(super) enum Effect {
    None,
    /// An encoded [`Operation`], which takes a third of the memory of a decoded one.
    Write(Box<[u8]>),
    RevokeLease(i64),
    GrantLease(i64),
    /// An alarm can make etcd reject later requests.
    Alarm,
    Auth,
}

#[derive(Debug)]
pub(super) struct LoggedPut {
    /// The digests of the key and the value.
    pub content: (u64, u64),
    pub index: u64,
    pub has_lease: bool,
}

impl Effect {
    /// The keys that the request may have changed. A range is named by its first key.
    pub fn keys(&self) -> Vec<String> {
        let mut keys = Vec::new();
        match self {
            Self::Write(bytes) => {
                let mut operation = Operation::decode(&bytes[..]).unwrap_or_default();
                visit_operations(&mut operation, &mut |operation| {
                    keys.extend(operation.put.as_ref().map(|it| printable(&it.key)));
                    keys.extend(operation.delete.as_ref().map(|it| printable(&it.key)));
                });
            }
            Self::Auth => keys.push("(users and roles)".to_owned()),
            // A lease expires again, and an alarm is raised again.
            Self::None | Self::RevokeLease(_) | Self::GrantLease(_) | Self::Alarm => {}
        }
        keys
    }
}

impl Log {
    pub fn read(segments: &[PathBuf], facts: &mut Facts) -> io::Result<Self> {
        let (mut log, mut scan) = (Self::default(), WalScan::empty());
        visit_events(segments, |event| {
            facts.has_unread_end = log.add(event, &mut scan, facts).is_none();
            if facts.has_unread_end {
                facts.log = Condition::Damaged;
            } else if facts.log == Condition::Absent {
                facts.log = Condition::Whole;
            }
        })?;
        log.puts
            .sort_unstable_by_key(|put| (put.content, put.index));
        let last_write = log
            .entries
            .iter()
            .rfind(|entry| entry.id.kind == EntryKind::Write);
        facts.last_write_index = last_write.map_or(0, |entry| entry.index);
        facts.follower_terms.retain(|term| {
            log.entries
                .iter()
                .rev()
                .take_while(|entry| entry.index > facts.commit_index)
                .any(|entry| entry.id.term == *term)
        });
        Ok(log)
    }

    /// Whether this log has the request that wrote a database's newest value, or has no request that could.
    pub fn may_have_written<'r>(
        &self,
        mut records: impl DoubleEndedIterator<Item = &'r Record>,
        database: &Facts,
    ) -> bool {
        let newest = records.rfind(|record| record.value != DELETED);
        newest.is_some_and(|record| self.first_put(record.content()).is_some())
            || database.identity.consistent_index.is_some_and(|applied| {
                self.puts
                    .iter()
                    .all(|put| put.has_lease || put.index > applied)
            })
    }

    fn add(&mut self, event: Event, scan: &mut WalScan, facts: &mut Facts) -> Option<()> {
        match event {
            Event::DiscardAfter(index) => self.discard_after(index, facts),
            Event::Append(entry, _) => {
                let (index, request) = (entry.index, entry.request());
                scan.add_entry(&entry, request.as_ref()).ok()?;
                let change = scan.history.member_changes().last();
                facts.member_changes.extend(
                    change
                        .filter(|change| change.position.index == index)
                        .cloned(),
                );
                let effect = request.map_or(Effect::None, |request| self.effect_of(request, index));
                self.entries.push(Entry {
                    index,
                    id: scan.history.entry(index)?,
                    effect,
                });
                facts.last_index = index;
                if index == 1 {
                    facts.beginning = Beginning::Empty;
                }
            }
            Event::State(State { term, vote, commit }) => {
                facts.commit_index = commit;
                let is_follower =
                    vote != 0 && facts.log_identity.is_some_and(|own| own.member_id != vote);
                if is_follower && facts.follower_terms.last() != Some(&term) {
                    facts.follower_terms.push(term);
                }
            }
            Event::Snapshot { at, is_from_leader } => {
                if is_from_leader {
                    (facts.last_index, facts.beginning) = (at.index, Beginning::Unknown);
                }
                if at.term == BOOTSTRAP_TERM {
                    facts.beginning = Beginning::Restored;
                }
            }
            Event::Identity(identity) => facts.log_identity = Some(identity),
            Event::Gap => return None,
        }
        Some(())
    }

    fn discard_after(&mut self, index: u64, facts: &mut Facts) {
        let mut effects = Vec::new();
        while let Some(entry) = self.entries.pop_if(|entry| entry.index > index) {
            if !matches!(entry.effect, Effect::None) {
                effects.push(entry.effect);
            }
        }
        if !effects.is_empty() {
            self.cuts.push(Cut {
                at: index.saturating_add(1),
                effects,
            });
        }
        while self.puts.pop_if(|put| put.index > index).is_some() {}
        while facts
            .member_changes
            .pop_if(|change| change.position.index > index)
            .is_some()
        {}
    }

    fn effect_of(&mut self, request: RaftRequest, index: u64) -> Effect {
        if let Some(revocation) = request.revocation {
            return Effect::RevokeLease(revocation.lease);
        }
        if let Some(grant) = request.grant {
            return Effect::GrantLease(grant.lease);
        }
        if request.auth.is_some() {
            return Effect::Auth;
        }
        if request.alarm.is_some_and(|alarm| alarm.action != ALARM_GET) {
            return Effect::Alarm;
        }
        let mut operation = Operation {
            put: request.put,
            delete: request.delete,
            transaction: request.transaction,
        };
        visit_operations(&mut operation, &mut |operation| {
            if let Some(put) = &mut operation.put {
                put.value = digest(&put.value).to_le_bytes().to_vec();
                self.puts.push(LoggedPut {
                    content: (digest(&put.key), value_of(put)),
                    index,
                    has_lease: put.lease != 0,
                });
            }
        });
        match operation.encode_to_vec() {
            bytes if bytes.is_empty() => Effect::None,
            bytes => Effect::Write(bytes.into()),
        }
    }

    pub fn entry(&self, index: u64) -> Option<LogEntry> {
        Some(
            self.after(index.checked_sub(1)?)
                .first()
                .filter(|entry| entry.index == index)?
                .id,
        )
    }

    pub fn after(&self, index: u64) -> &[Entry] {
        &self.entries[self.entries.partition_point(|entry| entry.index <= index)..]
    }

    pub fn grants(&self, lease: i64) -> bool {
        let mut effects = self.entries.iter().map(|entry| &entry.effect);
        effects.any(|effect| matches!(effect, Effect::GrantLease(granted) if *granted == lease))
    }

    /// The index of the first request to put this key and value.
    pub fn first_put(&self, content: (u64, u64)) -> Option<u64> {
        let put = self
            .puts
            .get(self.puts.partition_point(|put| put.content < content))?;
        (put.content == content).then_some(put.index)
    }
}

/// The digest that has replaced the value of a put.
pub(super) fn value_of(put: &Put) -> u64 {
    u64::from_le_bytes(put.value[..].try_into().unwrap_or_default())
}

/// Visits an operation and those in both of its branches. prost limits the depth.
pub(super) fn visit_operations(operation: &mut Operation, visit: &mut dyn FnMut(&mut Operation)) {
    visit(operation);
    if let Some(transaction) = &mut operation.transaction {
        for nested in transaction
            .success
            .iter_mut()
            .chain(&mut transaction.failure)
        {
            visit_operations(nested, visit);
        }
    }
}
