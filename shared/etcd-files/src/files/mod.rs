// SPDX-License-Identifier: Apache-2.0

//! From a path to a report: which files are there, each one checked, and whether they fit.

mod agreement;
mod inspect;
mod layout;
mod snapshot_database;
mod stamps;

pub(crate) use inspect::inspect_member;
pub use inspect::{InspectOptions, inspect, inspect_bytes};
pub use layout::{Files, find_files, names_in, snapshot_database_index};
