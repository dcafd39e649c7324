// SPDX-License-Identifier: Apache-2.0

//! A summary of the data that fills etcd's database.

use serde::{Deserialize, Serialize};

/// The sizes of the current and old values, with advice on what to delete.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Contents {
    /// The size of the keys' current values, if it is known.
    pub current_bytes: Option<u64>,
    /// The size of their old revisions, if it is known.
    pub history_bytes: Option<u64>,
    /// The conclusion, in full sentences.
    pub text: String,
    /// The `kubectl` commands that delete the objects which accumulate, with the access flags.
    pub delete: Vec<String>,
}

impl Contents {
    /// The share of the data that a compaction keeps.
    pub fn live_share(&self) -> Option<f64> {
        let (current, history) = (self.current_bytes? as f64, self.history_bytes? as f64);
        (current > 0.0).then(|| current / (current + history))
    }
}
