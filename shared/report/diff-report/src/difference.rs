// SPDX-License-Identifier: Apache-2.0

//! The result of a comparison, as `diff -o json` prints it and as a journal keeps it.

use etcd_files::contents::{Beginning, Change, Condition, Facts};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Difference {
    pub a: Side,
    pub b: Side,
    pub only_in_a: Vec<String>,
    pub different: Vec<String>,
    pub only_in_b: Vec<String>,
    /// Whether etcd's users, its roles or the use of authentication differ. `None` if they were not compared.
    pub auth_differs: Option<bool>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Side {
    pub name: String,
    pub revision: i64,
    pub keys: u64,
    /// What the files show of how the data came to be.
    pub origin: Vec<String>,
    /// Why the result is partial.
    pub limits: Vec<String>,
}

impl Side {
    pub fn new(name: &str, facts: &Facts, keys: u64) -> Self {
        let is_restored = facts.beginning == Beginning::Restored;
        let origins = [
            (is_restored, "restored from a snapshot"),
            (
                !is_restored && facts.revision >= model::REVISION_BUMP,
                "has a revision that suggests an earlier restore",
            ),
            (
                facts.forced_at().is_some(),
                "started with --force-new-cluster",
            ),
            (
                facts.is_database_ahead_of_log() && facts.log == Condition::Whole,
                "has a write-ahead log that is older than its database",
            ),
        ];
        Self {
            name: name.to_owned(),
            revision: facts.revision,
            keys,
            origin: origins
                .iter()
                .filter(|(applies, _)| *applies)
                .map(|(_, text)| (*text).to_owned())
                .collect(),
            limits: facts.limits().into_iter().map(str::to_owned).collect(),
        }
    }
}

/// The keys of the helper pods, of their programs and of their events.
const HELPER_PREFIXES: [&str; 3] = [
    "/registry/pods/kube-system/kubectl-etcd-",
    "/registry/configmaps/kube-system/kubectl-etcd-",
    "/registry/events/kube-system/kubectl-etcd-",
];

/// Every snapshot that an operation takes has its lock, and a comparison through the API server creates helper pods.
pub(crate) fn is_ours(key: &str) -> bool {
    key == model::LOCK_KEY || HELPER_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
}

impl Difference {
    pub fn add(&mut self, change: Change, key: String) {
        match change {
            _ if is_ours(&key) => {}
            Change::OnlyInFirst => self.only_in_a.push(key),
            Change::Differs => self.different.push(key),
            Change::OnlyInSecond => self.only_in_b.push(key),
        }
    }

    pub fn sort(&mut self) {
        for keys in [
            &mut self.only_in_a,
            &mut self.different,
            &mut self.only_in_b,
        ] {
            keys.sort_unstable();
        }
    }

    /// Leaves out all but these keys of the side `a`, which are sorted. If the comparison was partial, a key in
    /// which it found no difference is listed too.
    #[must_use]
    pub fn limited_to(mut self, keys: &[String]) -> Self {
        for list in [
            &mut self.only_in_a,
            &mut self.different,
            &mut self.only_in_b,
        ] {
            list.retain(|key| keys.binary_search(key).is_ok());
        }
        for key in keys {
            if self.is_partial() && self.keys().all(|it| it != key) {
                self.add(Change::OnlyInFirst, key.clone());
            }
        }
        self
    }

    /// Every key that differs.
    pub fn keys(&self) -> impl Iterator<Item = &String> {
        let of_a = self.only_in_a.iter().chain(&self.different);
        of_a.chain(&self.only_in_b)
    }

    #[must_use]
    pub fn reversed(self) -> Self {
        Self {
            a: self.b,
            b: self.a,
            only_in_a: self.only_in_b,
            only_in_b: self.only_in_a,
            ..self
        }
    }

    pub fn is_empty(&self) -> bool {
        self.only_in_a.is_empty()
            && self.different.is_empty()
            && self.only_in_b.is_empty()
            && self.auth_differs != Some(true)
    }

    pub fn is_partial(&self) -> bool {
        !(self.a.limits.is_empty() && self.b.limits.is_empty())
    }

    /// Whether both comparisons found the same keys.
    pub fn has_keys_of(&self, other: &Self) -> bool {
        (&self.only_in_a, &self.different, &self.only_in_b)
            == (&other.only_in_a, &other.different, &other.only_in_b)
    }
}
