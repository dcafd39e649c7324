// SPDX-License-Identifier: Apache-2.0

//! Reduces a snapshot or a member's files to digests, so that data on two machines can be compared without
//! copying it. Every readable record of the database and the log counts, also in a damaged file.

mod agreement;
mod database;
mod facts;
mod log;
mod objects;
mod overlap;
mod read;
mod rebuild;
mod records;
mod replay;
mod v2_keys;
mod values;

pub use database::visit_records;
pub use facts::{Beginning, Condition, Facts};
pub use objects::{Change, KeyGroups, KeyMeasure, Keys};
pub use overlap::{Depth, LogOverlap, Outline, Overlap, RecordOverlap};
pub use read::{Contents, Location};
pub use rebuild::LogGap;
pub use v2_keys::V2Keys;
