// SPDX-License-Identifier: Apache-2.0
//! From a workstation that reaches the API server and sshd, but not etcd.

use std::env;
use std::process::{Command, Stdio};

use lab::{Image, Output, health_binary};

use crate::kubeadm::client::Client;
use crate::kubeadm::stand::{Stand, wait_until};

pub fn certificates_are_used_through_port_forwarding(stand: &Stand) {
    let flags = stand.certificate_flags();
    let (_, report) = behind_firewall(stand, || {
        stand.health(&flags.each_ref().map(String::as_str))
    });
    assert_eq!(
        report["observation"]["access"]["via"], "api-portforward",
        "{report}"
    );
    assert_eq!(report["quorum"]["healthy_voters"], 3, "{report}");
}

pub fn certificates_are_read_from_an_image_with_a_shell(stand: &Stand) {
    let via = || stand.health(&[]).1["observation"]["access"]["via"].clone();
    assert_eq!(via(), "api-exec");
    // Each check makes etcd log a rejected handshake, which a later check must not report.
    for _ in 0..4 {
        let report = stand.health(&[]).1;
        let tls = &report["observation"]["members"][0]["client_tls"]["value"];
        assert!(
            tls["chain"][0]["not_after"].is_string() && tls["verified"].is_null(),
            "{report}"
        );
        assert!(!report["findings"].to_string().contains("tls"), "{report}");
    }
    stand.lab.use_etcd_image(0, Image::Shell).unwrap();
    stand.lab.wait_control_plane().unwrap();
    assert_eq!(via(), "api");
}

pub fn a_kubeconfig_alone_is_refused(stand: &Stand) {
    wait_until("the node to fail with its member", || !stand.is_ready(1));
    let before = stand.picture(0, 1);
    let output = stand.replace(&["node", &stand.name(1), "--yes"]);
    output.assert_exit(3, &["(node-not-ready)", "--ssh"]);
    assert_eq!(before, stand.picture(0, 1));
}

pub fn the_advised_ssh_command_repairs_the_cluster(stand: &Stand) {
    let client = Client::start(stand);
    let output = behind_firewall(stand, || {
        // The advice leaves the login to the user's ssh configuration, which is root's in the lab.
        let advised = |command: &str| {
            let report = shell(stand, command);
            report.assert_exit(4, &[]);
            let mut commands = report
                .stdout
                .lines()
                .filter_map(|line| Some(line.split_once("$ ")?.1));
            let advice = commands.find(|line| line.contains(" --ssh "));
            let advice = advice.unwrap_or_else(|| panic!("{}", report.stdout));
            advice.replace("'{address}'", "'ubuntu@{address}'")
        };
        let mut command = advised("kubectl etcd-health");
        // Once the kubelet no longer serves the pod's log, the advice is to diagnose over ssh first.
        if command.starts_with("kubectl etcd-health") {
            command = advised(&command);
        }
        assert!(
            command.starts_with("kubectl etcd-replace repair") && command.contains("ubuntu@"),
            "{command}"
        );
        // There is no terminal to confirm on.
        shell(stand, &format!("{command} --yes"))
    });
    eprintln!("{}{}", output.stderr, output.stdout);
    output.assert_exit(0, &[]);
    output.assert_stdout("is Ready and its API server answers");
    stand.assert_nodes_ready();
    client.finish(stand).assert_served();
    stand.assert_whole();
    stand.assert_well();
}

/// Runs a command line with kubectl, the plugins and the lab's ssh configuration on the PATH.
pub fn shell(stand: &Stand, line: &str) -> Output {
    let kubectl = lab::setup::kubectl().unwrap();
    let ssh = stand.lab.ssh().wrapper_folder;
    let path = [
        health_binary().parent().unwrap(),
        kubectl.parent().unwrap(),
        &ssh,
        "/usr/bin".as_ref(),
        "/bin".as_ref(),
    ];
    Output::of(
        Command::new("/bin/sh")
            .args(["-c", line])
            .env_clear()
            .env("PATH", env::join_paths(path).unwrap())
            .env("HOME", stand.user.home.path())
            .env("KUBECONFIG", stand.lab.kubeconfig())
            .stdin(Stdio::null()),
    )
}

/// Closes etcd's ports to this machine while `work` runs. After a panic, healing opens them again.
pub fn behind_firewall<T>(stand: &Stand, work: impl FnOnce() -> T) -> T {
    let source = stand.lab.network().host().to_string();
    let rule = |action: &str| {
        for node in stand.lab.nodes() {
            let iptables = node.in_network(["iptables", "-w", action, "INPUT", "-s", &source]);
            iptables.call(["-p", "tcp", "--dport", "2379:2381", "-j", "DROP"]);
        }
    };
    rule("-I");
    let result = work();
    rule("-D");
    result
}
