// SPDX-License-Identifier: Apache-2.0

//! A minimal client of the Container Runtime Interface (CRI): it lists, inspects and stops containers.

mod client;
mod inspect;
mod wire;

pub use client::{SOCKETS, has_image, is_running, stop};
pub use inspect::{Inspection, inspect};
