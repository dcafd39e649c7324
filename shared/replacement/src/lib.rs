// SPDX-License-Identifier: Apache-2.0

//! Replacing a member: from an observation to a plan, and the plan carried out step by step.
//!
//! What blocks a replacement in the cluster is decided by [`diagnosis::blockers`]. [`refusals`] adds
//! what only the node shows. [`steps`] act through [`node`] and [`cluster`].

mod api_server;
pub mod cluster;
mod context;
pub mod etcd_lock;
pub mod journal;
mod lease;
mod locks;
pub mod options;
pub mod plan;
pub mod refusals;
pub mod rehearse;
pub mod run;
pub mod session;
pub mod start;
pub mod state;
mod step_id;
pub mod steps;
pub mod take_back;
pub mod target;
#[cfg(test)]
mod tests;
mod which_cluster;
