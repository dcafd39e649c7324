// SPDX-License-Identifier: Apache-2.0

//! The facts that the discovery collects about the nodes, whichever access method it uses.

pub mod client_certificate;
mod container_routes;
mod discovered;
mod installation;
pub mod silent_hosts;
mod source_result;

pub use container_routes::{ContainerAddresses, ContainerRoutes};
pub(super) use discovered::advertised_names;
pub use discovered::{DiscoveredNode, DiscoveredNodes};
pub use installation::Installation;
pub use source_result::{SourceResult, message_with_source};
