// SPDX-License-Identifier: Apache-2.0

//! Runs the node helper in a temporary container of etcd's own image.

pub mod cleanup;
pub mod names;
mod start;

pub use start::{HelperSpec, Lifetime, Reach, StartError};
