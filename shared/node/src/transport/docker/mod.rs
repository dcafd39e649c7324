// SPDX-License-Identifier: Apache-2.0

//! Runs the node helper in containers, through a Docker engine.

pub mod cleanup;
pub mod names;
mod runner;

pub use runner::{DockerRunner, HelperContainer};
