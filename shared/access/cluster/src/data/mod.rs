// SPDX-License-Identifier: Apache-2.0

//! Compares etcd data wherever it is: on this machine, on a node or in a running member.

mod running;
mod stored;

pub use running::{RunningCluster, ServedData};
pub use stored::StoredData;
