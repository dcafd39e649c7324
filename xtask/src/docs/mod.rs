// SPDX-License-Identifier: Apache-2.0

//! What is generated from data and command trees: one file per kind, listed in `pages.rs`.

#[cfg(test)]
mod advised_flags;
mod command;
#[cfg(test)]
mod command_lines;
mod completions;
#[cfg(test)]
mod links;
mod man;
mod page;
mod pages;
mod refusals;

pub use command::Docs;
