// SPDX-License-Identifier: Apache-2.0

//! Finds etcd's record inside one line. Wrappers that carry information (a time, a host, a program
//! or a split line) are parsed. Any other prefix is skipped by searching for the record.

mod journald;
mod kubelet;
mod parse_line;
mod prefix;
mod runtime;
mod unwrap;
mod writer;

pub(crate) use journald::producer_of;
pub(crate) use kubelet::concerns_start;
pub use parse_line::parse_line;
pub(crate) use prefix::{log_stem, member_label_in_prefix};
pub(crate) use runtime::OPENS_SQLITE;
pub(crate) use unwrap::{LineMetadata, Producer, SplitLineJoiner, Unwrapped, unwrap_line};
pub use writer::is_etcd_tool;
pub(crate) use writer::{is_etcd_source, names_etcd, names_other_pod};
