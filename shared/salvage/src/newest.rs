// SPDX-License-Identifier: Apache-2.0

//! Finds the newest record of each key. An unconfirmed record only fills a gap: it never replaces or
//! deletes a confirmed one.
//!
//! A record is confirmed if a verified tree or the log vouches for it.

use std::collections::{BTreeMap, HashMap};

use crate::copies::{Dispute, FoundRecord, SkipEvidence, Source};
use crate::history::History;
use crate::keys::{KeyId, Keys};
use crate::overflow::Flaw;
use crate::pages::Record;
use crate::review::Doubt;

pub(crate) struct NewestRecords<'a> {
    /// The newest usable record of each key, by its id.
    pub records: Vec<Option<FoundRecord<'a>>>,
    /// The revision of a damaged record that is newer than the key's usable one.
    pub torn: HashMap<KeyId, i64>,
    /// The keys to review. Each one makes the result incomplete.
    pub doubts: BTreeMap<KeyId, Doubt>,
    /// The records that may be newer, but lack the evidence to go into the database.
    pub withheld: BTreeMap<KeyId, &'a Record>,
}

impl<'a> NewestRecords<'a> {
    pub fn at(revision: i64, history: &History<'a>, keys: &Keys, is_complete: bool) -> Self {
        let mut newest = Self {
            records: vec![None; keys.count()],
            torn: HashMap::new(),
            doubts: BTreeMap::new(),
            withheld: BTreeMap::new(),
        };
        let mut lasting_doubts: Vec<_> = history
            .primary
            .verified
            .ambiguous
            .iter()
            .map(|key| (*key, Doubt::Disputed))
            .collect();
        for found in history
            .found
            .iter()
            .take_while(|found| found.record.revision.main <= revision)
        {
            let record = found.record;
            if is_complete && found.is_confirmed() {
                // A compaction keeps the record that a later one updates or deletes.
                let is_uncompacted =
                    record.revision.main > history.compact_revision && record.bytes > 0;
                if is_uncompacted
                    && !found.is_torn
                    && record.has_predecessor != newest.exists(record.key)
                {
                    lasting_doubts.push((record.key, Doubt::BrokenHistory));
                }
            }
            if found.dispute == Dispute::Key && found.is_confirmed() && !found.is_compacted() {
                lasting_doubts.push((record.key, Doubt::Disputed));
            }
            newest.add(*found);
        }
        // Trees that are intact up to the compact revision must agree on the keys that exist.
        for found in newest.records.iter_mut().flatten() {
            if found.source == Source::Complete
                && found.is_compacted()
                && !found.record.revision.is_tombstone
            {
                found.skipped = SkipEvidence::No;
                lasting_doubts.push((found.record.key, Doubt::Disputed));
            }
        }
        newest.doubts.extend(lasting_doubts);
        newest
    }

    fn live_record(&self, key: KeyId) -> Option<FoundRecord<'a>> {
        self.records[key.position()]
            .filter(|found| !found.record.revision.is_tombstone && !found.is_compacted())
    }

    fn exists(&self, key: KeyId) -> bool {
        self.live_record(key).is_some() || self.torn.contains_key(&key)
    }

    /// Makes `found` the newest record of its key, or notes why the key is in doubt.
    fn add(&mut self, found: FoundRecord<'a>) {
        let (record, key) = (found.record, found.record.key);
        let current = self.live_record(key).map(|current| current.source);
        let may_be_current = !record.revision.is_tombstone && found.skipped != SkipEvidence::ByTree;
        let doubt = if found.is_torn {
            if found.is_compacted() || found.source == Source::Fragment {
                return;
            }
            self.torn.insert(key, record.revision.main);
            Doubt::Torn
        } else if found.source == Source::Fragment
            && (may_be_current || current >= Some(Source::Backup))
        {
            if found.is_compacted() {
                return;
            }
            Doubt::Withheld
        } else if (current >= Some(Source::Logged) && !found.is_confirmed())
            || (current == Some(Source::Complete)
                && found.source < Source::Complete
                && found.is_compacted())
        {
            Doubt::Withheld
        } else {
            self.records[key.position()] = Some(found);
            self.torn.remove(&key);
            if !may_be_current || !found.is_compacted() {
                self.doubts.remove(&key);
                self.withheld.remove(&key);
                self.withheld.extend(
                    found
                        .alternative
                        .filter(|_| may_be_current)
                        .map(|other| (key, other)),
                );
                return;
            }
            Doubt::Withheld
        };
        self.doubts.insert(key, doubt);
        let record = found
            .alternative
            .filter(|_| found.is_torn)
            .unwrap_or(record);
        if record.flaw < Flaw::Certain {
            self.withheld.insert(key, record);
        }
    }
}
