// SPDX-License-Identifier: Apache-2.0

//! Why etcd does not start, starts without its data, or would not start again.

mod docker;
mod kernel;
mod kubeadm;
mod preflight;
mod row;
mod run;
mod site;
mod systemd;
