// SPDX-License-Identifier: Apache-2.0

//! `repair`, `restart`, `defrag` and backups on real clusters. The tests run the commands that are printed.
//!
//! `ETCD_MAINTENANCE_SOAK` selects longer scenarios instead, separated by commas.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod access;
mod advice;
mod backups;
mod data;
mod docker;
mod filling;
mod full_quota;
mod interrupted;
mod kubeadm;
mod leader;
mod old_copies;
mod passwords;
mod pauses;
mod plain;
mod quota;
mod repair;
mod repair_site;
mod restart;
mod setups;
mod slow_link;
mod stop;
mod systemd;
mod top;

use lab::setup::EtcdRelease;

#[test]
fn a_full_database_is_cleared() {
    let Ok(selection) = std::env::var("ETCD_MAINTENANCE_SOAK") else {
        return systemd::full_database();
    };
    let mut scenarios = lab::Scenarios::default();
    for name in selection.split(',') {
        let scenario = match name {
            "kubeadm" => kubeadm::only_a_kubeconfig,
            "filling" => filling::until_the_quota_is_full,
            "fragmented" => docker::fragmented,
            "archives" => backups::resumed_and_rehearsed,
            "k3s" => backups::k3s,
            "passwords" => || passwords::all(&EtcdRelease::Bookworm),
            "election" => pauses::a_long_election,
            "plain" => plain::the_disk_and_the_final_size_are_checked,
            "pause" => pauses::a_long_pause,
            "quota-systemd" => quota::systemd,
            "quota-docker" => quota::docker,
            "quota-single" => quota::single_container,
            "repair-pairs" => repair::seeded_pairs,
            "repair-kubeadm" => repair::kubeadm,
            "shrink" => kubeadm::shrink,
            other => panic!("there is no scenario {other}"),
        };
        scenarios.run(name, scenario);
    }
    scenarios.end();
}

#[test]
fn a_cluster_is_recovered_from_a_zip_that_recover_found() {
    backups::found_on_the_nodes();
}

#[test]
fn passwords_work_with_a_learner_and_without_a_quorum() {
    passwords::all(&EtcdRelease::Sid);
}

#[test]
fn a_second_run_is_refused_during_the_alarm() {
    pauses::a_second_run_is_refused_during_the_alarm();
}
