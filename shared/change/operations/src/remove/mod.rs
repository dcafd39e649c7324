// SPDX-License-Identifier: Apache-2.0

//! `remove`: takes a member out of the cluster without adding another.

mod api_servers;
mod open;
mod operation;
mod report;

pub use open::Request;
pub use operation::Removal;
