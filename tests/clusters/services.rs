// SPDX-License-Identifier: Apache-2.0

//! Both plugins on members that a real systemd runs. RKE2 and k3s are stand-ins, unless `LAB_K3S_BINARY` or
//! `LAB_RKE2_BINARY` names the real one.

// A failed test shows what the plugins printed.

mod hardened;
mod helper;
mod operator;
mod probes;
mod rancher;
mod rancher_faults;
mod rancher_incidents;
mod rancher_restore;
mod successor;
mod units;
