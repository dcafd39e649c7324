// SPDX-License-Identifier: Apache-2.0

//! `kubectl etcd-replace recover` on real clusters with TLS and concurrent writers.
//!
//! A plain run covers the common cases. `ETCD_RECOVER_SCENARIOS` selects others by the start of
//! their names, separated by commas, and `all` selects every one.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod crashes;
mod lost_pages;
mod mistakes;
mod operator;
mod outage;
mod platforms;
mod rancher;
mod random_mistakes;
mod restores;
mod salvage;
mod scenarios;

use lab::Scenarios;

/// The name, whether a plain run includes it, and the scenario.
const SCENARIOS: &[(&str, bool, fn())] = &[
    ("stale-leader", true, scenarios::stale_leader),
    ("two-of-three", true, scenarios::two_of_three_gone_and_back),
    ("corrupt-alone", true, salvage::corrupt_single_member),
    (
        "restored-one",
        true,
        restores::one_node_then_different_backups,
    ),
    (
        "quorum-returns",
        true,
        crashes::quorum_returns_before_the_stop,
    ),
    ("restored-flags", false, restores::with_other_flags),
    ("restored-kept", false, restores::data_that_is_not_discarded),
    (
        "restored-rejoined",
        false,
        restores::rejoined_and_stopped_early,
    ),
    ("kubeadm-restored", false, restores::kubeadm),
    ("salvage-failures", false, salvage::every_failure),
    ("salvage-systemd", false, salvage::systemd),
    ("salvage-kubeadm", false, salvage::kubeadm),
    ("nospace", false, scenarios::nospace_alarm),
    ("three-of-five", false, scenarios::three_of_five_gone),
    ("learner", false, scenarios::learner),
    ("single-member", false, scenarios::single_member),
    ("authentication", false, scenarios::authentication),
    ("lost-midway", false, scenarios::machine_lost_midway),
    ("lost-first", false, scenarios::first_member_lost),
    (
        "lost-first-early",
        false,
        crashes::first_member_lost_before_the_snapshot,
    ),
    ("lost-second", false, mistakes::second_voter_lost),
    ("missing-segment", false, mistakes::missing_segment),
    ("foreign-snapshot", false, mistakes::foreign_snapshot),
    ("moved-member", false, mistakes::moved_member),
    ("full-disk", false, scenarios::full_disk),
    ("ssh", false, scenarios::over_ssh),
    ("rehearsal", false, scenarios::rehearsal),
    ("systemd", false, platforms::systemd),
    ("k3s", false, rancher::k3s),
    ("rke2", false, rancher::rke2),
    ("kubeadm", false, platforms::kubeadm),
    ("undo-swap", false, crashes::rollback_after_the_swap),
    ("kills", false, crashes::killed_at_every_step),
    ("rounds", false, crashes::rounds_beside_a_plain_restore),
    ("random-mistakes", false, random_mistakes::rounds),
];

#[test]
fn scenarios() {
    let selection = std::env::var("ETCD_RECOVER_SCENARIOS");
    let mut scenarios = Scenarios::default();
    for (name, is_default, scenario) in SCENARIOS {
        let is_selected = selection.as_ref().map_or(*is_default, |selection| {
            selection
                .split(',')
                .any(|wanted| wanted == "all" || name.starts_with(wanted))
        });
        if is_selected {
            scenarios.run(name, scenario);
        }
    }
    scenarios.end();
}
