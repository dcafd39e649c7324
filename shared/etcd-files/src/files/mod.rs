// SPDX-License-Identifier: Apache-2.0

//! Finds the files at a path, checks each one, and checks that they agree with each other.

mod agreement;
mod file_versions;
mod inspect;
mod layout;
mod snapshot_database;

pub(crate) use inspect::inspect_member;
pub use inspect::{InspectOptions, inspect, inspect_bytes};
pub use layout::{Files, find_files, names_in, snapshot_database_index};
