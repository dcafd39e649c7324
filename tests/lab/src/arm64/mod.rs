// SPDX-License-Identifier: Apache-2.0

//! The arm64 build of the node helper, run by qemu behind a native launcher.

mod build;
// It is compiled on its own. This declaration lets rustfmt and clippy check it.
#[allow(dead_code)]
mod launcher;

pub use build::{install, launcher, with_own_path};
