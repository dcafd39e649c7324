// SPDX-License-Identifier: Apache-2.0

//! Compares etcd data wherever it is: on this machine, on a node or in a running member.

mod input;
mod members;
mod remains;
mod running;
mod stored;

pub use input::LocalInput;
pub use members::{Effort, compare_learner};
pub use remains::MemberRemains;
pub(crate) use remains::member_files;
pub use running::{RunningCluster, ServedData, split_node_path};
pub use stored::StoredData;
