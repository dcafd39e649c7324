// SPDX-License-Identifier: Apache-2.0

use std::cell::RefCell;
use std::sync::Arc;

use crate::KubeTarget;

/// What is to be removed when the program ends, whatever way it ends.
#[derive(Clone)]
pub(super) struct Entry {
    pub target: Arc<KubeTarget>,
    pub namespace: String,
    pub name: String,
    pub node: String,
    /// Whether the API server has answered: else it may be about to make it.
    pub answered: bool,
    /// Whether its kubelet could not be reached.
    pub is_kubelet_unreachable: bool,
}

thread_local! {
    // The programs run on one thread; a list beside the pods themselves survives dropped futures.
    static ENTRIES: RefCell<Vec<Entry>> = const { RefCell::new(Vec::new()) };
}

/// Notes a pod and its ConfigMap.
pub(super) fn register(target: &Arc<KubeTarget>, namespace: &str, name: &str, node: &str) {
    ENTRIES.with_borrow_mut(|entries| {
        let mut known = entries.iter_mut();
        match known.find(|entry| entry.name == name && entry.namespace == namespace) {
            // Made anew: the answer to the last wish says nothing of this one.
            Some(entry) => entry.answered = false,
            None => entries.push(Entry {
                target: Arc::clone(target),
                namespace: namespace.to_owned(),
                name: name.to_owned(),
                node: node.to_owned(),
                answered: false,
                is_kubelet_unreachable: false,
            }),
        }
    });
}

/// The API server has answered the wish for it.
pub(super) fn mark_answered(namespace: &str, name: &str) {
    ENTRIES.with_borrow_mut(|entries| {
        let mut known = entries.iter_mut();
        if let Some(entry) = known.find(|entry| entry.name == name && entry.namespace == namespace)
        {
            entry.answered = true;
        }
    });
}

/// Whether its kubelet could be reached last.
pub(super) fn set_kubelet_reachable(namespace: &str, name: &str, is_reached: bool) {
    ENTRIES.with_borrow_mut(|entries| {
        let mut known = entries.iter_mut();
        if let Some(entry) = known.find(|entry| entry.name == name && entry.namespace == namespace)
        {
            entry.is_kubelet_unreachable = !is_reached;
        }
    });
}

/// Whether this program removes it at its end.
pub(super) fn is_registered(namespace: &str, name: &str) -> bool {
    ENTRIES.with_borrow(|entries| {
        let mut all = entries.iter();
        all.any(|entry| entry.name == name && entry.namespace == namespace)
    })
}

/// Forgets one that is gone.
pub(super) fn unregister(namespace: &str, name: &str) {
    ENTRIES.with_borrow_mut(|entries| {
        entries.retain(|entry| entry.name != name || entry.namespace != namespace);
    });
}

/// Empties the list and returns its entries.
pub(super) fn take() -> Vec<Entry> {
    ENTRIES.take()
}
