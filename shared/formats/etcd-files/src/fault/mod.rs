// SPDX-License-Identifier: Apache-2.0

//! The faults of etcd's files, and the messages that etcd prints for them.

mod file;
mod kind;
mod log;
pub(crate) mod panic_messages;
mod verdict;

pub use file::{FileFault, FileFaultKind};
pub use kind::{FaultKind, Severity};
pub use log::{Fault, FaultLocation, TreePathStep};
pub(crate) use log::{FaultLog, MAX_LISTED};
pub use panic_messages::{BboltVersions, EtcdMessage};
pub use verdict::Verdict;
