// SPDX-License-Identifier: Apache-2.0

//! Identifies lost data. It searches damaged and unlinked pages for records in the unreachable key
//! ranges, and then excludes those that the tree still provides.

mod found_records;
mod leaves;
mod lost;
mod readable;
mod search;
mod unlinked;

pub(crate) use lost::find_lost_data;
pub(crate) use unlinked::{visit_all_leaves, visit_unlinked_records};
