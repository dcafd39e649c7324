// SPDX-License-Identifier: Apache-2.0

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use super::HelperPodError;
use super::removal::{GONE, SILENT, remove_within};
use crate::kubernetes::KubeTarget;

/// How long the API server may take to make a pod that it was asked for.
const MADE: Duration = Duration::from_secs(2);

/// What is to be removed when the program ends, whatever way it ends.
#[derive(Clone)]
struct Live {
    target: Arc<KubeTarget>,
    namespace: String,
    name: String,
    node: String,
    /// Whether the API server has answered: else it may be about to make it.
    answered: bool,
    /// Whether its kubelet could not be reached.
    silent: bool,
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

/// Removes every helper pod that this program made and that still is there, and their ConfigMaps.
/// To be called once at the end. Returns what could not be removed: object and reason.
pub async fn remove_all() -> Vec<(String, HelperPodError)> {
    let live = LIVE.take();
    if live.iter().any(|one| !one.answered) {
        // Stopped while it was asked for: not there yet is not the same as never made.
        tokio::time::sleep(MADE).await;
    }
    // All at once: none runs on while another's kubelet takes its time.
    let ends = live.iter().map(async |one| {
        let patience = if one.silent { SILENT } else { GONE };
        let (namespace, name) = (&one.namespace, &one.name);
        let removed = remove_within(patience, &one.target, namespace, name, &one.node).await;
        let error = removed.err()?;
        Some((format!("pod {}/{}", one.namespace, one.name), error))
    });
    join_all(ends).await.into_iter().flatten().collect()
}
