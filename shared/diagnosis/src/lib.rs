// SPDX-License-Identifier: Apache-2.0

//! The decision model: from an observation of a cluster to findings and advice, without I/O.

pub mod blockers;
mod commands;
pub mod defrag;
pub mod distributions;
pub mod evidence;
pub mod explain;
mod leadership;
pub mod model;
mod procedures;
pub mod quota;
pub mod recovery;
pub mod releases;
pub mod rules;
pub mod saved;
pub mod script;
pub mod upgrade;
pub mod view;
// Not behind a feature, so that tests and binaries share one build. The linker drops it from the binaries.
#[doc(hidden)]
pub mod testing;
