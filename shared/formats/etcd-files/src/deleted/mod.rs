// SPDX-License-Identifier: Apache-2.0

//! Finds the values of deleted keys in a member's log and in the pages of its database. It only reads, and takes
//! no lock. `docs/development/design/db.md` explains what proves a value.

mod lives;
mod log;
mod pages;

pub use lives::{End, Life, Version, WriteId};
pub use log::DeletionLog;
pub use pages::visit_copies;
