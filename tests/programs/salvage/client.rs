// SPDX-License-Identifier: Apache-2.0

//! A client that writes as the Kubernetes API server does, and remembers what was acknowledged.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use fastrand::Rng;
use serde_json::{Value, json};

use crate::db::etcd::{Etcd, number};
use crate::db::http::b64;

/// The values are in base64, as etcd's gateway takes and returns them.
pub type State = BTreeMap<String, Arc<str>>;

/// Every acknowledged change, with its revision.
#[derive(Clone, Default)]
pub struct Acknowledged(Vec<(i64, String, Option<Arc<str>>)>);

impl Acknowledged {
    pub fn revision(&self) -> i64 {
        self.0.last().map_or(1, |change| change.0)
    }

    pub fn state_at(&self, revision: i64) -> State {
        let mut state = State::new();
        for (_, key, value) in self.0.iter().take_while(|change| change.0 <= revision) {
            match value {
                Some(value) => state.insert(key.clone(), Arc::clone(value)),
                None => state.remove(key),
            };
        }
        state
    }

    pub fn was_stored(&self, key: &str, value: &str) -> bool {
        let mut changes = self.0.iter();
        changes.any(|(_, known, stored)| known == key && stored.as_deref() == Some(value))
    }
}

#[derive(Clone)]
pub struct Client {
    random: Rng,
    pub acknowledged: Acknowledged,
    /// The objects without a lease, each with its revision and the one before.
    objects: Vec<(String, i64, i64)>,
    /// The leases with their keys, oldest first.
    leases: VecDeque<(u64, Vec<String>)>,
    /// Kubernetes compacts at the revision of its previous compaction.
    next_compaction: i64,
    serial: u64,
}

impl Client {
    pub fn new(seed: u64) -> Self {
        Self {
            random: Rng::with_seed(seed),
            acknowledged: Acknowledged::default(),
            objects: Vec::new(),
            leases: VecDeque::new(),
            next_compaction: 0,
            serial: 0,
        }
    }

    /// Most objects fit into a page, and some need several.
    fn value(&mut self) -> Arc<str> {
        self.serial += 1;
        let bytes = match self.random.u8(..20) {
            0 => self.random.usize(6000..20_000),
            1..8 => self.random.usize(1500..4000),
            _ => self.random.usize(200..1500),
        };
        let word = format!("{}-{:x} ", self.serial, self.random.u32(..));
        // Whole groups of three bytes can be encoded once and then repeated.
        let word = b64(word.repeat(3));
        let word = word.as_str().unwrap();
        word.repeat(bytes * 4 / 3 / word.len()).into()
    }

    /// Returns the new revision if the key had the expected one.
    fn write(
        &mut self,
        etcd: &Etcd,
        (key, expected): (&str, i64),
        value: Option<Arc<str>>,
        lease: u64,
    ) -> Option<i64> {
        let operation = match &value {
            Some(value) => {
                json!({ "requestPut": { "key": b64(key), "value": **value, "lease": lease } })
            }
            None => json!({ "requestDeleteRange": { "key": b64(key) } }),
        };
        let compare = json!({ "key": b64(key), "target": "MOD", "mod_revision": expected });
        let body = json!({ "compare": [compare], "success": [operation] });
        let answer = etcd.call("/v3/kv/txn", &body);
        let revision = (answer["succeeded"] == true).then(|| revision_of(&answer))?;
        self.acknowledged.0.push((revision, key.to_owned(), value));
        Some(revision)
    }

    pub fn create(&mut self, etcd: &Etcd) {
        let resources = ["pods", "configmaps", "secrets", "deployments"];
        let resource = resources[self.random.usize(..resources.len())];
        let value = self.value();
        let key = format!("/registry/{resource}/default/object-{}", self.serial);
        let revision = self.write(etcd, (&key, 0), Some(value), 0).unwrap();
        self.objects.push((key, revision, 0));
    }

    /// Creates a key that no later step changes.
    pub fn create_fixed(&mut self, etcd: &Etcd, key: &str, value: &[u8]) {
        let value = b64(value).as_str().unwrap().into();
        self.write(etcd, (key, 0), Some(value), 0).unwrap();
    }

    /// Creates an object with etcdctl, which can log in.
    pub fn create_as(&mut self, etcd: &Etcd, login: &str) {
        self.serial += 1;
        let key = format!("/registry/secrets/default/object-{}", self.serial);
        let value = format!("{} ", self.serial).repeat(300);
        let answer = etcd.etcdctl(&["--user", login, "put", &key, &value, "-wjson"]);
        let revision = revision_of(&answer.parse().unwrap());
        self.acknowledged
            .0
            .push((revision, key, b64(value).as_str().map(Arc::from)));
    }

    /// Deletes the newest object.
    pub fn delete_newest(&mut self, etcd: &Etcd) {
        let (key, revision, _) = self.objects.pop().unwrap();
        self.write(etcd, (&key, revision), None, 0).unwrap();
    }

    /// Makes one request of any kind.
    pub fn step(&mut self, etcd: &Etcd) {
        // A few objects change all the time, and the oldest ones never do.
        let count = self.objects.len();
        let chosen = match self.random.bool() {
            true => self.random.usize(count / 10..count / 10 + 20),
            false => self.random.usize(count / 10..count),
        };
        let (key, revision, previous) = self.objects[chosen].clone();
        let value = self.value();
        match self.random.u8(..100) {
            0..12 => self.create(etcd),
            12..22 => {
                self.write(etcd, (&key, revision), None, 0).unwrap();
                self.objects.remove(chosen);
            }
            22..30 => assert_eq!(self.write(etcd, (&key, previous), Some(value), 0), None),
            30..40 if !self.leases.is_empty() => {
                let key = format!("/registry/events/default/event-{}", self.serial);
                let (lease, keys) = self.leases.back_mut().unwrap();
                keys.push(key.clone());
                let lease = *lease;
                self.write(etcd, (&key, 0), Some(value), lease).unwrap();
            }
            30..42 => self.rotate_leases(etcd),
            _ => {
                let new = self.write(etcd, (&key, revision), Some(value), 0).unwrap();
                self.objects[chosen] = (key, new, revision);
            }
        }
    }

    fn rotate_leases(&mut self, etcd: &Etcd) {
        etcd.call(
            "/v3/lease/grant",
            &json!({ "ID": self.serial, "TTL": 3600 }),
        );
        self.leases.push_back((self.serial, Vec::new()));
        if self.leases.len() > 12 {
            let (lease, keys) = self.leases.pop_front().unwrap();
            etcd.call("/v3/lease/revoke", &json!({ "ID": lease }));
            let revision = etcd.revision();
            let deletions = keys.into_iter().map(|key| (revision, key, None));
            self.acknowledged.0.extend(deletions);
        }
    }

    pub fn steps(&mut self, etcd: &Etcd, count: usize) {
        (0..count).for_each(|_| self.step(etcd));
    }

    pub fn compact(&mut self, etcd: &Etcd) {
        let previous = std::mem::replace(&mut self.next_compaction, etcd.revision());
        if previous > 0 {
            etcd.compact(previous);
        }
    }
}

fn revision_of(answer: &Value) -> i64 {
    number(&answer["header"]["revision"])
}
