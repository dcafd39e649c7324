// SPDX-License-Identifier: Apache-2.0

//! Errors and text formatting that every crate uses, without I/O.

pub mod error;
pub mod human;
pub mod list;
pub mod log;
pub mod plugin;
mod powershell;
pub mod retry;
pub mod secret;
pub mod shell;
pub mod stamp;
pub mod stop_flag;
pub mod table;
pub mod terminal;
pub mod url;
pub mod wrap;
pub mod yaml;
