// SPDX-License-Identifier: Apache-2.0
//! The database: etcd's buckets and its history of keys, in a bbolt file.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read as _, Seek as _};
use std::path::Path;

use etcd_client::proto as pb;
use prost::Message;
use salvage::bolt::{BoltFile, BoltWriter, BucketRecords};

const KEY_BUCKET: &[u8] = b"key";
const BUCKETS: [&str; 9] = [
    "alarm",
    "auth",
    "authRoles",
    "authUsers",
    "cluster",
    "lease",
    "members",
    "members_removed",
    "meta",
];
pub const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";
const FUTURE: &str = "etcdserver: mvcc: required revision is a future revision";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Revision {
    main: i64,
    sub: i64,
    is_deletion: bool,
}

impl Revision {
    fn of(main: i64) -> Self {
        Self {
            main,
            sub: 0,
            is_deletion: false,
        }
    }

    fn encode(self) -> Vec<u8> {
        let mark: &[u8] = if self.is_deletion { b"t" } else { b"" };
        [
            &self.main.to_be_bytes()[..],
            b"_",
            &self.sub.to_be_bytes(),
            mark,
        ]
        .concat()
    }

    fn decode(bytes: &[u8]) -> Self {
        Self {
            main: i64::from_be_bytes(*bytes.first_chunk().unwrap()),
            sub: i64::from_be_bytes(*bytes[9..].first_chunk().unwrap()),
            is_deletion: bytes.len() > 17,
        }
    }
}

#[derive(Clone)]
pub struct Store {
    buckets: BTreeMap<Vec<u8>, BucketRecords>,
    records: BTreeMap<Revision, pb::PbKeyValue>,
    pub revision: i64,
    /// The size of the file, which only a defragmentation reduces.
    pub file_bytes: u64,
    /// Whether the file lacks a change.
    pub is_dirty: bool,
}

impl Default for Store {
    fn default() -> Self {
        let mut store = Self {
            buckets: BUCKETS
                .map(|name| (name.into(), BucketRecords::new()))
                .into(),
            records: BTreeMap::new(),
            revision: 1,
            file_bytes: 0,
            is_dirty: true,
        };
        store.set("auth", "authRevision", 1_u64.to_be_bytes());
        store
    }
}

pub enum Unreadable {
    MetaPages,
    Pages,
}

impl Store {
    pub fn read(path: &Path) -> Result<Self, Unreadable> {
        let mut store = Self {
            file_bytes: path.metadata().map_or(0, |it| it.len()) / 4096 * 4096,
            ..Self::default()
        };
        if store.file_bytes == 0 {
            return Ok(store);
        }
        let file = BoltFile::open(path).unwrap();
        file.meta.ok_or(Unreadable::MetaPages)?;
        for (name, bucket) in file.buckets().map_err(|_| Unreadable::Pages)? {
            let records = file.read_bucket(&bucket).map_err(|_| Unreadable::Pages)?;
            store.buckets.insert(name, records);
        }
        for (key, value) in store.buckets.remove(KEY_BUCKET).unwrap_or_default() {
            let record = pb::PbKeyValue::decode(&value[..]).map_err(|_| Unreadable::Pages)?;
            store.records.insert(Revision::decode(&key), record);
        }
        let last = store.records.keys().last().map_or(1, |it| it.main);
        store.revision = last.max(store.compacted());
        store.is_dirty = false;
        Ok(store)
    }

    pub fn write(&mut self, mut file: &File) {
        file.rewind().unwrap();
        let mut writer = BoltWriter::new(file).unwrap();
        writer
            .write_bucket(KEY_BUCKET, |bucket| {
                for (revision, record) in &self.records {
                    bucket.put(&revision.encode(), &record.encode_to_vec())?;
                }
                Ok(())
            })
            .unwrap();
        for (name, records) in &self.buckets {
            writer.write_small_bucket(name, records).unwrap();
        }
        writer.finish().unwrap();
        self.file_bytes = file.metadata().unwrap().len();
        self.is_dirty = false;
        super::wal::touch(file);
    }

    /// The database without free pages.
    pub fn to_bytes(&self) -> Vec<u8> {
        let (mut file, mut bytes) = (crate::simulation::streams::memory_file(), Vec::new());
        self.clone().write(&file);
        file.rewind().unwrap();
        file.read_to_end(&mut bytes).unwrap();
        bytes
    }

    pub fn bytes_in_use(&self) -> u64 {
        let bytes: usize = self.records.values().map(|it| it.encoded_len() + 33).sum();
        (bytes as u64).next_multiple_of(4096) + 3 * 4096
    }

    pub fn bucket(&self, name: &str) -> &BucketRecords {
        &self.buckets[name.as_bytes()]
    }

    pub fn change_bucket(&mut self, name: &str) -> &mut BucketRecords {
        self.is_dirty = true;
        self.buckets.entry(name.into()).or_default()
    }

    pub fn set(&mut self, bucket: &str, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) {
        self.change_bucket(bucket).insert(key.into(), value.into());
    }

    fn number(&self, name: &str) -> u64 {
        let value = self.bucket("meta").get(name.as_bytes());
        value.map_or(0, |it| u64::from_be_bytes(*it.first_chunk().unwrap()))
    }

    pub fn consistent_index(&self) -> u64 {
        self.number("consistent_index")
    }

    pub fn set_consistent_index(&mut self, index: u64) {
        self.set("meta", "consistent_index", index.to_be_bytes());
    }

    pub fn compacted(&self) -> i64 {
        self.number("finishedCompactRev").cast_signed()
    }

    /// Finishes a compaction that a restore or an interrupted start has scheduled.
    pub fn resume_compaction(&mut self) {
        let scheduled = self.number("scheduledCompactRev").cast_signed();
        self.revision = self.revision.max(scheduled);
        let _ = self.compact(scheduled);
    }

    /// What `snapshot restore --bump-revision --mark-compacted` does.
    pub fn bump(&mut self, amount: i64) {
        let revision = Revision::of(self.records.keys().last().map_or(0, |it| it.main) + amount);
        self.records.insert(revision, pb::PbKeyValue::default());
        self.set("meta", "scheduledCompactRev", revision.encode());
    }

    pub fn compact(&mut self, revision: i64) -> Result<(), &'static str> {
        if revision <= self.compacted() {
            return Err(COMPACTED);
        }
        self.check_revision(revision)?;
        let latest = self.latest(revision);
        let kept = Vec::from_iter(latest.values().map(|(at, _)| *at));
        self.records.retain(|at, _| {
            at.main > revision || (kept.contains(at) && (!at.is_deletion || at.main == revision))
        });
        for name in ["scheduledCompactRev", "finishedCompactRev"] {
            self.set("meta", name, Revision::of(revision).encode());
        }
        Ok(())
    }

    fn check_revision(&self, revision: i64) -> Result<i64, &'static str> {
        match revision {
            ..=0 => Ok(self.revision),
            _ if revision > self.revision => Err(FUTURE),
            _ if revision < self.compacted() => Err(COMPACTED),
            _ => Ok(revision),
        }
    }

    fn latest(&self, revision: i64) -> BTreeMap<&[u8], (Revision, &pb::PbKeyValue)> {
        let records = self.records.range(..Revision::of(revision + 1));
        records
            .map(|(at, record)| (&record.key[..], (*at, record)))
            .collect()
    }

    pub fn get(&self, key: &[u8]) -> Option<&pb::PbKeyValue> {
        let (at, record) = self.records.iter().rfind(|(_, record)| record.key == key)?;
        (!at.is_deletion).then_some(record)
    }

    pub fn range(
        &self,
        key: &[u8],
        end: &[u8],
        revision: i64,
    ) -> Result<Vec<pb::PbKeyValue>, &'static str> {
        let mut found = Vec::new();
        for (name, (at, record)) in self.latest(self.check_revision(revision)?) {
            let is_selected = match end {
                [] => name == key,
                [0] => name >= key,
                _ => name >= key && name < end,
            };
            if is_selected && !at.is_deletion {
                found.push(record.clone());
            }
        }
        Ok(found)
    }

    pub fn hash(&self, revision: i64) -> Result<u32, &'static str> {
        let (revision, mut hash) = (self.check_revision(revision)?, crc32c::crc32c(KEY_BUCKET));
        let latest = self.latest(revision);
        for (at, record) in self.records.range(..Revision::of(revision + 1)) {
            let is_live = !at.is_deletion && latest[&record.key[..]].0 == *at;
            if at.main > self.compacted() || is_live {
                hash = crc32c::crc32c_append(hash, &[at.encode(), record.encode_to_vec()].concat());
            }
        }
        Ok(hash)
    }

    /// Adds a record to the transaction that [`Self::end_transaction`] ends.
    fn push(&mut self, record: pb::PbKeyValue, is_deletion: bool) {
        let main = self.revision + 1;
        let sub = self.records.range(Revision::of(main)..).count() as i64;
        self.records.insert(
            Revision {
                main,
                sub,
                is_deletion,
            },
            record,
        );
        self.is_dirty = true;
    }

    pub fn put(&mut self, request: pb::PbPutRequest) {
        let (old, revision) = (self.get(&request.key), self.revision + 1);
        let record = pb::PbKeyValue {
            create_revision: old.map_or(revision, |it| it.create_revision),
            mod_revision: revision,
            version: old.map_or(0, |it| it.version) + 1,
            key: request.key,
            value: request.value,
            lease: request.lease,
        };
        self.push(record, false);
    }

    pub fn delete(&mut self, key: Vec<u8>) {
        if self.get(&key).is_some() {
            self.push(
                pb::PbKeyValue {
                    key,
                    ..Default::default()
                },
                true,
            );
        }
    }

    /// Returns whether the transaction has written anything.
    pub fn end_transaction(&mut self) -> bool {
        let has_written = self
            .records
            .keys()
            .last()
            .is_some_and(|it| it.main > self.revision);
        self.revision += i64::from(has_written);
        has_written
    }
}
