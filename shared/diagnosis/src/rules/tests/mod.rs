// SPDX-License-Identifier: Apache-2.0

//! The rules, over observations built by hand: every rule with a case and a near miss.

mod around;
mod catalogue;
mod commands;
mod data;
mod defrag;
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
mod slowness;
