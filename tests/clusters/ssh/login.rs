// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::process::Command;

use lab::Scenarios;

use crate::ssh::terminal::{PASSWORD, Terminal};
use crate::ssh::workstation::{Workstation, expect};

#[test]
fn logins_work_or_name_the_next_step() {
    let user = Workstation::new();
    let mut scenarios = Scenarios::default();
    scenarios.run("pattern", || {
        a_pattern_covers_the_nodes_of_the_context(&user)
    });
    scenarios.run("errors", || a_failed_login_is_a_short_error(&user));
    scenarios.run("password", || sudo_asks_once_on_a_terminal(&user));
    scenarios.run("jump host", || a_jump_host_is_used(&user));
    scenarios.run("hardened node", || noexec_and_noise_do_not_matter(&user));
    scenarios.run("sshd down", || a_node_without_ssh_is_not_dead(&user));
    scenarios.run("first node", || {
        a_stopped_first_node_leads_to_the_others(&user)
    });
    scenarios.end();
    user.assert_nothing_left();
}

#[track_caller]
fn assert_reaches_all_nodes(user: &Workstation, command: &mut Command) {
    user.take_ssh_calls();
    let report = expect(command.arg("-ojson"), 0, &[r#""via": "ssh""#]);
    assert_eq!(
        report.matches(r#""seen_on": "ssh://"#).count(),
        3,
        "{report}"
    );
    assert_eq!(user.take_ssh_calls().len(), 3, "one connection per node");
}

fn a_pattern_covers_the_nodes_of_the_context(user: &Workstation) {
    let kubeconfig = user.lab.kubeconfig();
    assert_reaches_all_nodes(
        user,
        user.health("--ssh root@{address}")
            .env("KUBECONFIG", &kubeconfig),
    );

    let context = user
        .lab
        .kubectl_with(["config", "current-context"])
        .succeed();
    let directory = user.account.file(".config/kubectl-etcd/contexts");
    fs::create_dir_all(&directory).unwrap();
    fs::write(
        directory.join(format!("{}.yaml", context.trim())),
        "ssh: ubuntu@{node}\n",
    )
    .unwrap();
    assert_reaches_all_nodes(user, user.health("").env("KUBECONFIG", &kubeconfig));
}

fn a_failed_login_is_a_short_error(user: &Workstation) {
    let known_hosts = user.account.file("known_hosts");
    let unknown = format!(
        "-oUserKnownHostsFile={} -oStrictHostKeyChecking=ask",
        known_hosts.display()
    );
    for (name, options, phrases) in [
        (
            "ubuntu",
            &*unknown,
            ["not in your known hosts", "ssh ubuntu@n2"],
        ),
        ("ubunut", "", ["Permission denied", "ssh -v ubunut@n2"]),
        (
            "guest",
            "",
            ["cannot become root", "ssh -t guest@n2 sudo -l"],
        ),
        ("operator", "", ["needs a password", "in a terminal"]),
    ] {
        let ssh = format!("--ssh n2={name}@n2");
        let replace = user.replace(&format!("node n2 --yes --even-if-healthy {ssh}"));
        for mut command in [user.health(&ssh), replace] {
            let error = expect(command.env("SSH_OPTIONS", options), 2, &phrases);
            assert!(error.lines().count() <= 5, "{error}");
        }
    }
    let only_target_fails = "node n2 --yes --even-if-healthy --ssh ubuntu@n1 --ssh n2=guest@n2";
    expect(
        &mut user.replace(only_target_fails),
        2,
        &["cannot become root"],
    );
    assert!(!known_hosts.exists());
    assert_eq!(user.account.journal(), "");
}

fn sudo_asks_once_on_a_terminal(user: &Workstation) {
    let health = user.health("-ojson --ssh operator@n1");
    let screen = Terminal::run(user, &health).finish(PASSWORD, 0);
    assert_eq!(screen.matches("[sudo] password").count(), 1, "{screen}");
    assert_eq!(screen.matches(r#""seen_on": "ssh://operator@"#).count(), 3);
    // This covers the screen and ssh's arguments too.
    assert!(!user.has_stored("$lab password"));

    let screen = Terminal::run(user, &health).finish("mistyped", 2);
    assert!(screen.contains("rejected the password"), "{screen}");
}

fn a_jump_host_is_used(user: &Workstation) {
    let jump = user.lab.node(0).address;
    user.on_node(
        1,
        &format!("iptables -w -A INPUT ! -s {jump} -p tcp --dport 22 -j REJECT"),
    );
    let mut health = user.health("--ssh ubuntu@n2");
    expect(&mut health, 1, &["ssh://ubuntu@n2 is unreachable"]);
    assert_reaches_all_nodes(user, health.env("SSH_OPTIONS", "-oProxyJump=guest@n1"));
    user.open_firewall();
}

/// The mounts exist only in the node's mount namespace.
fn noexec_and_noise_do_not_matter(user: &Workstation) {
    user.on_node(0, r"echo 'Authorized use only. Password:' >/etc/ssh/banner
        echo 'echo hello; echo oops >&2; printf no-newline; touch /tmp/profile; set -x' >/var/lib/home/ubuntu/.bashrc
        mount -t tmpfs -o noexec none /tmp; mount -t tmpfs -o noexec none /dev/shm
        mount -o remount,bind,noexec /run");
    assert_reaches_all_nodes(user, &mut user.health("--ssh ubuntu@n1"));
    let files = user.on_node(
        0,
        "find /tmp /dev/shm -type f; umount /tmp /dev/shm; mount -o remount,bind,exec /run",
    );
    assert_eq!(files.trim(), "/tmp/profile");
}

fn a_node_without_ssh_is_not_dead(user: &Workstation) {
    user.on_node(2, "iptables -w -A INPUT -p tcp --dport 22 -j REJECT");
    expect(&mut user.health("--ssh ubuntu@n1"), 0, &["is unreachable"]);
    let mut replace = user.replace("node etcd-n3 --yes --even-if-healthy --ssh ubuntu@n1");
    expect(&mut replace, 3, &["node-unreachable"]);

    user.on_node(2, "iptables -w -I INPUT -p tcp --dport 22 -j DROP");
    let waiting = format!("waiting for ssh://ubuntu@{}", user.lab.node(2).address);
    let mut terminal = Terminal::run(user, &user.health("--ssh ubuntu@n1"));
    terminal.answer_until(PASSWORD, |terminal| terminal.screen().contains(&waiting));
    user.open_firewall();
    let screen = terminal.finish(PASSWORD, 0);
    assert!(screen.contains(&waiting), "{screen}");
}

/// The manifest stands in for that of kubeadm's first node, which names no other member.
fn a_stopped_first_node_leads_to_the_others(user: &Workstation) {
    let node = user.lab.node(0);
    user.lab.make_follower(0).unwrap();
    let manifest = serde_json::json!({"kind": "Pod", "metadata": {"name": "etcd"}, "spec": {"containers": [{
        "name": "etcd",
        "command": ["etcd", "--name=etcd-n1", "--data-dir=/var/lib/etcd",
            "--advertise-client-urls", node.client_url(), "--initial-advertise-peer-urls", node.peer_url()],
    }]}});
    user.on_node(
        0,
        &format!(
            "docker rm -f etcd; cd /etc/kubernetes; mkdir -p manifests pki/etcd
            echo '{manifest}' >manifests/etcd.yaml; cp ssl/kube-ca.pem pki/etcd/ca.crt
            cp {} pki/etcd/healthcheck-client.crt; cp {} pki/etcd/healthcheck-client.key",
            node.certificate(""),
            node.certificate("-key")
        ),
    );
    user.take_ssh_calls();
    let output = user.health("--ssh ubuntu@n1").output().unwrap();
    user.on_node(
        0,
        "rm -r /etc/kubernetes/manifests /etc/kubernetes/pki/etcd",
    );
    assert_eq!(
        (output.status.code(), user.take_ssh_calls().len()),
        (Some(4), 3),
        "{output:?}"
    );
}
