// SPDX-License-Identifier: Apache-2.0
//! Remembers the results of programs that only read, because starting them takes most of a simulation's time.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::simulation::programs::Output;

/// Counts the writes of all etcd processes.
static WRITES: AtomicU64 = AtomicU64::new(0);

pub fn note_write() {
    WRITES.fetch_add(1, Relaxed);
}

/// What a result depends on.
#[derive(Clone, Copy)]
pub enum Input {
    /// Mounts and links, which no incident changes.
    Nothing,
    Names,
    Contents,
}

#[derive(Default)]
pub struct Results {
    /// Counts all other changes to the node's files.
    changes: u64,
    known: HashMap<(String, u64, u64), Output>,
}

impl Results {
    pub fn note_change(&mut self) {
        self.changes += 1;
    }

    pub fn get_or_run(
        &mut self,
        command: String,
        input: Input,
        run: impl FnOnce() -> Output,
    ) -> Output {
        let key = match input {
            Input::Nothing => (command, 0, 0),
            Input::Names => (command, self.changes, 0),
            Input::Contents => (command, self.changes, WRITES.load(Relaxed)),
        };
        self.known.entry(key).or_insert_with(run).clone()
    }
}
