// SPDX-License-Identifier: Apache-2.0

//! Checks the files of the members that do not serve. The result decides their repair, whatever etcd has logged.

mod check;
mod container;
mod copy;
mod download;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;

pub(crate) use check::{check_members, check_on};
pub(crate) use container::{engine, start_reader};
