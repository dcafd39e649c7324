// SPDX-License-Identifier: Apache-2.0

//! Backups of real kubeadm clusters, whose API servers encrypt with each of the three ciphers.

mod accidents;
mod applications;
mod hours_later;
mod moments;
mod restore;
mod shop;
mod site;
mod undelete;

/// The first tier has time for one cluster only.
#[test]
fn one_cluster() {
    let site = site::Site::up("backups", 1, None);
    site.encrypt(site::KEY);
    undelete::a_namespace_returns(&site);
    restore::onto_its_own_cluster(&site);
}
