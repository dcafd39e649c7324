// SPDX-License-Identifier: Apache-2.0

//! A temporary pod that runs the node helper. It gives access to a node's files and network through the
//! API server alone. `docs/reference/access.md` lists the permissions that it needs.

mod cleanup_list;
mod error;
pub(crate) mod manifest;
mod pod;
mod removal;
mod retry;

pub use error::HelperPodError;
pub use manifest::{HelperPodSpec, PROGRAM, safe_name};
pub use pod::HelperPod;
pub use removal::{remove_all, remove_ended, remove_for_run};
pub use retry::with_retries;
