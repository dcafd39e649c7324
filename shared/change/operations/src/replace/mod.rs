// SPDX-License-Identifier: Apache-2.0

//! `node`: replaces one member with a new one on the same node.

pub(crate) mod api_server;
mod join;
mod open;
mod operation;
pub mod promote;
mod publish;
mod report;
mod reset;
mod rollback;
mod same_data;
pub mod start;
#[cfg(test)]
mod tests;
mod verify;

pub(crate) use open::Joiner;
pub use open::Repair;
pub use operation::Replacement;
