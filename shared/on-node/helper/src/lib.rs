// SPDX-License-Identifier: Apache-2.0

//! Embeds the helper binary from `program/`, and parses its output. The caller runs it on a node.

mod command;
mod embedded;
#[path = "../program/src/frames.rs"]
pub mod frames;
mod output;
mod requests;
mod source;

pub use command::{Command, INPUT};
pub use embedded::{Architecture, binary};
pub use output::{Kind, Outcome, Reply, Stat, UnexpectedLine, linux_error, parse};
pub use requests::encode_arguments;
pub use source::HelperSource;
