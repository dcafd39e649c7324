// SPDX-License-Identifier: Apache-2.0

//! etcd's own API: gRPC over tonic with hand-declared messages, and its HTTP pages.
//!
//! Own messages instead of a generated client: no `protoc` at build time, the member list can be
//! asked linearizably, each member is dialled by itself, and every failure keeps its type.

mod certificate;
mod client;
mod dial;
mod endpoint;
mod error;
mod http;
mod metrics;
mod tls_probe;
mod watched;
pub mod wire;

/// For implementations of [`StreamFactory`].
pub use async_trait::async_trait;
pub use certificate::certificate_facts;
pub use client::{EtcdClient, SnapshotStream};
pub use dial::{Connection, Dialer, Stream, StreamFactory};
pub use endpoint::Endpoint;
pub use error::EtcdError;
pub use http::{HttpConnection, HttpPage};
pub(crate) use metrics::parse as parse_metrics;
pub use tls_probe::{TlsProbe, Trust};
