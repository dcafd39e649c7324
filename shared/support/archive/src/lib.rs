// SPDX-License-Identifier: Apache-2.0

//! Unpacks etcd snapshots and streams support bundles. Formats are recognized by their content.
//!
//! The name of an entry is never used as a path, and only the snapshot is written.

mod error;
mod format;
mod limits;
mod temporary;
#[cfg(test)]
mod tests;
mod unpack;
mod walk;

pub use error::{Problem, UnpackError};
pub use format::{Format, HEAD_BYTES, Packing, is_companion};
pub use temporary::TemporarySnapshot;
pub use unpack::unpack;
pub use walk::{Stream, Visitor, walk};
