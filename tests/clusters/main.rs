// SPDX-License-Identifier: Apache-2.0

//! The plugins on real clusters. `.config/nextest.toml` selects and schedules the tests by module.

#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr)]

mod backups;
mod fleet;
mod health;
mod kubeadm;
mod labs;
mod maintenance;
mod procedures;
mod recover;
mod replace;
mod scripts;
mod services;
mod slow;
mod ssh;
mod start;
mod statefulsets;
mod talos;
mod verbose;
mod workstations;
