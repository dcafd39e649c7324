// SPDX-License-Identifier: Apache-2.0

//! `undelete`: creates deleted objects again through the API server, from its history or from etcd's files.

mod advice;
mod commands;
mod completion;
mod create;
mod files;
mod history;
mod manifests;
mod merge;
mod next_steps;
mod operation;
mod ownership;
mod plan;
mod planning;
mod presence;
mod question;
mod refusals;
mod remains;
mod report;
mod request;
mod saved;
mod saving;
mod search;
mod source;
mod taken;
mod volumes;

pub(crate) use advice::return_commands;
pub use completion::{namespace_candidates, object_candidates};
pub use manifests::Manifests;
pub use operation::Undeletion;
pub use recreation::{LabelSelector, Window};
pub use request::{Namespaces, OlderValues, Request};
pub use saving::Saving;
