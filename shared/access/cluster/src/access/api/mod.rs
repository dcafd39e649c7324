// SPDX-License-Identifier: Apache-2.0

//! Reaches etcd with only the Kubernetes API: directly, by port-forward, by exec or from a helper pod.

mod certificates;
pub mod etcdctl;
mod helper;
mod open;
pub(super) mod pods;
mod reach;
mod replica_files;
mod streams;

pub(super) use open::{ApiAccess, open};
