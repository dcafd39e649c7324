// SPDX-License-Identifier: Apache-2.0

//! Reads a member's database and log, on its node or from a copy on this machine.

pub mod comparison;
pub mod files;
mod inspect;
pub mod losses;
pub(crate) mod other_data;
pub mod saved_copy;
pub mod workspace;
