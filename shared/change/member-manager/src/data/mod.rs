// SPDX-License-Identifier: Apache-2.0

//! Operations on a member's files, for every member manager. They build helper commands and interpret
//! the output, and a [`HelperRunner`] runs them.
//!
//! [`HelperRunner`]: super::transport::HelperRunner

mod archive;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod archive_tests;
mod aside;
mod aside_dir;
mod certificates;
mod db_lock;
mod inspect;
mod layout;
mod manual_commands;
pub mod names;
mod run_files;
mod settings_file;
mod tls_files;
mod version;

pub use archive::{copy_to_aside_dir, list_copies, remove_copied};
pub use aside::{check_removable, remove_aside, set_aside};
pub use aside_dir::{missing as aside_dir_missing, unfit as aside_dir_unfit};
pub use db_lock::{is_database_unused, lock_database};
pub use inspect::{DataInspection, inspect, mount_point_obstacle, nested_mount_obstacle};
pub use layout::{AsideDir, DataPaths};
pub use manual_commands::set_aside_commands;
pub use run_files::{create_data_dir, remove_run_files, write_lock, write_record};
pub use settings_file::replace_settings_file;
pub use version::{etcd_version, version_from_image_tag, version_from_log};
