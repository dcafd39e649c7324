// SPDX-License-Identifier: Apache-2.0

//! Parses the output of etcdctl's `member list`, `endpoint status`, `endpoint health` and `alarm list`.
//! The formats are defined in etcdctl/ctlv3/command/printer*.go.

mod extract;
mod json;
mod row;
mod talos;
mod text;

pub use extract::parse_talos_tables;
pub(crate) use extract::{extract, may_be_etcdctl_output, merge};
