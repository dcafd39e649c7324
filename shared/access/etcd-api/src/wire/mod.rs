// SPDX-License-Identifier: Apache-2.0

//! The messages and fields of etcd's gRPC API that this project uses. The field numbers are from
//! api/etcdserverpb/rpc.proto and api/mvccpb/kv.proto, and have not changed since 3.0. Older servers
//! omit newer fields.

mod cluster;
mod header;
mod kv;
mod lease;
mod maintenance;
mod watch;

pub use cluster::*;
pub use header::*;
pub use kv::*;
pub use lease::*;
pub use maintenance::*;
pub use watch::*;
