// SPDX-License-Identifier: Apache-2.0

//! Lists and creates objects of any kind, and patches their metadata. Nothing here can delete one.

mod api;
mod clock;
mod history;
mod kinds;

pub use api::{Answer, Collection, ObjectApi, View};
pub use clock::Clock;
pub use history::{Deleted, Findings, History, Precision, Unread};
pub use kinds::{Kind, Kinds};
