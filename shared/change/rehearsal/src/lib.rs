// SPDX-License-Identifier: Apache-2.0

//! Creates and damages a disposable cluster in Docker, on which an operation can be rehearsed.

mod certificates;
mod cleanup;
mod cluster;
mod cluster_spec;
mod damage;
mod directory;
mod docker;
mod error;
mod fault;
mod fill;
mod image;
mod leftovers;
mod names;
mod one_shot;
mod rehearsal;
mod report;
mod request;
mod restore;
mod tar_file;
mod timings;

pub use cleanup::{Removed, disable_restarts, removal_commands, remove};
pub use cluster_spec::ClusterSpec;
pub use directory::{RehearsalDirectory, rehearsals_directory};
pub use docker::local_engine;
pub use error::RehearsalError;
pub use image::{DEFAULT_IMAGE, ImageChoice, choose_image};
pub use leftovers::{Leftovers, leftovers};
pub use names::new_id;
pub use rehearsal::{Rehearsal, RehearsalOptions};
pub use report::{REPORT_SCHEMA, Report, StepTime};
