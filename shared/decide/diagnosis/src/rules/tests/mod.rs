// SPDX-License-Identifier: Apache-2.0

//! Tests the rules on constructed observations, with cases that trigger each rule and cases that
//! almost do.

mod around;
pub(super) mod briefings;
mod catalogue;
mod commands;
mod data;
mod defrag;
pub(super) mod evidence;
mod faults;
mod histories;
mod host_faults;
mod identity;
mod joins;
mod logs;
mod membership;
mod pods;
mod procedures;
mod quorum;
mod reachability;
mod restarts;
mod slowness;
mod start_chain;
mod starts;
pub(super) mod steps;
mod two_faults;
mod whole_cluster;
