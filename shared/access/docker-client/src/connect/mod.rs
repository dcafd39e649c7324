// SPDX-License-Identifier: Apache-2.0

//! Byte streams to an engine, which bollard uses through its custom transport.
//!
//! bollard's own connections cannot carry the raw JSON calls, which every address needs. Its TLS
//! also cannot skip verification or use the system's CAs, and its ssh ignores a socket path.

mod connector;
#[cfg(windows)]
mod named_pipe;
#[cfg(unix)]
mod ssh;
mod stream;
mod tls;

pub(super) use connector::Connector;
pub use stream::TunnelStream;
