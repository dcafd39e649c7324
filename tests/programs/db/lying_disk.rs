// SPDX-License-Identifier: Apache-2.0

//! Simulates a disk that confirms writes and then loses some of them in a power cut.

use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};

use db_report::{FilesReport, InspectOptions, inspect};
use serde_json::{Value, json};

use crate::db::etcd::{Etcd, copy_dir, db_of, number};
use crate::db::http::b64;
use crate::db::shapes::value;

pub const PAGE_BYTES: usize = 4096;
/// How many of the last transactions the disk can lose pages of.
const TRANSACTIONS: usize = 20;
/// Shortens the election at each start.
pub const FAST: [&str; 2] = ["--heartbeat-interval=10", "--election-timeout=100"];

/// SplitMix64.
pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        ((mixed ^ (mixed >> 31)) % end as u64) as usize
    }
}

/// A client that writes as the Kubernetes API server does, conflicts included.
pub struct Client {
    random: Random,
    revisions: BTreeMap<String, i64>,
}

impl Client {
    pub fn new(seed: u64) -> Self {
        Self {
            random: Random(seed),
            revisions: BTreeMap::new(),
        }
    }

    pub fn write(&mut self, etcd: &Etcd) {
        let random = &mut self.random;
        let key = format!("/registry/pods/default/pod-{}", random.below(150));
        let known = self.revisions.get(&key).copied();
        let is_deletion = known.is_some() && random.below(6) == 0;
        // Small values need no overflow pages, whose loss no check can see.
        let bytes = value(random.below(usize::MAX) as u64, 200 + random.below(400));
        let operation = match is_deletion {
            true => json!({ "requestDeleteRange": { "key": b64(&key) } }),
            false => json!({ "requestPut": { "key": b64(&key), "value": b64(bytes) } }),
        };
        let attempt = |revision: i64| {
            let compare = json!({ "key": b64(&key), "target": "MOD", "mod_revision": revision });
            let body = json!({ "compare": [compare], "success": [operation] });
            etcd.call("/v3/kv/txn", &body)
        };
        if random.below(8) == 0 {
            assert_ne!(attempt(1)["succeeded"], true);
        }
        let answer = attempt(known.unwrap_or(0));
        assert_eq!(answer["succeeded"], true);
        match is_deletion {
            true => self.revisions.remove(&key),
            false => self
                .revisions
                .insert(key, number(&answer["header"]["revision"])),
        };
    }
}

/// The revision and the keys that a member serves.
fn served(etcd: &Etcd) -> (i64, Value) {
    let all = json!({ "key": b64([0]), "range_end": b64([0]) });
    let keys = etcd.call("/v3/kv/range", &all)["kvs"].take();
    (etcd.revision(), keys)
}

/// The files of a member, with its database as it was after each of the last transactions.
pub struct Recording {
    release: &'static str,
    dir: tempfile::TempDir,
    pub images: VecDeque<Vec<u8>>,
    acknowledged: (i64, Value),
    /// Covers the history as well as the keys.
    hash: (u32, i64),
}

impl Recording {
    /// Runs `prepare`, and then `step` until enough transactions of `batch` writes are recorded.
    pub fn new(
        release: &'static str,
        batch: usize,
        prepare: impl FnOnce(&Etcd, &mut Client),
        mut step: impl FnMut(&Etcd, &mut Client),
        seed: u64,
    ) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("running");
        // etcd commits by count instead of by time, so the files do not change between requests.
        let limit = format!("--backend-batch-limit={batch}");
        let flags = [FAST[0], FAST[1], &limit, "--backend-batch-interval=1h"];
        let etcd = Etcd::start(release, &data, &flags);
        let mut client = Client::new(seed);
        prepare(&etcd, &mut client);
        let mut images = VecDeque::new();
        while images.len() <= TRANSACTIONS {
            step(&etcd, &mut client);
            let image = fs::read(db_of(&data)).unwrap();
            if images.back() != Some(&image) {
                images.push_back(image);
            }
        }
        copy_dir(&data, &dir.path().join("cut"));
        Self {
            release,
            acknowledged: served(&etcd),
            hash: etcd.hash_kv(0),
            dir,
            images,
        }
    }

    pub fn last(&self) -> Vec<u8> {
        self.images.back().unwrap().clone()
    }

    /// The database after 10% to 50% of the pages written by the last transactions were lost.
    pub fn cut_power(&self, seed: u64) -> Vec<u8> {
        let mut random = Random(seed);
        let first = TRANSACTIONS - 1 - random.below(TRANSACTIONS);
        let percent = 10 + random.below(41);
        let mut bytes = self.last();
        for (page, content) in bytes.chunks_mut(PAGE_BYTES).enumerate().skip(2) {
            let range = page * PAGE_BYTES..(page + 1) * PAGE_BYTES;
            let images = self.images.iter().skip(first);
            let mut earlier: Vec<_> = images
                .map(|image| image.get(range.clone()).unwrap_or(&[0; PAGE_BYTES]))
                .collect();
            earlier.dedup();
            earlier.pop();
            if !earlier.is_empty() && random.below(100) < percent {
                content.copy_from_slice(earlier[random.below(earlier.len())]);
            }
        }
        bytes
    }

    /// Puts `database` into the data directory, and returns that.
    pub fn with(&self, database: &[u8]) -> PathBuf {
        let data = self.dir.path().join("cut");
        fs::write(db_of(&data), database).unwrap();
        data
    }

    /// Starts etcd on `database`, and returns whether it serves exactly the acknowledged writes.
    pub fn is_served_correctly(&self, database: &[u8]) -> bool {
        let copy = tempfile::tempdir().unwrap();
        let data = copy.path().join("data");
        copy_dir(&self.with(database), &data);
        let etcd = Etcd::start(self.release, &data, &FAST);
        served(&etcd) == self.acknowledged && etcd.hash_kv(0) == self.hash
    }
}

pub fn inspected(path: &Path) -> FilesReport {
    inspect(path, &InspectOptions::default(), &|_| ()).unwrap()
}
