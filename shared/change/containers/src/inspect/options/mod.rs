// SPDX-License-Identifier: Apache-2.0

//! The options of `docker run`, grouped by topic. `families` lists the groups in printing order.

mod client;
mod devices;
mod families;
mod gpus;
mod health;
mod identity;
mod logging;
mod mount_csv;
mod mounts;
mod network;
mod network_csv;
mod process;
mod resources;
mod run_only;
mod security;
mod stdio;
mod view;

pub(super) use devices::device_value;
pub(super) use families::{emit, unknown_fields};
pub(super) use health::go_duration;
pub(super) use mount_csv::unknown_keys;
pub(super) use resources::{DEFAULT_SHM_BYTES, format_cpus};
