// SPDX-License-Identifier: Apache-2.0

//! Renders the catalogue for `explain` and for docs/reference/catalogue.

mod entry;
mod markdown;

pub use entry::{explain, explain_list, wrap};
pub use markdown::catalogue_markdown;
