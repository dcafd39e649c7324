// SPDX-License-Identifier: Apache-2.0

//! Why etcd does not start, starts without its data, or would not start again. `ETCD_START_CASES=a,b` selects rows by a
//! part of their names.

mod docker;
mod kernel;
mod kubeadm;
mod preflight;
mod row;
mod run;
mod site;
mod systemd;
