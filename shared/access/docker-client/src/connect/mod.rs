// SPDX-License-Identifier: Apache-2.0

//! Byte streams to an engine, one file per transport.

mod connector;
#[cfg_attr(not(windows), path = "named_pipe_unsupported.rs")]
mod named_pipe;
mod ssh;
mod stream;
mod tcp;
mod tls;
mod unix;

pub(super) use connector::{Connector, TransportError};
pub use stream::TunnelStream;
