// SPDX-License-Identifier: Apache-2.0

//! The faults: each is done to a real node, and undone by healing the lab.
//! Each fault is an entry in the `FAULTS` of the module for what it breaks.

mod bolt;
mod certificate;
mod change;
mod database;
mod disk;
mod fault_type;
mod membership;
mod outage;
mod resources;
mod settled;
mod wal;

pub use fault_type::Fault;

pub(crate) use change::{add_member, label, make_follower, remove_member};
pub(crate) use database::reference_page_twice;
pub(crate) use disk::take_away;
