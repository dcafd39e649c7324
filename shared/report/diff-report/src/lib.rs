// SPDX-License-Identifier: Apache-2.0

//! Describes how two sets of etcd data differ, by the names of their keys. It never has a value.

mod difference;
mod groups;
mod text;

pub use difference::{Difference, Side};
