// SPDX-License-Identifier: Apache-2.0

//! Hides the differences between operating systems.

mod disk_space;
mod identity;
mod link;
mod lock;
mod private;
mod prompt;
mod scratch;
mod signals;

pub use disk_space::{DiskSpace, RESERVED_PERCENT, free_bytes};
pub use identity::{machine_name, user_name};
pub use link::link_program;
pub use lock::Lock;
pub use private::{
    create_private_dir, create_private_file, private_executable, private_file, sync_dir,
};
pub use prompt::{forbid_prompts, may_prompt};
pub use scratch::ScratchDirectory;
pub(crate) use scratch::remove_scratch_directories;
pub use signals::{hangup_signal, shutdown_signal};
