// SPDX-License-Identifier: Apache-2.0
//! Both plugins on a kubeadm cluster with real kubelets, containerd and sshd.
//!
//! Healing the lab reboots it, so each test chains as many scenarios as it can on one fault.

mod api_proxy;
mod client;
mod cronjob;
mod edited;
mod every_fault;
mod every_request;
mod every_step;
mod in_cluster;
mod incident;
mod interruptions;
mod lab_checks;
mod long_waits;
mod node_gone;
mod node_silent;
mod on_node;
mod outages;
mod refusals;
mod rights;
mod ssh_drops;
mod stand;
mod workstation;

use stand::Stand;

/// Runs scenarios in order, and prints how long each one took.
macro_rules! chain {
    ($stand:ident: $($scenario:path),+ $(,)?) => {
        let mut scenarios = lab::Scenarios::default();
        $(scenarios.run(stringify!($scenario), || $scenario(&$stand));)+
        scenarios.end();
    };
}

#[test]
fn a_node_that_fails_with_its_member_is_repaired() {
    let stand = Stand::new();
    chain!(stand:
        lab_checks::nodes_are_confined,
        lab_checks::kubelets_run_what_kubeadm_wrote,
        cronjob::succeeds,
        workstation::certificates_are_used_through_port_forwarding,
    );
    stand.break_(1);
    chain!(stand:
        workstation::a_kubeconfig_alone_is_refused,
        cronjob::fails_with_the_diagnosis,
        workstation::the_advised_ssh_command_repairs_the_cluster,
    );
}

#[test]
fn a_crash_with_an_unknown_message_is_repaired() {
    let stand = Stand::new();
    stand.lab.inject("wal-head", 1);
    stand.wait_served();
    chain!(stand: workstation::the_advised_ssh_command_repairs_the_cluster);
}

#[test]
fn a_member_is_replaced_on_its_node_and_duplicate_names_are_refused() {
    let stand = Stand::new();
    // The manifest of the last node does not change, so its new pod has the UID of the old one.
    stand.break_(2);
    chain!(stand: on_node::replaces_only_the_local_member);
    stand.use_balancer(1);
    chain!(stand: edited::duplicate_names_are_refused);
}

#[test]
fn a_helper_pod_replaces_the_first_member_with_the_printed_roles() {
    let stand = Stand::new();
    stand.use_balancer(0);
    chain!(stand: refusals::health_reads_manifests, refusals::a_healthy_member_is_left_alone);
    stand.break_(0);
    chain!(stand:
        rights::missing_rights_and_quotas_are_reported,
        incident::the_first_member_is_replaced_while_the_api_serves,
        rights::cleanup_removes_only_what_is_confirmed,
    );
}

#[test]
fn an_interrupted_replacement_is_rolled_back_or_resumed() {
    let stand = Stand::broken(1);
    chain!(stand:
        interruptions::ctrl_c_during_planning_leaves_nothing,
        edited::an_edit_after_planning_is_refused,
        interruptions::ctrl_c_and_rollback_restore_the_manifest,
        // The remaining scenarios all belong to one replacement.
        interruptions::killed_after_moving_the_manifest,
        edited::a_manifest_that_reappears_stops_the_run,
        interruptions::a_second_terminal_leaves_the_helper_pod_alone,
        interruptions::resume_finishes_through_port_forwarding,
        edited::the_edit_is_in_the_new_manifest,
    );
}

/// A scenario with its name. It leaves a lab that is whole.
type Scenario = (String, Box<dyn FnOnce() -> Stand>);

#[test]
fn sample() {
    let matrices = [
        every_request::all(),
        outages::all(),
        long_waits::all(),
        every_fault::all(),
    ];
    let mut scenarios = lab::Scenarios::default();
    for matrix in matrices {
        for (name, scenario) in lab::sample(matrix, |it| it.0.clone()) {
            if let Some(stand) = scenarios.run(&name, scenario) {
                stand.whole_again();
            }
        }
    }
    scenarios.end();
}

#[test]
fn unsafe_replacements_are_refused() {
    let stand = Stand::new();
    stand.use_balancer(1);
    chain!(stand: workstation::certificates_are_read_from_an_image_with_a_shell);
    stand.break_(1);
    chain!(stand:
        edited::an_edit_after_planning_is_refused,
        refusals::an_invalid_manifest_is_named,
        refusals::every_obstacle_is_reported_at_once,
        node_silent::a_stopped_kubelet_is_reported,
        node_silent::quorum_loss_is_reported,
        outages::health_blames_etcd,
    );
}
