// SPDX-License-Identifier: Apache-2.0

//! A simulated cluster, on which every operation is interrupted at every point.
//!
//! The members are stand-ins that speak etcd's gRPC API over in-memory streams, and the nodes keep
//! their files in memory. Everything else is the real code. The stand-ins run no programs, so the
//! replay of a log is only tested in the lab.

mod backend;
mod etcd;
mod incidents;
mod interruptions;
mod node;
mod world;

pub use backend::Simulator;
pub use world::World;
