// SPDX-License-Identifier: Apache-2.0

//! Reaches Talos nodes with the user's own talosctl, which knows Omni, proxies and every kind of certificate.

mod client;
mod config;
mod copy;
mod node;

pub use client::{API_PORT, Batch, Talosctl};
pub use config::TalosConfig;
pub use node::TalosNode;
