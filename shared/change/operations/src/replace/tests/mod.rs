// SPDX-License-Identifier: Apache-2.0
//! Tests the decisions of a replacement on constructed states, without a cluster.

//! The pure parts over worlds made by hand.

mod advice;
mod certificates;
mod fixtures;
mod hashes;
mod no_node;
mod plans;
mod refusals;
mod start;
mod target;
mod two_clusters;
mod verify;
