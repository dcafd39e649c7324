// SPDX-License-Identifier: Apache-2.0

//! A second cluster on the same nodes, as kubespray's etcd-events: other ports and data, and here even the same
//! member names.

use lab::{Node, eventually};

use crate::replace::stand::Stand;

const TARGET: usize = 1;
const EVENTS: &str = "etcd-events";

/// The members of the second cluster as one of them lists them.
fn events(stand: &Stand) -> Option<String> {
    let exec = stand.lab.node(0).docker(["exec", "--env"]);
    let exec = exec.args(["ETCDCTL_ENDPOINTS=https://127.0.0.1:2383", EVENTS]);
    exec.args(["etcdctl", "get", "x"]).ok().ok()?;
    let exec = stand.lab.node(0).docker(["exec", "--env"]);
    let exec = exec.args(["ETCDCTL_ENDPOINTS=https://127.0.0.1:2383", EVENTS]);
    exec.args(["etcdctl", "member", "list"]).ok().ok()
}

fn with_events() -> Stand {
    let stand = Stand::new();
    let url = |node: &Node, port: u16| format!("https://{}:{port}", node.address);
    let nodes = stand.lab.members();
    let list: Vec<String> = nodes
        .iter()
        .map(|node| format!("{}={}", node.member_name(), url(node, 2382)))
        .collect();
    for (number, node) in nodes.iter().enumerate() {
        stand.run_beside(number, EVENTS, |made| {
            for (flag, value) in [
                ("data-dir", "/events".to_owned()),
                ("advertise-client-urls", url(node, 2383)),
                ("listen-client-urls", "https://0.0.0.0:2383".to_owned()),
                ("initial-advertise-peer-urls", url(node, 2382)),
                ("listen-peer-urls", "https://0.0.0.0:2382".to_owned()),
                ("initial-cluster-token", "events".to_owned()),
                ("initial-cluster-state", "new".to_owned()),
                ("initial-cluster", list.join(",")),
            ] {
                made.flag(flag, &value);
            }
        });
    }
    members_there(&stand);
    stand
}

/// What the second cluster tells once it answers.
fn members_there(stand: &Stand) -> String {
    eventually("the second cluster", || {
        events(stand).ok_or_else(|| "it does not answer".to_owned())
    })
}

/// The second cluster is whole and answers more, so it is looked at first.
#[test]
fn a_broken_member_is_joined_to_its_own_cluster() {
    let stand = with_events();
    let before = members_there(&stand);
    stand.lab.inject("multiref", TARGET);

    let output = stand.replace(&["node", &stand.name(TARGET), "--yes"]);
    assert_eq!(output.code, Some(2), "the node has two: {output:?}");
    assert!(output.stderr.contains(":2382"), "told apart: {output:?}");

    let address = stand.lab.node(TARGET).address;
    let healthy = format!("{address}:2382");
    let output = stand.replace(&["node", &healthy, "--yes"]);
    output.assert_exit(3, &["(target-healthy)"]);

    let broken = format!("{address}:2380");
    let running = stand.run_until(&["node", &broken, "--yes"], "\"step\":\"add\"");
    running.kill();
    stand.plain(&["resume"]).good();
    stand.assert_whole();
    assert_eq!(before, members_there(&stand), "nobody came or went there");
}
