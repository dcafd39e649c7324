// SPDX-License-Identifier: Apache-2.0

//! Finds backups on this machine and on the nodes, and checks them where they are.

mod candidate;
mod directories;
mod name;
mod newest;
mod search;

pub use directories::{parse_directories, remember_directory, unreadable_note};
pub use name::{History, Job, RotatedName};
pub use newest::check_newest;
pub use search::{Backup, in_usual_places};
