// SPDX-License-Identifier: Apache-2.0

//! What can be wrong with etcd's files, in words, and what etcd itself says about it.

pub(crate) mod dies;
mod kind;
mod log;

pub use dies::{BboltAge, EtcdText};
pub use kind::{FaultKind, Severity};
pub use log::{Fault, Place, Step};
pub(crate) use log::{FaultLog, MAX_TOLD};
