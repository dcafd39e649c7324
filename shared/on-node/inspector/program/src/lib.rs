// SPDX-License-Identifier: Apache-2.0

//! The questions about etcd's files that the inspector answers on a node. It changes none of those files.
//!
//! The plugin that embeds the binary is its only caller, so the JSON has no stable format.

#[cfg(target_os = "linux")]
mod next_start;
mod queries;
pub mod transfer;
mod trial;

pub use queries::*;
pub use trial::{Account, Trial, TrialEnd};

pub type Error = Box<dyn std::error::Error + Send + Sync>;

pub trait Query: serde::Serialize + Send + 'static {
    type Answer: serde::de::DeserializeOwned + Send + 'static;
    /// The inspector's first argument.
    const NAME: &'static str;

    fn answer(self) -> Result<Self::Answer, Error>;
}
