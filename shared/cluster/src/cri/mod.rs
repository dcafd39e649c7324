// SPDX-License-Identifier: Apache-2.0

//! The container runtime interface of this machine, as far as one question needs it: does a container run?

mod runs;
mod wire;

pub use runs::{SOCKETS, runs};
