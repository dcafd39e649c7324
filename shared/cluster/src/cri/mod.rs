// SPDX-License-Identifier: Apache-2.0

//! A minimal client of the Container Runtime Interface (CRI): it lists and stops containers.

mod client;
mod wire;

pub use client::{SOCKETS, runs, stop};
