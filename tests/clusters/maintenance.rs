// SPDX-License-Identifier: Apache-2.0

//! `repair`, `restart`, `defrag` and backups on real clusters. The tests run the commands that are printed.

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
mod restart;
mod schedule;
mod setups;
mod slow_link;
mod stop;
mod systemd;
mod top;

use lab::setup::EtcdRelease;

#[test]
fn a_full_database_is_cleared() {
    systemd::full_database();
}

#[test]
fn sample() {
    lab::run_sample(&[
        ("fragmented", docker::fragmented),
        ("archives", backups::resumed_and_rehearsed),
        ("k3s-backups", backups::k3s),
        ("passwords", || passwords::all(&EtcdRelease::Bookworm)),
        ("long-election", pauses::a_long_election),
        ("long-pause", pauses::a_long_pause),
        (
            "plain-process",
            plain::the_disk_and_the_final_size_are_checked,
        ),
        ("quota-systemd", quota::systemd),
        ("quota-docker", quota::docker),
        ("quota-single", quota::single_container),
    ]);
}

#[test]
fn sample_on_kubeadm() {
    lab::run_sample(&[
        ("only-a-kubeconfig", kubeadm::only_a_kubeconfig),
        ("filling", filling::until_the_quota_is_full),
        ("repair-pods", repair::kubeadm),
        ("shrink", kubeadm::shrink),
    ]);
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
