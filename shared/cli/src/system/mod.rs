// SPDX-License-Identifier: Apache-2.0

//! Hides the differences between operating systems.

mod link;
mod lock;
mod person;
mod private;
mod prompt;
mod room;
mod stopped;

pub use link::link_program;
pub use lock::Lock;
pub use person::{machine_name, user_name};
pub use private::{make_private_folder, private_file, private_program, sync_folder};
pub use prompt::{forbid_prompts, may_prompt};
pub use room::free_bytes;
pub use stopped::stopped;
