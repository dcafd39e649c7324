// SPDX-License-Identifier: Apache-2.0

//! Logs in to a node with the user's own `ssh` and starts the node helper there as root.

mod destination;
mod error;
mod login;

pub(crate) use destination::Destination;
pub(crate) use login::log_in;
