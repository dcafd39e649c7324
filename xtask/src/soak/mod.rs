// SPDX-License-Identifier: Apache-2.0

//! `cargo xtask soak`: the tests that take too long for CI.

mod command;
mod entries;
mod filters;

pub use command::Soak;
#[cfg(test)]
pub use entries::ENTRIES;
