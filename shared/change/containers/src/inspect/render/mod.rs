// SPDX-License-Identifier: Apache-2.0

//! Renders a container as a shell command, an argument list or a Compose file.

mod argv;
mod compose;
mod compose_file;
mod compose_resources;
mod compose_volumes;
mod shell;
mod yaml;

pub use argv::argv;
pub use compose::compose;
pub use shell::{ShellStyle, Verb, shell};
