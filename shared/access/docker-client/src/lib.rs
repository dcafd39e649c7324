// SPDX-License-Identifier: Apache-2.0

//! A client of the Docker Engine API.
//!
//! [`resolve()`] selects an engine as the docker CLI does, and [`Engine`] calls it. Inspect data
//! stays raw JSON so that no field is lost. That is also why it uses no typed client library.

mod api_version;
mod archive;
mod attach;
mod connect;
mod containers;
mod context;
mod context_names;
mod engine;
mod error;
mod frames;
mod host;
mod http_client;
mod lifecycle;
mod log_lines;
mod networks_volumes;
mod pull;
mod resolve;
mod tar_entries;

pub use api_version::ApiVersion;
pub use connect::TunnelStream;
pub use containers::ListFilter;
pub use context_names::context_names;
pub use engine::{Engine, Reply, escape_segment};
pub use error::EngineError;
pub use host::DockerHost;
pub use lifecycle::{CreatedContainer, ExitState};
pub use log_lines::{LogLine, LogStream};
pub use resolve::{Endpoint, EngineOptions, Environment, ResolvedEngine, resolve};
pub use tar_entries::{ArchiveEntry, EntryKind};
