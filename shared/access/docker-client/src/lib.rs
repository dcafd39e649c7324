// SPDX-License-Identifier: Apache-2.0

//! A client of the Docker Engine API.
//!
//! [`resolve()`] selects an engine as the docker CLI does, and [`Engine`] calls it. bollard makes
//! the calls, except those that inspect objects or create containers. These use raw JSON, because
//! bollard's types drop unknown fields and reject unknown values.

mod api_version;
mod archive;
mod attach;
mod connect;
mod containers;
mod context;
mod context_names;
mod engine;
mod error;
mod failure;
mod frames;
mod host;
mod lifecycle;
mod log_lines;
mod networks_volumes;
mod pull;
mod request;
mod resolve;
mod tar_entries;

pub use api_version::ApiVersion;
pub use connect::TunnelStream;
pub use containers::ListFilter;
pub use context_names::context_names;
pub use engine::{Engine, Reply, escape_segment};
pub use error::{EngineError, if_exists};
pub use host::DockerHost;
pub use lifecycle::CreatedContainer;
pub use log_lines::{LogLine, LogStream};
pub use resolve::{Endpoint, EngineOptions, Environment, ResolvedEngine, resolve};
pub use tar_entries::{ArchiveEntry, EntryKind};
