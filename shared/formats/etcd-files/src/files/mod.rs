// SPDX-License-Identifier: Apache-2.0

//! Finds the files at a path, checks each one, and checks that they agree with each other.

mod agreement;
mod file_check;
mod file_versions;
mod inspect;
mod layout;
mod running;
mod snapshot_database;

pub(crate) use inspect::inspect_member;
pub use inspect::{InspectOptions, database_file_size, inspect};

pub use file_check::FileCheck;
pub use layout::{
    Files, find_files, is_raft_snapshot, raft_snapshot_position, snapshot_database_index,
    sorted_file_names,
};
pub use running::{Damage, StartCheck};
