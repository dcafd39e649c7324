// SPDX-License-Identifier: Apache-2.0

//! The faults of a database, and the messages that etcd prints for them.

pub(crate) mod dies;
mod kind;
mod log;

pub use dies::{BboltAge, EtcdText};
pub use kind::{FaultKind, Severity};
pub use log::{Fault, Place, Step};
pub(crate) use log::{FaultLog, MAX_TOLD};
