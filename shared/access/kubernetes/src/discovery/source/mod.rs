// SPDX-License-Identifier: Apache-2.0

//! Each module recognises one kind of etcd deployment in the API objects.

pub(super) mod external;
pub(super) mod kops;
pub(super) mod kubeadm;
pub(super) mod node_service;
pub(super) mod none;
pub(super) mod openshift;
pub(super) mod other_pods;
pub(super) mod rke2;
pub(super) mod talos;
