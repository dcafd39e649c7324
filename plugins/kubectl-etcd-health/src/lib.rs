// SPDX-License-Identifier: Apache-2.0

//! `kubectl etcd-health` reports what is wrong with an etcd cluster, why, and what to do.

mod app;
mod commands;
mod completion;
mod exit;

pub use app::{NAMES, command, run};
