// SPDX-License-Identifier: Apache-2.0

//! Stops the members, and puts the recovered data in place of theirs. Each rename needs a clearance from the gate.

pub(super) mod join;
mod kubernetes;
pub(super) mod lost_member;
pub(super) mod rancher;
pub(super) mod rollback;
pub(super) mod steps;
mod writes;
