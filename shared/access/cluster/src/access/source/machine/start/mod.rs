// SPDX-License-Identifier: Apache-2.0

//! Follows the chain that starts a member: definition, supervisor, runtime, program, mounts and process.

mod chain;
mod definition;
mod evidence;
mod kubelet;
mod mounts;
mod other_data;
mod pod_errors;
mod service;
mod static_pod;

pub(super) use chain::follow;
pub(super) use definition::remaining_settings;
pub(crate) use evidence::recognize;
pub use kubelet::kubelet_break;
