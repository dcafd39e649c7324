// SPDX-License-Identifier: Apache-2.0

//! Both plugins over `--ssh`, against real sshd, sudo, Docker and etcd. TCP forwarding is off.
//! Static pods over ssh are covered in `etcd_kubeadm`.

mod login;
mod replacement;
mod settings;
mod terminal;
mod workstation;
