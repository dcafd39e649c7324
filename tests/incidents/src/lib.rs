// SPDX-License-Identifier: Apache-2.0
//! Plays the script of an incident on a [`Site`], and checks the result without any of the product's code.
//!
//! The binary of this package has the simulated site, and `tests/clusters/scripts` has the real ones.

#![allow(clippy::unwrap_used)]

mod chain;
mod checks;
mod claims;
mod events;
mod files;
pub mod generator;
pub mod ledger;
mod operator;
pub mod pause;
mod play;
mod screen;
pub mod script;
pub mod simulated;
pub mod site;

pub use play::{Fault, Incident, outline};
