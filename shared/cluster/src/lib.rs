// SPDX-License-Identifier: Apache-2.0

//! Finds, reaches and observes the members of an etcd cluster.

pub mod access;
pub mod completion;
#[cfg(target_os = "linux")]
pub mod cri;
pub mod etcd;
pub mod kubernetes;
pub mod observe;
pub mod postmortem;
