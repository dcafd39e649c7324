// SPDX-License-Identifier: Apache-2.0

//! etcd's own API: gRPC over tonic with hand-declared messages, and its HTTP pages.
//!
//! Own messages instead of a generated client: no `protoc` at build time, the member list can be
//! asked linearizably, each member is dialled by itself, and every failure keeps its type.

mod certificate;
mod client;
pub mod config;
mod dial;
mod endpoint;
mod error;
mod error_recorder;
mod http;
mod metrics;
mod status_alarms;
mod tls_probe;
pub mod wire;

/// For implementations of [`StreamFactory`].
pub use async_trait::async_trait;
pub use certificate::certificate_facts;
pub use client::{EtcdClient, SnapshotStream};
pub use dial::{Connection, Dialer, Stream, StreamFactory};
pub use endpoint::{Endpoint, is_loopback_or_wildcard};
pub use error::EtcdError;
pub use http::{HttpConnection, HttpPage};
pub use metrics::parse as parse_metrics;
pub use status_alarms::alarms_of;
pub use tls_probe::{TlsProbe, Trust};
