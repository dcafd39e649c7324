// SPDX-License-Identifier: Apache-2.0

//! Runs every operation that changes a cluster.
//!
//! An [`Operation`] is a list of [`Step`]s with its refusals and its rollback. The engine does the
//! rest: it shows the plan, asks for confirmation, writes the journal, keeps the locks alive, handles
//! Ctrl-C, shows progress and prints the report. [`command`] has the entry points.

mod changes;
mod cluster;
pub mod command;
mod context;
pub mod definition;
pub mod endpoints;
pub mod exit;
mod failure;
pub mod interrupt;
pub mod lock;
mod operation;
mod options;
pub mod output;
mod plan;
mod poll;
pub mod presenter;
mod progress;
mod report;
pub mod run;
mod scope;
pub mod target;

pub use base::stamp::stamp;
pub use cluster::Cluster;
pub use context::{Context, Environment};
pub use failure::{Failure, refuse};
pub use journal::{self, Choices, Kind, StepId};
pub use operation::{Operation, Step, StepText, Steps};
pub use options::Options;
pub use plan::{PlannedStep, Preview, Summary, Table};
pub use poll::poll;
pub use report::Report;
pub use scope::{Scope, no_lock_refusal};
