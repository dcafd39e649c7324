// SPDX-License-Identifier: Apache-2.0

//! Incidents on three systemd members, repaired by following the advice. The checker uses none of the product's code.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod event;
mod files;
mod forced;
mod gate;
mod generator;
mod known;
mod ledger;
mod operator;
mod screen;
mod site;

/// `ETCD_INCIDENT_SEEDS` selects seeds and ranges, such as `0-99` or `4,17`. `ETCD_INCIDENT_PLUGINS` names a
/// directory with other plugins to test.
#[test]
fn seeded() {
    let selection = std::env::var("ETCD_INCIDENT_SEEDS").unwrap_or_else(|_| "0-3".to_owned());
    let mut scenarios = lab::Scenarios::default();
    for part in selection.split(',') {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        for seed in first.parse::<u64>().unwrap()..=last.parse().unwrap() {
            scenarios.run(&format!("seed {seed}"), || {
                let mut random = fastrand::Rng::with_seed(seed);
                let (name, events) = (format!("seed{seed}"), generator::incident(&mut random));
                let mut site = match seed % 4 {
                    3 => site::Site::on(lab::ServiceLab::grown(&name, 3).unwrap(), &events),
                    _ => site::Site::after(&name, &events),
                };
                site.begins_with_recover = random.u8(..3) == 0;
                site.repair_and_check(|count| random.usize(..count));
            });
        }
    }
    scenarios.end();
}
