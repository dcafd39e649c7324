// SPDX-License-Identifier: Apache-2.0

//! The whole replacement on a cluster of our own making, which is broken the same way first.
//!
//! Pure: [`likeness`](Likeness) (what to be like), `request`, `damage`, `timings`, the report.
//! Effects: everything that ends in a call to the engine, held together by [`Rehearsal`].

mod cleanup;
mod cluster;
mod damage;
mod engine;
mod error;
mod fault;
mod fill;
mod folder;
mod image;
mod leftovers;
mod likeness;
mod names;
mod once;
mod rehearsal;
mod report;
mod request;
mod restore;
mod tar_file;
mod timings;

pub use cleanup::{Removed, remove, remove_by_hand, stay_down};
pub use engine::local_engine;
pub use error::RehearsalError;
pub use folder::{Folder, rehearsals_folder};
pub use image::{DEFAULT_IMAGE, ImageChoice, choose_image};
pub use leftovers::{Leftovers, leftovers};
pub use likeness::Likeness;
pub use names::new_id;
pub use rehearsal::{Rehearsal, Wishes};
pub use report::{REPORT_SCHEMA, Report, StepTime};
