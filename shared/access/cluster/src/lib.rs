// SPDX-License-Identifier: Apache-2.0

//! Finds, reaches and observes the members of an etcd cluster.

pub mod access;
mod assess;
pub mod backups;
pub mod completion;
pub mod control_plane;
pub mod data;
pub mod next_start;
pub mod observe;
mod postmortem;
pub mod target;
pub mod top;

pub use assess::assess;
