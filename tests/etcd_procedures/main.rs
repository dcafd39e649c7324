// SPDX-License-Identifier: Apache-2.0

//! Incidents whose cure is a procedure that health prints. The tests paste its commands unchanged.
//!
//! `ETCD_PROCEDURES_SOAK` selects longer scenarios instead, separated by commas.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod kubeadm;
mod operator;
mod remedies;
mod starts;
mod systemd;

#[test]
fn the_printed_commands_repair_the_cluster() {
    let Ok(selection) = std::env::var("ETCD_PROCEDURES_SOAK") else {
        return systemd::one_moved_then_restored_separately();
    };
    let mut scenarios = lab::Scenarios::default();
    for name in selection.split(',') {
        let scenario = match name {
            "all-moved" => systemd::expired_then_all_moved,
            "restored" => systemd::restored_without_later_writes,
            "docker" => remedies::on_docker,
            "one-moved" => systemd::one_moved_then_restored_separately,
            "single" => systemd::the_only_member_moved,
            "kubeadm-expired" => kubeadm::expired,
            "kubeadm-expiring" => kubeadm::expiring,
            "kubeadm-probe" => kubeadm::failing_probe,
            "kubeadm-moved" => kubeadm::inspected_then_moved,
            "kubeadm-all-moved" => kubeadm::stopped_then_all_moved,
            other => panic!("there is no scenario {other}"),
        };
        scenarios.run(name, scenario);
    }
    scenarios.end();
}
