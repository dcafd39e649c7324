// SPDX-License-Identifier: Apache-2.0

//! A database fault with its location, and the capped list in which a walk collects faults.

use std::collections::BTreeMap;

use serde::Serialize;

use super::kind::{FaultKind, Severity};
use super::panic_messages::EtcdMessage;

/// Faults beyond this number are counted but not listed.
pub(crate) const MAX_LISTED: usize = 1000;

/// One step of a path through the tree: a page, and the index of the element that was followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct TreePathStep {
    pub page: u64,
    pub element: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct FaultLocation {
    /// `None` for a fault outside any named bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bucket: Option<String>,
    /// The path from the file's root page.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub path: Vec<TreePathStep>,
    /// The inclusive start of the page's key range, formatted for display.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_key: Option<String>,
    /// The exclusive end of the page's key range, formatted for display.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to_key: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Fault {
    #[serde(flatten)]
    pub kind: FaultKind,
    pub severity: Severity,
    /// A description of `kind`.
    pub words: String,
    /// `None` if the fault is not in one page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<u64>,
    pub offset: u64,
    #[serde(flatten)]
    pub place: FaultLocation,
    /// etcd's predicted messages for each bbolt version. Empty if etcd does not notice the fault.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub etcd_says: Vec<EtcdMessage>,
    /// Sorting by this puts faults in the order in which etcd would reach them when it opens the file.
    /// It holds the bucket's position, followed by the element's index at each level of the tree.
    #[serde(skip)]
    pub(crate) order: Vec<u32>,
}

impl Fault {
    pub(crate) fn new(kind: FaultKind, page: Option<u64>, offset: u64) -> Self {
        Self {
            severity: kind.severity(),
            words: kind.description(),
            kind,
            page,
            offset,
            place: FaultLocation::default(),
            etcd_says: Vec::new(),
            order: Vec::new(),
        }
    }

    /// Whether the offset locates the fault. It is 0 for a fault of the file as a whole.
    pub fn has_offset(&self) -> bool {
        self.page.is_some() || self.offset > 0
    }

    #[must_use]
    pub(crate) fn with_location(mut self, place: FaultLocation, order: Vec<u32>) -> Self {
        self.place = place;
        self.order = order;
        self
    }

    #[must_use]
    pub(crate) fn with_messages(mut self, messages: Vec<EtcdMessage>) -> Self {
        self.etcd_says = messages;
        self
    }
}

/// Collects faults in bounded memory.
#[derive(Debug, Default)]
pub(crate) struct FaultLog {
    listed: Vec<Fault>,
    counts: BTreeMap<&'static str, u64>,
    worst: Option<Severity>,
}

impl FaultLog {
    pub(crate) fn push(&mut self, fault: Fault) {
        self.count_only(&fault.kind);
        if !self.is_full() {
            self.listed.push(fault);
        }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.listed.len() >= MAX_LISTED
    }

    pub(crate) fn count_only(&mut self, kind: &FaultKind) {
        *self.counts.entry(kind.name()).or_default() += 1;
        self.worst = self.worst.max(Some(kind.severity()));
    }

    pub(crate) fn merge(&mut self, other: Self) {
        for (name, count) in other.counts {
            *self.counts.entry(name).or_default() += count;
        }
        self.worst = self.worst.max(other.worst);
        self.listed.extend(other.listed);
        self.listed.sort_by(|a, b| a.order.cmp(&b.order));
        self.listed.truncate(MAX_LISTED);
    }

    pub(crate) fn has_kind(&self, name: &str) -> bool {
        self.counts.contains_key(name)
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.worst == Some(Severity::Damage)
    }

    pub(crate) fn counts(&self) -> &BTreeMap<&'static str, u64> {
        &self.counts
    }

    /// The faults in etcd's walking order.
    pub(crate) fn into_faults(mut self) -> Vec<Fault> {
        self.listed.sort_by(|a, b| a.order.cmp(&b.order));
        self.listed
    }
}
