// SPDX-License-Identifier: Apache-2.0

//! Finds where a cluster runs etcd. `observe` lists the API objects, and each file in `source`
//! recognises one kind of deployment in them.

mod hosted;
mod node_names;
mod observe;
mod source;
mod sources;
#[cfg(test)]
mod tests;

pub(crate) use hosted::etcd_stateful_sets;
pub use hosted::{hosted_clusters, hosted_clusters_for_completion};
pub use node_names::etcd_node_names;
pub use observe::{ApiDiscovery, Selection, observe};
