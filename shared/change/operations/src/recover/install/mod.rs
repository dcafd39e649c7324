// SPDX-License-Identifier: Apache-2.0

//! Stops the members, and puts the recovered data in place of theirs. Each rename needs a clearance from the gate.

pub(super) mod join;
mod kubernetes;
pub(super) mod lost_member;
mod own_nodes;
pub(super) mod rancher;
mod remaining;
mod reset;
pub(super) mod rollback;
pub(super) mod steps;
mod talos;
pub(super) mod tokens;
mod writes;
