// SPDX-License-Identifier: Apache-2.0

//! The kernel's figures for etcd and its node. Nothing is written to the node.

mod counters;
mod paths;
mod read;

pub(super) use read::measure;
