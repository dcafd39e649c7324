// SPDX-License-Identifier: Apache-2.0

//! A client for etcd's gRPC and HTTP APIs, and functions that interpret a server's configuration.
//!
//! The gRPC calls are those of `etcd-client`. This crate dials each member separately, also through a tunnel,
//! and classifies the errors.

mod abandon;
mod certificate;
mod client;
pub mod config;
mod dial;
mod endpoint;
mod error;
mod error_recorder;
mod http;
mod metrics;
mod pin;
mod plain_http;
mod silent_ports;
mod status_alarms;
mod tls_probe;

/// For implementations of [`StreamFactory`].
pub use async_trait::async_trait;
pub use certificate::{certificate_facts, common_name};
pub use client::{EtcdClient, SnapshotStream};
pub use dial::{Connection, Dialer, Stream, StreamFactory, Tcp};
pub use endpoint::{Endpoint, is_loopback_or_wildcard};
pub use error::EtcdError;
pub use etcd_client::proto::{
    PbKeyValue as KeyValue, PbRangeResponse as RangeResponse, PbWatchResponse as WatchResponse,
};
pub use etcd_client::{Compare, CompareOp, GetOptions, PutOptions, Txn, TxnOp};
pub use http::{HttpConnection, HttpPage};
pub use metrics::parse as parse_metrics;
pub use pin::PinnedTransaction;
pub use plain_http::PlainHttp;
pub use silent_ports::SilentPorts;
pub use status_alarms::alarms_from_status;
pub use tls_probe::{TlsProbe, Trust};
