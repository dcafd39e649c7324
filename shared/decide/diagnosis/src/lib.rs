// SPDX-License-Identifier: Apache-2.0

//! Turns an observation of a cluster into findings and advice, without I/O.
//!
//! An *observation* ([`model`]) holds everything that was read from a cluster, and a [`view`] adds
//! what can be derived from it. The [`rules`] report each problem as a *finding* with a *need*, and
//! the [`planner`] decides what to do about them all.
//! The [`blockers`] are the reasons to refuse a repair.

pub mod backup;
pub mod blockers;
mod commands;

pub mod defrag;
pub mod distributions;
pub mod explain;
mod leadership;
mod other_ids;
pub mod preflight;
pub mod procedures;
pub mod quota;
pub mod report;
pub mod rules;
pub mod saved;
mod situation;
pub mod upgrade;
pub mod view;
// Not behind a feature, so that tests and binaries share one build. The linker drops it from the binaries.
#[doc(hidden)]
pub mod testing;
