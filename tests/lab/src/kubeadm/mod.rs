// SPDX-License-Identifier: Apache-2.0

//! A kubeadm cluster with stacked etcd, real kubelets and static pods.
//! See `docs/development/lab.md`.

mod balancer;
mod bring_up;
mod control_plane;
mod documents;
mod etcd_growth;
mod heal;
mod images;
mod kubelet;
mod manifest;
mod pod_network;
mod release;
mod runtime;
mod static_pod;

pub(crate) use bring_up::{bring_up, take_golden};
pub(crate) use control_plane::ControlPlane;
pub use control_plane::KubeletEndpoint;
pub(crate) use heal::{heal, power_cycle};
pub use images::pause_tar;
pub(crate) use images::{etcd_image, load_image, use_etcd};
pub(crate) use manifest::run_changed;
pub(crate) use static_pod::StaticPod;
