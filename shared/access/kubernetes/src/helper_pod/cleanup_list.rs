// SPDX-License-Identifier: Apache-2.0

//! Tracks the helper pods that this process must remove before it exits.

use std::cell::RefCell;
use std::sync::Arc;

use crate::KubeTarget;

/// A helper pod to remove when the program exits.
#[derive(Clone)]
pub(super) struct Entry {
    pub target: Arc<KubeTarget>,
    pub namespace: String,
    pub name: String,
    pub node: String,
    /// Whether the creation request has completed. If not, the pod may still appear.
    pub is_creation_finished: bool,
    /// If this is set, the removal waits only briefly for the pod to disappear.
    pub is_kubelet_unreachable: bool,
}

thread_local! {
    // The plugins are single-threaded. The list is global, so that a pod is still removed if the future
    // that started it is cancelled.
    static ENTRIES: RefCell<Vec<Entry>> = const { RefCell::new(Vec::new()) };
}

/// Registers a pod and its ConfigMap for removal.
pub(super) fn register(target: &Arc<KubeTarget>, namespace: &str, name: &str, node: &str) {
    ENTRIES.with_borrow_mut(|entries| {
        let mut registered = entries.iter_mut();
        match registered.find(|entry| entry.name == name && entry.namespace == namespace) {
            // The pod is being created again, so the earlier response no longer applies.
            Some(entry) => entry.is_creation_finished = false,
            None => entries.push(Entry {
                target: Arc::clone(target),
                namespace: namespace.to_owned(),
                name: name.to_owned(),
                node: node.to_owned(),
                is_creation_finished: false,
                is_kubelet_unreachable: false,
            }),
        }
    });
}

pub(super) fn mark_creation_finished(namespace: &str, name: &str) {
    update(namespace, name, |entry| entry.is_creation_finished = true);
}

/// Records whether the latest request reached the pod's kubelet.
pub(super) fn set_kubelet_reachable(namespace: &str, name: &str, is_reachable: bool) {
    update(namespace, name, |entry| {
        entry.is_kubelet_unreachable = !is_reachable;
    });
}

fn update(namespace: &str, name: &str, change: impl FnOnce(&mut Entry)) {
    ENTRIES.with_borrow_mut(|entries| {
        let mut all = entries.iter_mut();
        if let Some(entry) = all.find(|entry| entry.name == name && entry.namespace == namespace) {
            change(entry);
        }
    });
}

pub(super) fn is_registered(namespace: &str, name: &str) -> bool {
    ENTRIES.with_borrow(|entries| {
        let mut all = entries.iter();
        all.any(|entry| entry.name == name && entry.namespace == namespace)
    })
}

pub(super) fn unregister(namespace: &str, name: &str) {
    ENTRIES.with_borrow_mut(|entries| {
        entries.retain(|entry| entry.name != name || entry.namespace != namespace);
    });
}

/// Empties the list and returns its entries.
pub(super) fn take() -> Vec<Entry> {
    ENTRIES.take()
}
