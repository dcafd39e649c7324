// SPDX-License-Identifier: Apache-2.0

//! A client for etcd's gRPC and HTTP APIs, and functions that interpret a server's configuration.
//!
//! The messages are declared here instead of generated, so the build needs no `protoc`. The client also
//! supports a linearizable member list, dials each member separately and returns typed errors.

mod certificate;
mod client;
pub mod config;
mod dial;
mod endpoint;
mod error;
mod error_recorder;
mod http;
mod metrics;
mod silent_ports;
mod status_alarms;
mod tls_probe;
pub mod wire;

/// For implementations of [`StreamFactory`].
pub use async_trait::async_trait;
pub use certificate::certificate_facts;
pub use client::{EtcdClient, SnapshotStream};
pub use dial::{Connection, Dialer, Stream, StreamFactory, Tcp};
pub use endpoint::{Endpoint, is_loopback_or_wildcard};
pub use error::EtcdError;
pub use http::{HttpConnection, HttpPage};
pub use metrics::parse as parse_metrics;
pub use silent_ports::SilentPorts;
pub use status_alarms::alarms_from_status;
pub use tls_probe::{TlsProbe, Trust};
