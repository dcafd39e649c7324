// SPDX-License-Identifier: Apache-2.0

//! `kubectl etcd-replace recover` on real clusters with TLS and concurrent writers.
//!
//! The common cases are separate tests. `ETCD_RECOVER_SCENARIOS` selects others by the start of
//! their names, separated by commas, and `all` selects every one.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod afterwards;
mod crashes;
mod disputed;
mod lost_pages;
mod mistakes;
mod operator;
mod outage;
mod platforms;
mod releases;
mod repeats;
mod restores;
mod salvage;
mod scenarios;
mod service_settings;
mod without_log;

use lab::Scenarios;

/// Without a selection, only the first runs.
const SCENARIOS: &[(&str, fn())] = &[
    ("forced-out", mistakes::forced_out),
    ("restored-flags", restores::with_other_flags),
    ("restored-kept", restores::data_that_is_not_discarded),
    ("restored-rejoined", restores::rejoined_and_stopped_early),
    ("restored-emptied", restores::beside_a_wiped_member),
    ("kubeadm-stopped", platforms::kubeadm_with_moved_manifests),
    ("kubeadm-restored", restores::kubeadm),
    ("salvage-failures", salvage::every_failure),
    ("salvage-systemd", salvage::systemd),
    ("salvage-kubeadm", salvage::kubeadm),
    ("nospace", scenarios::nospace_alarm),
    ("three-of-five", scenarios::three_of_five_gone),
    ("learner", scenarios::learner),
    ("single-member", scenarios::single_member),
    ("authentication", scenarios::authentication),
    ("lost-midway", scenarios::machine_lost_midway),
    ("lost-first", scenarios::first_member_lost),
    (
        "lost-first-early",
        crashes::first_member_lost_before_the_snapshot,
    ),
    ("lost-second", mistakes::second_voter_lost),
    ("missing-segment", mistakes::missing_segment),
    ("foreign-snapshot", mistakes::foreign_snapshot),
    ("moved-member", mistakes::moved_member),
    ("full-disk", scenarios::full_disk),
    ("ssh", scenarios::over_ssh),
    ("rehearsal", scenarios::rehearsal),
    ("systemd", platforms::systemd),
    ("kubeadm", platforms::kubeadm),
    ("undo-swap", crashes::rollback_after_the_swap),
    ("kills", crashes::killed_at_every_step),
    ("rounds", crashes::rounds_beside_a_plain_restore),
];

#[test]
fn scenarios() {
    let selection = std::env::var("ETCD_RECOVER_SCENARIOS").unwrap_or("forced-out".to_owned());
    let mut scenarios = Scenarios::default();
    for (name, scenario) in SCENARIOS {
        let mut wanted = selection.split(',');
        if wanted.any(|wanted| wanted == "all" || name.starts_with(wanted)) {
            scenarios.run(name, scenario);
        }
    }
    scenarios.end();
}
