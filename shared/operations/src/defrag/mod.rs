// SPDX-License-Identifier: Apache-2.0

//! `defrag`: frees space in the members' databases, and clears a NOSPACE alarm.

mod operation;
mod report;
mod space;
mod steps;

pub use operation::Defrag;
