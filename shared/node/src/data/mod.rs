// SPDX-License-Identifier: Apache-2.0

//! Operations on a member's files, for every member manager. They build helper commands and interpret
//! the output, and a [`HelperRunner`] runs them.
//!
//! [`HelperRunner`]: super::transport::HelperRunner

mod aside;
mod aside_dir;
mod away;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod away_tests;
mod beside;
mod by_hand;
mod certificates;
mod hold;
mod identity;
mod inspect;
pub mod names;
mod places;
mod settings_file;
mod tls_files;
mod version;

pub use aside::{remove_aside, set_aside};
pub use aside_dir::{missing as aside_dir_missing, unfit as aside_dir_unfit};
pub use away::{copies, copy_away, remove_copied};
pub use beside::{release, write_lock, write_record};
pub use by_hand::set_aside_by_hand;
pub use hold::hold;
pub use inspect::{Seen, look, mount_inside, mount_point};
pub use places::{AsideDir, Places};
pub use settings_file::replace_settings_file;
pub use version::{etcd_version, logged_version, tagged_version};
