// SPDX-License-Identifier: Apache-2.0

//! Finds etcd's record inside one line. Wrappers that carry information (a time, a host, a program
//! or a split line) are parsed. Any other prefix is skipped by searching for the record.

mod journald;
mod peel;
mod prefix;
mod runtime;

pub(crate) use journald::origin_of;
pub(crate) use peel::{Joiner, Meta, Origin, Peeled, unwrap_line};
pub(crate) use prefix::{label_of, log_stem};
