// SPDX-License-Identifier: Apache-2.0

//! One replacement over ssh whose connections are killed at each step. It goes through a jump host.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use lab::{Output, Run};

use crate::kubeadm::client::Client;
use crate::kubeadm::stand::{REPLACE, Stand, wait_until};
use crate::kubeadm::workstation::behind_firewall;

#[test]
fn chain() {
    let stand = Stand::new();
    let (home, jump) = (
        stand.user.home.path(),
        stand.lab.node(0).address.to_string(),
    );
    let script = format!(
        "#!/bin/sh\necho $$ >>\"$HOME/clients\"\nexec {}/ssh -J guest@{jump} \"$@\"\n",
        stand.lab.ssh().wrapper_folder.display()
    );
    fs::write(home.join("ssh"), script).unwrap();
    fs::set_permissions(home.join("ssh"), fs::Permissions::from_mode(0o755)).unwrap();
    let target = stand.lab.node(1);
    let firewall = target.in_network(["iptables", "-w", "-I", "INPUT", "!", "-s", &jump]);
    firewall.call(["-p", "tcp", "--dport", "22", "-j", "REJECT"]);
    let command = |words: &[&str]| {
        let mut command = stand.command(REPLACE, &stand.lab.kubeconfig(), words);
        command
            .arg("--ssh=ubuntu@{address}")
            .env("PATH", format!("{}:/usr/bin:/bin", home.display()));
        command
    };

    stand.break_(1);
    wait_until("the node to fail with its member", || !stand.is_ready(1));
    let client = Client::start(&stand);
    behind_firewall(&stand, || {
        let mut words: &[&str] = &["node", "n2", "--yes"];
        for &step in &lab::STEPS[1..] {
            fs::write(home.join("clients"), "").unwrap();
            let mark = format!(r#""event":"step","step":"{step}""#);
            let child = stand.user.start_until(&mut command(words), &mark);
            let clients = fs::read_to_string(home.join("clients")).unwrap();
            Run::new("kill").arg("-KILL").call(clients.lines());
            let ended = child.end();
            let (code, said) = (ended.code, ended.stderr);
            eprintln!("dropped at {step}:\n{said}");
            assert!(matches!(code, Some(1 | 3)) && said.contains("replace resume"));
            words = &["resume"];
        }
        Output::of(&mut command(words)).good();
    });
    stand.assert_nodes_ready();
    client.finish(&stand).assert_served();
    stand.assert_whole();
}
