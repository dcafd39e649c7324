// SPDX-License-Identifier: Apache-2.0

//! Causes that new data does not fix. Each is refused, and the member returns with its own data.

use std::fs;
use std::net::Ipv4Addr;

use lab::{PATIENCE, eventually};

use crate::replace::refusals::assert_refused_with;
use crate::replace::stand::Stand;

const TARGET: usize = 1;

/// Checks the refusal, and that the member list, the containers and the files are unchanged.
fn assert_would_fail(stand: &Stand, flags: &[&str], cause: &str) -> String {
    let text = assert_refused_with(stand, &stand.name(TARGET), flags, "would-fail", 0, TARGET);
    assert!(text.contains(cause), "{text}");
    text
}

/// For the faults in `faults.rs`: replace refuses for the cause that health reports.
pub fn the_reported_cause_is_refused(stand: &Stand) {
    let report = stand.diagnose(&[]).json();
    assert_eq!(lab::advised_replacement(&report), None);
    assert_would_fail(stand, &[], report["findings"][0]["cause"].as_str().unwrap());
}

fn docker(stand: &Stand, verb: &str) {
    stand.lab.node(TARGET).docker([verb, "etcd"]).succeed();
}

fn wait_for_log(stand: &Stand, text: &str) {
    eventually(text, || {
        let log = stand.lab.node(TARGET).etcd_log(50);
        let log = log.map_err(|error| error.to_string())?;
        log.contains(text).then_some(()).ok_or(log)
    });
}

/// Gives the node another address until it is dropped, because healing does not restore addresses.
struct Moved<'a>(&'a Stand);

impl<'a> Moved<'a> {
    fn new(stand: &'a Stand) -> Self {
        let moved = Self(stand);
        moved.set_address(stand.lab.network().node(100)).unwrap();
        moved
    }

    fn set_address(&self, address: Ipv4Addr) -> lab::Result<String> {
        let gateway = self.0.lab.network().host();
        let script = format!(
            "ip -4 address flush dev eth0 && ip address add {address}/24 dev eth0 && \
             ip route replace default via {gateway}"
        );
        let node = self.0.lab.node(TARGET);
        node.in_network(["sh", "-c", &script]).ok()
    }
}

impl Drop for Moved<'_> {
    fn drop(&mut self) {
        // If this fails, so does the next wait for a healthy cluster.
        let _ = self.set_address(self.0.lab.node(TARGET).address);
    }
}

#[test]
fn a_node_with_a_new_address() {
    let stand = Stand::new();
    let node = stand.lab.node(TARGET);
    let members = stand.lab.member_list(0).unwrap();
    stand.lab.make_follower(TARGET).unwrap();
    let moved = Moved::new(&stand);

    // etcd listens on 0.0.0.0, so it logs no error about its address.
    let silent = format!("its address {} does not respond", node.address);
    assert_would_fail(&stand, &["--even-if-healthy"], &silent);
    node.stop_etcd().unwrap();
    let database = node.data_dir().join("member/snap/db");
    let data = fs::read(&database).unwrap();
    assert_would_fail(&stand, &[], &silent);

    stand.remake(TARGET, |made| {
        made.flag("listen-peer-urls", &node.peer_url())
    });
    wait_for_log(&stand, "cannot assign requested address");
    let missing = format!("this host has no address {}:2380", node.address);
    let text = assert_would_fail(&stand, &[], &missing);
    let flag = text.rsplit('`').nth(1).unwrap();
    assert_eq!(flag, "--even-if-would-fail");
    let plan = stand.replace(&["plan", &stand.name(TARGET), flag]);
    plan.assert_exit(4, &[]);
    assert!(data == fs::read(&database).unwrap(), "the database changed");

    drop(moved);
    docker(&stand, "restart");
    stand.lab.wait_healthy(PATIENCE).unwrap();
    stand.assert_whole();
    assert_eq!(stand.lab.member_list(0).unwrap(), members);
}

#[test]
fn a_missing_key_and_a_rejected_flag() {
    let stand = Stand::new();
    let node = stand.lab.node(TARGET);
    let members = stand.lab.member_list(0).unwrap();
    stand.lab.make_follower(TARGET).unwrap();

    // After a clean stop, only the node shows that the key is gone.
    docker(&stand, "stop");
    let path = node.certificate("-key");
    let (key, elsewhere) = (
        node.host_path(&path),
        node.host_path(&format!("{path}.away")),
    );
    fs::rename(&key, &elsewhere).unwrap();
    assert_would_fail(&stand, &[], &format!("\"{path}\" does not exist"));

    // The log of a stopped member still has the error after the key is back.
    docker(&stand, "start");
    let error = format!("open {path}: no such file or directory");
    wait_for_log(&stand, &error);
    stand.lab.wait_long_pause(TARGET).unwrap();
    docker(&stand, "stop");
    fs::rename(&elsewhere, &key).unwrap();
    let text = assert_would_fail(&stand, &[], &error);
    let commands: Vec<_> = lab::printed_commands(&text).collect();
    let [start, health] = commands[..] else {
        panic!("{text}");
    };
    let name = start
        .strip_prefix("kubectl-etcd_replace restart ")
        .unwrap()
        .split(' ')
        .next()
        .unwrap();
    stand.replace(&["restart", name, "--yes"]).good();
    stand.lab.wait_healthy(PATIENCE).unwrap();
    let flags = health.strip_prefix("kubectl-etcd_health ").unwrap();
    let words: Vec<_> = flags.split(' ').chain(["--fail-on=degraded"]).collect();
    lab::Output::of(&mut stand.health(&words)).good();
    assert_eq!(stand.lab.member_list(0).unwrap(), members);

    stand.lab.make_follower(TARGET).unwrap();
    stand.remake(TARGET, |made| made.flag("heartbeat-interval", "fast"));
    wait_for_log(&stand, "invalid value");
    assert_would_fail(&stand, &[], "for flag -heartbeat-interval");
}
