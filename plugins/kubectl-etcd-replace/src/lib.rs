// SPDX-License-Identifier: Apache-2.0

//! `kubectl etcd-replace`: replaces a broken etcd member, and refuses whatever would lose data.

mod app;
mod args;
mod commands;
mod completion;
mod helpers;
mod metrics_file;
mod overrides;
mod rehearsal;
mod repair;
mod show;

use engine::exit;

pub use app::{NAMES, command, run};
