// SPDX-License-Identifier: Apache-2.0

//! `kubectl etcd-replace recover` on real clusters with TLS and concurrent writers.

mod crashes;
mod lost_pages;
mod mistakes;
mod operator;
mod outage;
mod platforms;
mod restores;
mod salvage;
mod scenarios;
mod service_settings;
mod without_log;

#[test]
fn sample() {
    lab::run_sample(&[
        ("forced-out", mistakes::forced_out),
        ("missing-segment", mistakes::missing_segment),
        ("foreign-snapshot", mistakes::foreign_snapshot),
        ("moved-member", mistakes::moved_member),
        ("restored-flags", restores::with_other_flags),
        ("restored-kept", restores::data_that_is_not_discarded),
        ("restored-rejoined", restores::rejoined_and_stopped_early),
        ("salvage-failures", salvage::every_failure),
        ("salvage-systemd", salvage::systemd),
        ("authentication", scenarios::authentication),
        ("full-disk", scenarios::full_disk),
        ("rehearsal", scenarios::rehearsal),
        ("styles-of-units", platforms::systemd),
        ("undo-swap", crashes::rollback_after_the_swap),
        ("rounds", crashes::rounds_beside_a_plain_restore),
    ]);
}

#[test]
fn sample_on_kubeadm() {
    lab::run_sample(&[
        ("open-watch", platforms::kubeadm),
        ("moved-manifests", platforms::kubeadm_with_moved_manifests),
        ("restored-pod", restores::kubeadm),
        ("salvage-pod", salvage::kubeadm),
    ]);
}
