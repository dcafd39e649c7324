// SPDX-License-Identifier: Apache-2.0

//! The pure parts over worlds made by hand.

mod advice;
mod hashes;
pub(super) mod made;
mod plans;
mod refusals;
mod start;
mod target;
mod verify;
