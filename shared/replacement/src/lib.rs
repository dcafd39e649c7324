// SPDX-License-Identifier: Apache-2.0

//! Replacing a member: from an observation to a plan, and the plan carried out step by step.
//!
//! Pure: [`state`], [`start`](mod@start), [`refusals`], [`hashes`], [`plan`](mod@plan). Effects: [`steps`] through
//! [`node`] and [`cluster`], held together by [`session`] and [`run`](mod@run);
//! [`rehearse`] does all of it on a cluster of its own. `docs/guides/replace.md` tells the story.

mod api_server;
pub mod cluster;
pub mod etcd_lock;
pub mod hashes;
pub mod journal;
pub mod lease;
mod locks;
pub mod node;
pub mod node_view;
pub mod options;
mod patience;
pub mod plan;
pub mod refusals;
pub mod rehearse;
pub mod run;
pub mod session;
pub mod start;
pub mod state;
pub mod steps;
pub mod take_back;
pub mod target;
#[cfg(test)]
mod tests;
mod which_cluster;
