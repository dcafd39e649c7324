// SPDX-License-Identifier: Apache-2.0

//! The files of a member that died of them: where they can be reached, they are read, and the page
//! that is broken and the objects that are lost stand beside the log's own word.

mod candidate;
mod copy;
mod evidence;

mod place;
mod read;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;

pub use read::{PostmortemOptions, add_evidence};
