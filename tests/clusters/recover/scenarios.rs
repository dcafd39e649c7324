// SPDX-License-Identifier: Apache-2.0

//! The other ways to lose a quorum.

use lab::{Output, eventually};
use serde_json::json;

use crate::recover::operator::{REPLACE, etcdutl};
use crate::recover::outage::{Keys, Outage, missing};

/// The only sound database is that of an isolated leader, whose log is longer but stale.
#[test]
fn stale_leader() {
    let outage = Outage::new();
    let (lab, leader) = (&outage.lab, outage.lab.leader().unwrap());
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    let writers = outage.writers(&[leader]);
    let iptables = || lab.node(leader).in_network(["iptables", "-w"]);
    // The leader keeps appending entries that never reach the others.
    let rule = [
        "-A",
        "OUTPUT",
        "-p",
        "tcp",
        "-m",
        "multiport",
        "--ports",
        "2380",
        "-j",
        "DROP",
    ];
    iptables().call(rule);
    for _ in 0..5 {
        lab.etcdctl_at(leader)
            .args(["put", "stale", "x", "--command-timeout=500ms"])
            .try_it();
    }
    outage.kill(&[leader]);
    let mut keys = writers.stop().acknowledged;
    lab.wait_led(leader).unwrap();
    lab.etcdctl_on([lab.node(others[0])])
        .call(["put", "/writer/newer", "x"]);
    keys.insert("/writer/newer".to_owned());
    outage.kill(&others);
    iptables().arg("-F").succeed();
    outage.corrupt(&others[..1]);
    outage.power_off(&others[1..]);

    let forced = [
        "recover",
        "--yes",
        "-ojson",
        "--source",
        &outage.name(leader),
    ];
    let plan = outage.user.expect(&forced, 3, "newer-data-exists").json();
    let end = |node: usize, field: &str| {
        plan["candidates"][node]["log"]["end"][field]
            .as_u64()
            .unwrap()
    };
    assert!(
        end(leader, "index") > end(others[0], "index")
            && end(leader, "term") < end(others[0], "term")
    );
    assert_eq!(outage.user.recover(&[])["loss"]["kind"], "none");
    outage.assert_recovered(&[leader, others[0]], &keys);
    // Health finds a member that is no longer listed through its peers' settings.
    for (node, peer) in [(leader, others[0]), (others[0], leader)] {
        let settings = lab.node(node).docker(["inspect", "etcd"]).succeed();
        assert!(settings.contains(&format!("{}=https://", outage.name(peer))));
    }
    assert_eq!(lab.etcdctl_at(leader).call(["get", "stale"]), "");
}

/// Destroys the machines of `gone` while clients write to node 0, which therefore has every key.
fn recover_without(outage: &Outage, gone: &[usize]) -> Keys {
    let writers = outage.writers(&[0]);
    outage.kill(gone);
    let keys = writers.stop().acknowledged;
    outage.power_off(gone);
    eventually("the loss of the leader", || {
        let status = outage
            .lab
            .etcdctl_at(0)
            .args(["endpoint", "status"])
            .done()
            .unwrap()
            .stdout;
        lab::require(status.contains("no leader"), status)
    });
    let names: Vec<_> = gone.iter().map(|node| outage.name(*node)).collect();
    let flags: Vec<_> = names
        .iter()
        .flat_map(|name| ["--destroyed", name])
        .collect();
    outage
        .user
        .expect(&["recover", "--yes", &etcdutl()], 3, &flags.join(" "));
    assert_eq!(
        outage.user.recover(&flags)["loss"],
        json!({ "kind": "unknown", "reason": { "logs-not-read": names } })
    );
    keys
}

#[test]
fn two_of_three_gone_and_back() {
    let outage = Outage::new();
    let keys = recover_without(&outage, &[1, 2]);
    for returned in [1, 2] {
        let node = outage.lab.node(returned);
        node.start_service("engine").unwrap();
        node.wait_engine().unwrap();
        node.start_etcd().unwrap();
        if returned == 2 {
            outage.lab.wait_led(0).unwrap();
        }
        let report = outage.user.health();
        println!("{:#}", report["findings"]);
        assert_eq!(
            report["healthy_members"],
            json!([outage.lab.member_list(0).unwrap()[0].hex()])
        );
        lab::assert_lacks(&report["findings"], "empty data directory");
        for old in 1..=returned {
            assert!(report["findings"].to_string().contains(&outage.name(old)));
        }
        outage.assert_recovered(&[0], &keys);
    }
}

pub fn authentication() {
    let outage = Outage::new();
    let keys = outage.writers(&[0]).stop().acknowledged;
    let etcdctl = || outage.lab.etcdctl_at(0);
    for words in [
        "user add root:s3cret",
        "auth enable",
        "--user=root:s3cret put x y",
    ] {
        etcdctl().call(words.split(' '));
    }
    outage.kill(&[1, 2]);
    outage.corrupt(&[1, 2]);
    let refusal = outage
        .user
        .expect(&["recover", "--yes"], 3, "--user root")
        .text();
    outage.user.recover(&["--user=root:s3cret"]);
    assert_eq!(missing(&keys, etcdctl().arg("--user=root:s3cret")), 0);
    assert!(!etcdctl().args(["get", "x"]).try_it());

    // With a user for the certificate that was found on the nodes, no password is needed.
    let (_, rest) = refusal.split_once("the role root to \"").unwrap();
    let (name, _) = rest.split_once('"').unwrap();
    let as_root = || etcdctl().arg("--user=root:s3cret");
    as_root().call(["user", "add", name, "--no-password"]);
    as_root().call(["user", "grant-role", name, "root"]);
    outage.kill(&[1, 2]);
    outage.corrupt(&[1, 2]);
    outage.user.recover(&[]);
    assert_eq!(missing(&keys, as_root()), 0);
}

pub fn full_disk() {
    let outage = Outage::new();
    outage.lab.inject("disk-full", 1);
    outage.kill(&[0, 1, 2]);
    outage.corrupt(&[0, 2]);
    outage
        .user
        .expect(&["recover", "--yes", &etcdutl()], 3, "free some space");
    assert_eq!(outage.user.run_directory(), None);
}

/// Runs in a node's network, where 127.0.0.1 is that of its engine.
pub fn rehearsal() {
    let outage = Outage::new();
    let (lab, node) = (&outage.lab, outage.lab.node(0));
    let mut command = outage.user.account.command("nsenter");
    command.arg(format!("--net=/run/netns/{}", lab.network().namespace(0)));
    command.args([
        REPLACE,
        "rehearse",
        "--lost-quorum",
        &etcdutl(),
        "--on",
        &node.docker_host(),
        "--image",
        lab.image(),
    ]);
    let output = Output::of(command.args(lab.docker_flags()));
    println!("{}{}", output.stdout, output.stderr);
    output.assert_exit(0, &[]);
    output.assert_stdout("acknowledged keys were found");
    eventually("the removal of the rehearsal", || {
        let names = node
            .docker(["ps", "--all", "--format={{.Names}}"])
            .succeed();
        lab::require(names.trim() == "etcd", names)
    });
}
