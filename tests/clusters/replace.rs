// SPDX-License-Identifier: Apache-2.0

//! `kubectl etcd-replace` on real clusters: real engines, real etcd, real faults.

mod advice;
mod aside_dir;
mod begun_by_hand;
mod cells;
mod config_file;
mod crash;
mod crash_calls;
mod etcd_proxy;
mod faults;
mod incident;
mod interruptions;
mod pairwise;
// Shared with docker-inspect-run's tests, which also count the calls.
#[allow(dead_code)]
#[path = "../programs/inspect_run/lab/proxy.rs"]
mod proxy;
mod refusals;
mod refusals_altered;
mod refusals_versions;
mod rehearse;
mod remake;
mod remove;
mod stand;
mod two_clusters;
mod would_fail;
mod writer;
