// SPDX-License-Identifier: Apache-2.0

//! Reads a member's database and log, on its node or from a copy on this machine.

pub mod files;
pub mod forced;
mod inspect;
pub mod workspace;
