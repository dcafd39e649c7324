// SPDX-License-Identifier: Apache-2.0

//! etcd in StatefulSets under the `restricted` Pod Security level, repaired with only a kubeconfig.
//! The shapes `Chart9` and `Chart12` run a stand-in for Bitnami's scripts.

mod charts;
mod faults;
mod interruptions;
mod preflight;
mod refusals;
mod scaling;
pub mod site;
mod way_back;

use lab::Shape::{Chart9, Chart12, HostPath, Kamaji, Karmada, Plain, Quota, Tls};
use lab::{Lab, LabSpec, Scenarios, Shape};
use site::Site;

/// A name, a shape, the number of members and the scenario.
type Case = (&'static str, Shape, usize, fn(&Site<'_>));

const CASES: &[Case] = &[
    ("corrupt-tls", Tls, 3, faults::corrupt),
    ("corrupt-chart9", Chart9, 3, faults::corrupt),
    ("corrupt-chart12", Chart12, 3, faults::corrupt),
    ("wiped-plain", Plain, 3, faults::wiped),
    ("wiped-chart12", Chart12, 3, faults::wiped),
    ("removed-plain", Plain, 3, faults::two_removed),
    ("removed-chart9", Chart9, 3, faults::two_removed),
    ("quorum-chart9", Chart9, 3, faults::lost_quorum),
    ("single-plain", Plain, 1, faults::single),
    ("single-chart12", Chart12, 1, faults::single),
    ("nospace", Quota, 3, faults::nospace),
    ("restart", Chart9, 3, interruptions::restart_and_rollback),
    ("recovery-killed", Plain, 3, interruptions::recovery),
    ("late-writes", Tls, 3, interruptions::late_writes),
    ("refused", Plain, 3, refusals::before_any_change),
    ("pending", Plain, 3, refusals::pod_faults),
    ("preflight", Tls, 3, preflight::predictions),
    ("way-registry", Plain, 1, way_back::registry),
    ("way-admission", Plain, 1, way_back::admission),
    ("way-variables", Plain, 1, way_back::variables),
    ("way-recreation", Plain, 1, way_back::recreation),
    ("way-host-path", HostPath, 1, way_back::host_path),
    ("chart-debug", Chart12, 3, charts::debug_log),
    ("chart-query", Chart12, 3, charts::script_that_needs_a_voter),
    ("chart-karmada", Karmada, 3, charts::shared_client_url),
    ("chart-kamaji", Kamaji, 3, charts::unmounted_certificate),
    ("scale-up", Plain, 3, scaling::up),
    ("scale-zero", Plain, 3, scaling::to_zero_and_back_in_order),
    ("volume", Plain, 1, scaling::nearly_full_volume),
    ("secret", Chart9, 3, refusals::unreadable_secret),
];

#[test]
fn sample() {
    let lab = Lab::temporary(LabSpec::for_stateful_sets("sets", 1)).unwrap();
    let mut scenarios = Scenarios::default();
    for (name, shape, replicas, scenario) in lab::sample(CASES, |it| it.0.to_owned()) {
        scenarios.run(name, || scenario(&Site::new(&lab, name, *shape, *replicas)));
    }
    scenarios.end();
}

#[test]
fn a_member_is_replaced_with_the_pods_on_three_kubeadm_nodes() {
    let lab = Lab::temporary(LabSpec::for_stateful_sets("spread", 3)).unwrap();
    let site = Site::new(&lab, "spread", Tls, 3);
    assert_eq!(site.field("pods", "{.items[*].spec.nodeName}"), "n1 n2 n3");
    site.under_writer(|| {
        site.corrupt(&[1]);
        lab::assert_contains(&site.repair(), "replaced member");
    });
    site.user.expect_health("--fail-on degraded", 0, &[]);
}
