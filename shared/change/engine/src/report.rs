// SPDX-License-Identifier: Apache-2.0

//! The result of a finished run.

use std::path::PathBuf;

use serde::Serialize;

use crate::{Context, Kind};
use journal::Outcome;

#[derive(Debug, Serialize)]
pub struct Report {
    pub schema: &'static str,
    pub operation: Kind,
    pub outcome: Outcome,
    /// The object of the outcome, such as `member "n1"`.
    #[serde(skip)]
    pub subject: String,
    /// The verified end state, such as `etcd accepts writes`.
    #[serde(skip)]
    pub result: String,
    /// Labels and their values.
    #[serde(skip)]
    pub facts: Vec<(&'static str, String)>,
    /// The JSON fields that only this operation has.
    #[serde(flatten)]
    pub details: serde_json::Value,
    #[serde(skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub compared: std::collections::BTreeMap<String, recovery::containment::Containment>,
    pub snapshot: Option<PathBuf>,
    pub journal: PathBuf,
    /// Paragraphs about what the user should do next.
    #[serde(skip)]
    pub next: Vec<String>,
    #[serde(skip)]
    pub warnings: Vec<String>,
    /// A run can reach its end although a part of its work was rejected.
    #[serde(skip)]
    pub exit_code: u8,
}

impl Report {
    /// Creates a report with the run's snapshot and journal paths. The operation fills in the rest.
    pub fn new(context: &Context, schema: &'static str, outcome: Outcome) -> Self {
        let run = context.run();
        Self {
            schema,
            operation: run.operation,
            outcome,
            subject: String::new(),
            result: String::new(),
            facts: Vec::new(),
            details: serde_json::Value::Null,
            compared: run.compared,
            snapshot: run.snapshot,
            journal: run.folder,
            next: Vec::new(),
            warnings: Vec::new(),
            exit_code: crate::exit::DONE,
        }
    }
}
