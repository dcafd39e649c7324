// SPDX-License-Identifier: Apache-2.0

//! A short-lived pod on one node in which the helper program runs: the way to a node's files and
//! network with nothing but the API server. What it is made of is pure; `docs/guides/access.md` says which
//! rights it needs.

mod cleanup_list;
mod error;
mod manifest;
mod pod;
mod removal;
mod retry;

pub use error::HelperPodError;
pub use manifest::{HelperPodSpec, PROGRAM, safe_name};
pub use pod::HelperPod;
pub use removal::{remove_all, remove_ended, remove_for_run};
pub use retry::with_retries;
