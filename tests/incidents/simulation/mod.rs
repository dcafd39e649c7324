// SPDX-License-Identifier: Apache-2.0
//! Simulates the processes on the nodes, the network and the clock.

mod agent;
mod clock;
pub mod command;
mod etcd;
mod helper;
mod node;
mod points;
mod port;
mod programs;
mod results;
mod search;
mod server;
mod site;
mod streams;
mod workstation;
mod world;
