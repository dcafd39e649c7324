// SPDX-License-Identifier: Apache-2.0

//! Reads the input of `kubectl etcd-health logs`, and renders its report.

mod collect;
mod etcdctl;
mod layouts;
mod report;

pub use collect::diagnose;
pub use etcdctl::parse_talos_tables;
pub use report::Report;
