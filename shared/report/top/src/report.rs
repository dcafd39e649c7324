// SPDX-License-Identifier: Apache-2.0

//! The report of `top`, which is also its JSON output. `None` means that the source does not show a figure.
//!
//! Current bytes belong to the latest revision of each key, and history bytes to older revisions.

use base::terminal::printable_json;
use serde::{Deserialize, Serialize};

const SCHEMA: &str = "kubectl-etcd-health/top/v1";

#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    pub source: Source,
    /// The path, the member's name or the API server's URL.
    pub source_name: String,
    /// The kubeconfig context that is known to describe the cluster that was read.
    #[serde(skip)]
    pub context: Option<String>,
    pub quota_bytes: Option<u64>,
    pub file_bytes: Option<u64>,
    pub current_bytes: Option<u64>,
    pub history_bytes: Option<u64>,
    /// Used space that is neither current nor history: page overhead and, for a member, deleted keys.
    pub other_bytes: Option<u64>,
    pub free_bytes: Option<u64>,
    pub revision: Option<i64>,
    /// 0 if the history was never compacted.
    pub compact_revision: Option<i64>,
    /// How far back the history reaches, judging by the API servers' leases.
    pub history_seconds: Option<u64>,
    /// Whether a member reported the NOSPACE alarm.
    pub has_alarm: bool,
    /// How long writes were watched to measure the rates.
    pub sample_seconds: Option<f64>,
    /// The largest comes first.
    pub resources: Vec<Resource>,
    pub largest: Vec<Object>,
    /// Ranked by the sampled writes or, without a sample, by history bytes.
    pub most_written: Vec<Object>,
    pub conclusion: Conclusion,
    /// Further causes, which account for less space.
    pub other_conclusions: Vec<Conclusion>,
    /// The limitations of this report.
    pub notes: Vec<String>,
}

impl Report {
    pub(crate) fn conclusions(&self) -> impl Iterator<Item = &Conclusion> {
        std::iter::once(&self.conclusion).chain(&self.other_conclusions)
    }

    pub fn to_json(&self) -> String {
        #[derive(Serialize)]
        struct Printed<'a> {
            schema: &'static str,
            #[serde(flatten)]
            report: &'a Report,
        }
        let (schema, report) = (SCHEMA, self);
        printable_json(
            &serde_json::to_string_pretty(&Printed { schema, report }).unwrap_or_default(),
        )
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    #[default]
    File,
    Member,
    ApiServer,
}

/// A Kubernetes resource, or a group of non-Kubernetes keys with the same first path segment.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Resource {
    #[serde(flatten)]
    pub total: KeyGroupUsage,
    /// The start of the resource's etcd keys, such as `/registry/pods/`.
    pub prefix: Option<String>,
    pub is_kubernetes: bool,
    /// The largest comes first. Non-Kubernetes keys are grouped by their second path segment.
    pub namespaces: Vec<KeyGroupUsage>,
}

/// The keys of a resource, or its keys in one namespace.
#[derive(Clone, Debug, Default, Serialize)]
pub struct KeyGroupUsage {
    pub name: String,
    pub objects: u64,
    pub current_bytes: Option<u64>,
    pub history_bytes: Option<u64>,
    pub rates: Option<Rates>,
    /// The latest field manager of most of the objects, weighted by size.
    pub writer: Option<String>,
    /// The first field manager of most of the objects, weighted by size.
    pub creator: Option<String>,
    /// The owner of most of the objects, as `Kind/name`.
    pub owner: Option<String>,
    /// How most of the names begin.
    pub name_prefix: Option<String>,
}

impl KeyGroupUsage {
    pub(crate) fn total_bytes(&self) -> u64 {
        self.current_bytes
            .unwrap_or(0)
            .saturating_add(self.history_bytes.unwrap_or(0))
    }
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Rates {
    pub writes_per_second: f64,
    pub bytes_per_second: Option<f64>,
    /// Creations minus deletions.
    pub new_objects_per_second: Option<f64>,
    pub new_bytes_per_second: Option<f64>,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct Object {
    /// `None` for a key that does not belong to Kubernetes.
    pub resource: Option<String>,
    pub namespace: Option<String>,
    /// The object's name, or else the key. A final `*` stands for many objects.
    pub name: String,
    pub current_bytes: Option<u64>,
    pub history_bytes: Option<u64>,
    pub old_revisions: Option<u64>,
    pub rates: Option<Rates>,
    pub writer: Option<String>,
}

impl Object {
    pub(crate) fn label(&self) -> String {
        match (&self.resource, &self.namespace) {
            (Some(resource), Some(namespace)) => format!("{resource} {namespace}/{}", self.name),
            (Some(resource), None) => format!("{resource} {}", self.name),
            (None, _) => self.name.clone(),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conclusion {
    pub kind: Cause,
    /// Sentences that are safe to print.
    pub text: String,
    /// The commands to run next.
    #[serde(default)]
    pub commands: Vec<String>,
    /// The commands that delete the accumulated objects, if those are known to be disposable.
    pub delete: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// One resource's objects are too many or too large, or multiply quickly.
    Accumulation,
    /// Frequent updates fill the database with old revisions.
    Rewrites,
    NoCompaction,
    FreePages,
    /// The file is damaged, so its figures may be incomplete.
    Damaged,
    #[default]
    NothingUnusual,
}

pub(crate) fn format_size(bytes: u64) -> String {
    base::human::human_bytes(i64::try_from(bytes).unwrap_or(i64::MAX))
}
