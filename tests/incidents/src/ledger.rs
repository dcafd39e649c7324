// SPDX-License-Identifier: Apache-2.0
//! Records what etcd acknowledged. Every write has a value of its own, by which it can be found in any file.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use crate::site::{Keys, Transaction};

pub const PREFIX: &str = "/registry/secrets/shop/";
/// Matches every value, for `grep -E`.
pub(crate) const VALUE_PATTERN: &str = "=[SW][0-9]{6}=";

#[derive(Clone, Default)]
pub struct Ledger(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The script and the writer count separately, so that the script's keys are the same in every run.
    script_count: usize,
    writer_count: usize,
    /// By value, the key of each acknowledged write that no client has knowingly replaced or deleted.
    current: BTreeMap<String, String>,
    /// By the value of a write, the key that the same transaction deleted.
    deletions: BTreeMap<String, String>,
    /// The keys of the writes whose acknowledgement no file shows.
    unconfirmed: BTreeSet<String>,
}

/// Whether the script wrote this key, and not the writer in the background.
pub(crate) fn is_from_script(key: &str) -> bool {
    key.strip_prefix(PREFIX)
        .is_some_and(|it| it.starts_with('s'))
}

impl Ledger {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    /// A new key and its value.
    pub fn next_in_background(&self) -> (String, String) {
        let mut state = self.state();
        state.writer_count += 1;
        let count = state.writer_count;
        (format!("{PREFIX}w{count:06}"), format!("=W{count:06}="))
    }

    pub fn acknowledge(&self, key: String, value: String) {
        self.state().current.insert(value, key);
    }

    /// Of five transactions, one changes a key and one deletes a key. Like those of Kubernetes, they are conditional.
    pub(crate) fn next_transaction(&self, stored: &Keys) -> Transaction {
        let mut state = self.state();
        state.script_count += 1;
        let count = state.script_count;
        let (key, value) = (format!("{PREFIX}s{count:06}"), format!("=S{count:06}="));
        let mut existing = stored.values.iter().filter(|(key, _)| is_from_script(key));
        match (count % 5, existing.nth(count / 10)) {
            (3, Some((changed, (_, revision)))) => Transaction {
                condition: Some((changed.clone(), *revision)),
                puts: vec![(changed.clone(), value)],
                deletions: Vec::new(),
            },
            // A deletion has no value, so only the write beside it shows which files have it.
            (0, Some((deleted, (_, revision)))) => Transaction {
                condition: Some((deleted.clone(), *revision)),
                puts: vec![(key, value)],
                deletions: vec![deleted.clone()],
            },
            _ => Transaction {
                condition: Some((key.clone(), 0)),
                puts: vec![(key, value)],
                deletions: Vec::new(),
            },
        }
    }

    /// Records a transaction that has succeeded, and applies it to `stored`.
    pub(crate) fn record(&self, transaction: Transaction, stored: &mut Keys) {
        let mut state = self.state();
        stored.revision += 1;
        for (key, value) in transaction.puts {
            let new = (value.clone(), stored.revision);
            if let Some((old, _)) = stored.values.insert(key.clone(), new) {
                state.current.remove(&old);
            }
            for deleted in &transaction.deletions {
                if let Some((old, _)) = stored.values.remove(deleted) {
                    state.current.remove(&old);
                }
                state.deletions.insert(value.clone(), deleted.clone());
            }
            state.current.insert(value, key);
        }
    }

    pub(crate) fn record_unconfirmed(&self, transaction: Transaction, stored: &mut Keys) {
        let puts = transaction.puts.iter().map(|(key, _)| key);
        let keys = puts.chain(&transaction.deletions).cloned();
        self.state().unconfirmed.extend(keys);
        self.record(transaction, stored);
    }

    /// Whether only the operator may give up this key: its write was acknowledged, and the files showed that.
    pub(crate) fn needs_consent(&self, key: &str) -> bool {
        let state = self.state();
        let is_acknowledged = is_from_script(key) || state.current.values().any(|it| it == key);
        is_acknowledged && !state.unconfirmed.contains(key)
    }

    /// The values of all writes that should be kept.
    pub(crate) fn values(&self) -> BTreeSet<String> {
        let state = self.state();
        let values = state.current.keys().chain(state.deletions.keys());
        values.cloned().collect()
    }

    pub(crate) fn forget(&self, values: &BTreeSet<String>) {
        let mut state = self.state();
        state.current.retain(|value, _| !values.contains(value));
        state.deletions.retain(|value, _| !values.contains(value));
    }

    /// The value and the key of each acknowledged write or deletion that is missing from `stored`.
    pub(crate) fn lost(&self, stored: &Keys) -> Vec<(String, String)> {
        let (state, mut lost) = (self.state(), Vec::new());
        for (value, key) in &state.current {
            if stored.values.get(key).is_none_or(|(kept, _)| kept != value) {
                lost.push((value.clone(), key.clone()));
            }
        }
        for (value, key) in &state.deletions {
            if stored.values.contains_key(key) {
                lost.push((value.clone(), key.clone()));
            }
        }
        lost
    }
}
