// SPDX-License-Identifier: Apache-2.0

//! Merges the access flags with the environment and the context's settings file.

mod context_file;
mod context_flags;
pub(super) mod context_owner;
pub mod disposable;
pub mod endpoints;
mod environment;
pub(super) mod kubernetes_ca;
mod load;
mod merge;
pub mod named;
mod password;

pub use context_file::ContextFile;
pub use disposable::DisposableCluster;
pub use environment::Environment;
pub use load::{kube_options, settings, settings_for_change};
pub(super) use merge::override_tls;
pub use merge::{Login, Origin, Settings, targets_kube_context};
pub use named::NamedTargets;
pub use password::prompt_for_password;
