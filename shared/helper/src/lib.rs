// SPDX-License-Identifier: Apache-2.0

//! The helper program that works on an etcd node's files (`program/`), embedded, and the reader
//! of the lines that it prints. Running it is left to the caller.

mod embedded;
#[path = "../program/src/frames.rs"]
pub mod frames;
mod lines;
mod requests;
mod source;

pub use embedded::{Architecture, binary, long_version};
pub use lines::{Kind, NotALine, Outcome, Stat, linux_error, parse, read_content};
pub use requests::arguments;
pub use source::HelperSource;
