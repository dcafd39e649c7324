// SPDX-License-Identifier: Apache-2.0

//! Reads the members, their files and their locks. It changes nothing.

pub(super) mod fence;
pub(super) mod member;
pub(super) mod other_run;
pub(super) mod records;
pub(super) mod survey;
pub(super) mod takeover;
