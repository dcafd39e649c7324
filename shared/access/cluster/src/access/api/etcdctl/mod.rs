// SPDX-License-Identifier: Apache-2.0

//! Queries etcd with the etcdctl in its pods. This works for images without a shell, from which no
//! certificate can be read.

mod command;
mod failure;
mod json;
mod metrics_port;
mod runner;

pub(crate) use metrics_port::RANCHER_METRICS_URL;
pub use runner::{EtcdctlAnswers, PodEtcdctl};
