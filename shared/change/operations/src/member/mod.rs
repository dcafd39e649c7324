// SPDX-License-Identifier: Apache-2.0

//! The state of a member that is to be replaced or removed, and the refusals that follow from it.

pub(crate) mod comparison;
pub mod refusals;
pub mod state;
