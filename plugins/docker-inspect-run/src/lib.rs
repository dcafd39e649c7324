// SPDX-License-Identifier: Apache-2.0

//! `docker-inspect-run` prints the exact command that creates a container.

mod args;
mod ask;
mod completion;
mod container_lock;
mod diff;
mod earlier_run;
mod exit;
mod gather;
mod install;
mod name_cache;
mod names;
mod new_image;
mod plugin_call;
#[cfg(unix)]
mod plugin_socket;
mod print;
mod recreate;
mod remove_old;
mod run;
mod signals;

pub use run::{command, run};
