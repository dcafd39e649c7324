// SPDX-License-Identifier: Apache-2.0

//! Members that systemd runs: the etcd binary itself, or an RKE2 or k3s server.
//!
//! A replacement edits none of the operator's files, and adds two drop-ins instead. The *guard* keeps the
//! stopped unit from starting, and the *join* drop-in holds the settings for joining the cluster. Both are
//! in `/etc`, so they survive a reboot, and they show how far an interrupted replacement got.

mod bypass;
mod checks;
mod control;
mod drop_ins;
mod dynamic_user;
mod kind;
mod manager;
mod peer_settings;
mod quota;
mod rancher;
mod readiness;
mod state;
mod view;

pub use kind::SystemdService;
