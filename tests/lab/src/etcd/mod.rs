// SPDX-License-Identifier: Apache-2.0

//! The etcd cluster: one container per member, run exactly as RKE1 runs it.

mod client;
mod connection;
mod container;
mod gateway;
mod golden;
mod image;
mod pki;
mod seed;
mod spec;

pub use client::Member;
pub use connection::Connection;
pub use container::{ContainerState, initial_cluster};
pub use gateway::Gateway;
pub use pki::foreign_ca;
pub use spec::{EtcdSpec, Image};

pub(crate) use client::EtcdCtl;
pub(crate) use container::EtcdContainer;
pub(crate) use golden::Golden;
pub(crate) use image::{import, tar as image_tar, tar_of};
pub(crate) use pki::{CertificateFor, Pki};
pub(crate) use seed::seed;
