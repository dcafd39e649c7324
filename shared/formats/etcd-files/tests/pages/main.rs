// SPDX-License-Identifier: Apache-2.0

//! Tests on generated files: valid data is read back exactly, damage is found, and no input causes
//! a panic, an endless loop or unbounded memory use.

#![allow(clippy::unwrap_used, reason = "in a test a panic is the report")]

mod corpus;
mod cost;
mod data_dir;
mod gaps;
mod hostile;
mod layout;
mod member;
mod mutate;
mod names;
mod properties;
mod rebuild;
mod restored;
mod salvaged;
mod summary;
mod writer;
