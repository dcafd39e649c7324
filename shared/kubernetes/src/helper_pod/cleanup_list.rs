// SPDX-License-Identifier: Apache-2.0

use std::cell::RefCell;
use std::sync::Arc;

use crate::KubeTarget;

/// What is to be removed when the program ends, whatever way it ends.
#[derive(Clone)]
pub(super) struct Live {
    pub target: Arc<KubeTarget>,
    pub namespace: String,
    pub name: String,
    pub node: String,
    /// Whether the API server has answered: else it may be about to make it.
    pub answered: bool,
    /// Whether its kubelet could not be reached.
    pub silent: bool,
}

thread_local! {
    // The programs run on one thread; a list beside the pods themselves survives dropped futures.
    static LIVE: RefCell<Vec<Live>> = const { RefCell::new(Vec::new()) };
}

/// Notes a pod and its ConfigMap.
pub(super) fn note(target: &Arc<KubeTarget>, namespace: &str, name: &str, node: &str) {
    LIVE.with_borrow_mut(|live| {
        let mut known = live.iter_mut();
        match known.find(|one| one.name == name && one.namespace == namespace) {
            // Made anew: the answer to the last wish says nothing of this one.
            Some(one) => one.answered = false,
            None => live.push(Live {
                target: Arc::clone(target),
                namespace: namespace.to_owned(),
                name: name.to_owned(),
                node: node.to_owned(),
                answered: false,
                silent: false,
            }),
        }
    });
}

/// The API server has answered the wish for it.
pub(super) fn answered(namespace: &str, name: &str) {
    LIVE.with_borrow_mut(|live| {
        let mut known = live.iter_mut();
        if let Some(one) = known.find(|one| one.name == name && one.namespace == namespace) {
            one.answered = true;
        }
    });
}

/// Whether its kubelet could be reached last.
pub(super) fn reached(namespace: &str, name: &str, is_reached: bool) {
    LIVE.with_borrow_mut(|live| {
        let mut known = live.iter_mut();
        if let Some(one) = known.find(|one| one.name == name && one.namespace == namespace) {
            one.silent = !is_reached;
        }
    });
}

/// Whether this program removes it at its end.
pub(super) fn is_known(namespace: &str, name: &str) -> bool {
    LIVE.with_borrow(|live| {
        let mut all = live.iter();
        all.any(|one| one.name == name && one.namespace == namespace)
    })
}

/// Forgets one that is gone.
pub(super) fn forget(namespace: &str, name: &str) {
    LIVE.with_borrow_mut(|live| {
        live.retain(|one| one.name != name || one.namespace != namespace);
    });
}

/// Empties the list and returns its entries.
pub(super) fn take() -> Vec<Live> {
    LIVE.take()
}
