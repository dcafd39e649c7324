// SPDX-License-Identifier: Apache-2.0

//! The faults of etcd's files, and the messages that etcd prints for them.

pub(crate) mod dies;
mod file;
mod kind;
mod log;
mod verdict;

pub use dies::{BboltAge, EtcdText};
pub use file::{FileFault, FileFaultKind};
pub use kind::{FaultKind, Severity};
pub use log::{Fault, Place, Step};
pub(crate) use log::{FaultLog, MAX_TOLD};
pub use verdict::Verdict;
