// SPDX-License-Identifier: Apache-2.0

//! Our readers, clients and programs against the real programs that they work with. None needs a cluster of nodes.

#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr)]

mod client;
mod cri;
mod db;
mod delivery;
mod helper_arm64;
mod inspect_run;
mod salvage;
mod upgrade;
