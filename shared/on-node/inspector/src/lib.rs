// SPDX-License-Identifier: Apache-2.0

//! The static binary that checks etcd's files on a node, so that they need not be copied from it.
//! `program/` holds its source and describes its commands.

/// Each architecture with its deflated binary.
pub const EMBEDDED: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/embedded.rs"));
