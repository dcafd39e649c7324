// SPDX-License-Identifier: Apache-2.0

//! Each file exports one `FAMILY` of rules, except `bottlenecks` and `links`, which belong to `slowness`,
//! and `storage`, which belongs to `logs`.

pub mod access;
pub mod addresses;
pub mod alarms;
pub mod bottlenecks;
pub mod certificates;
pub mod clock;
pub mod consistency;
pub mod disk;
pub(crate) mod dormant;
pub mod expiry;
pub mod files;
pub mod growth;
pub mod health_pages;
pub mod identity;
pub mod kubelet;
pub mod kubernetes;
pub mod learners;
pub mod leftovers;
pub mod links;
pub mod load;
pub mod logs;
pub mod manifests;
pub mod membership;
pub mod pods;
pub mod process;
pub mod quorum_loss;
pub mod reachability;
pub mod safeguards;
pub mod servers;
pub mod slowness;
pub mod space;
pub mod start;
pub(super) mod start_rules;
pub mod stateful_set;
pub mod storage;
pub mod versions;
