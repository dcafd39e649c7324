// SPDX-License-Identifier: Apache-2.0

//! Decodes, counts and hashes the revisions in the bucket `key`.

mod content;
mod hash;
mod latest;
mod prefix;
mod sequence;

pub use content::KeyContent;
pub(crate) use content::{Compaction, scan_keys};
pub use hash::{HashKv, HashOptions, HashOutcome};
pub use prefix::{PrefixUse, Resource, resource_of};
