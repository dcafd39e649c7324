// SPDX-License-Identifier: Apache-2.0

//! The procedures that are printed for each distribution. The plugins never run them.

mod canonical;
mod etcd_operator;
mod etcdadm;
mod k0s;
mod kops;
mod kubeadm;
mod kubespray;
mod lasting_quota;
mod openshift;
mod operator;
mod procedures;
pub mod rancher;
mod restore;
mod rke1;
mod situation;
mod stateful_set;
mod talos;

pub use procedures::{HasProcedures, MemberProcedures, Procedures};
pub use restore::restore_snapshot;
pub use situation::{MemberLocation, RemovalContext, RepairContext};
