// SPDX-License-Identifier: Apache-2.0

//! The catalogue as text for people: one entry, the list, the pages of docs/reference/catalogue.

mod entry;
mod markdown;

pub(crate) use entry::wrap;
pub use entry::{explain, explain_list};
pub use markdown::catalogue_markdown;
