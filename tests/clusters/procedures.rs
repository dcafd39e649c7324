// SPDX-License-Identifier: Apache-2.0

//! Incidents whose cure is a procedure that health prints. The tests paste its commands unchanged.

mod host;
mod kubeadm;
mod operator;
mod remedies;
mod starts;
mod systemd;

#[test]
fn the_printed_commands_repair_the_cluster() {
    systemd::one_moved_then_restored_separately();
}

#[test]
fn sample() {
    lab::run_sample(&[
        ("all-moved", systemd::expired_then_all_moved),
        (
            "restored-separately",
            systemd::restored_without_later_writes,
        ),
        ("only-member-moved", systemd::the_only_member_moved),
        ("remedies-on-docker", remedies::on_docker),
    ]);
}

#[test]
fn sample_on_kubeadm() {
    lab::run_sample(&[
        ("expired", kubeadm::expired),
        ("expiring", kubeadm::expiring),
        ("probe", kubeadm::failing_probe),
        ("one-moved", kubeadm::inspected_then_moved),
        ("all-moved", kubeadm::stopped_then_all_moved),
    ]);
}
