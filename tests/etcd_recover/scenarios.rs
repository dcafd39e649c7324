// SPDX-License-Identifier: Apache-2.0

//! The other ways to lose a quorum.

use lab::{LabSpec, Output, eventually};
use serde_json::json;

use crate::operator::{NO_LOSS, REPLACE, etcdutl, step};
use crate::outage::{Keys, Outage, missing};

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

pub fn three_of_five_gone() {
    let outage = Outage::of(LabSpec::named("recover").members(5));
    let keys = recover_without(&outage, &[1, 3, 4]);
    outage.assert_recovered(&[0, 2], &keys);
}

pub fn nospace_alarm() {
    let outage = Outage::new();
    let keys = outage.writers(&[0, 1, 2]).stop().acknowledged;
    outage.lab.inject("nospace-alarm", 2);
    outage.kill(&[0, 1, 2]);
    outage.corrupt(&[1]);
    outage.power_off(&[2]);
    assert_eq!(outage.user.recover(&[])["loss"]["kind"], "none");
    outage.assert_recovered(&[0, 1], &keys);
}

pub fn learner() {
    let outage = Outage::new();
    outage.lab.inject("learner-stuck", 2);
    let keys = outage.crash(&[0, 1]);
    outage.corrupt(&[0]);
    let report = outage.user.recover(&[]);
    assert_eq!(report["loss"]["kind"], "none");
    assert_eq!(report["left_out"], json!([outage.name(2)]));
    outage.assert_recovered(&[0, 1], &keys);
}

/// Restored in turn from the log, from a backup and the log, from the database, and from a backup.
pub fn single_member() {
    let outage = Outage::of(LabSpec {
        nodes: 1,
        ..LabSpec::named("recover").members(1)
    });
    let mut keys = outage.crash(&[0]);
    outage.corrupt(&[0]);
    assert_eq!(outage.user.recover(&[])["loss"]["kind"], "none");
    outage.assert_recovered(&[0], &keys);

    let (backup, backed_up) = (outage.backup(), keys.clone());
    keys.extend(outage.crash(&[0]));
    outage.corrupt(&[0]);
    // The log of a restored cluster also starts at entry 1, but lacks the restored data.
    outage.user.expect(&["recover", "--yes"], 3, "no-source");
    outage.user.expect(
        &["recover", "--yes", "--snapshot", &backup],
        3,
        "recover --source etcd-n1 --snapshot",
    );
    outage
        .user
        .recover(&["--snapshot", &backup, "--source", &outage.name(0)]);
    outage.assert_recovered(&[0], &keys);

    outage.lab.node(0).docker(["stop", "etcd"]).succeed();
    std::fs::remove_dir_all(outage.lab.node(0).data_dir().join("member/wal")).unwrap();
    assert_eq!(outage.user.recover(&[])["loss"]["kind"], "unknown");
    outage.assert_recovered(&[0], &keys);

    outage.kill(&[0]);
    assert_eq!(
        outage
            .user
            .recover(&["--snapshot", &backup, "--accept-data-loss"])["loss"]["kind"],
        "at-least"
    );
    outage.assert_recovered(&[0], &backed_up);
    assert_eq!(
        missing(&keys, outage.lab.etcdctl_on(outage.lab.members())),
        keys.len() - backed_up.len()
    );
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

pub fn machine_lost_midway() {
    let outage = Outage::new();
    let keys = outage.crash(&[0, 1, 2]);
    outage.corrupt(&[1, 2]);
    outage
        .user
        .kill_at(&["recover", "--yes", &etcdutl()], &step("start", false));
    outage.power_off(&[1]);
    outage.user.expect(&["resume"], 1, "--destroyed");
    outage.user.expect(
        &["cleanup", &outage.name(2)],
        3,
        "recovery of this cluster is not finished",
    );
    outage
        .user
        .expect(&["resume", "--destroyed", &outage.name(1)], 0, NO_LOSS);
    outage.assert_recovered(&[0, 2], &keys);
}

/// The only member of the new cluster is destroyed, together with the only sound database.
pub fn first_member_lost() {
    let outage = Outage::new();
    let (user, first) = (&outage.user, outage.name(0));
    let keys = outage.crash(&[0, 1, 2]);
    outage.corrupt(&[1, 2]);
    user.kill_at(&["recover", "--yes", &etcdutl()], &step("start", true));
    outage.kill(&[0]);
    outage.power_off(&[0]);
    user.expect(&["resume"], 1, "roll back and recover again");
    user.expect(&["rollback", "--yes"], 3, "too-late");
    let output = user.expect(&["rollback", "--yes", "--destroyed", &first], 0, "are lost");
    let words = output
        .stderr
        .split(' ')
        .skip_while(|word| *word != "--snapshot");
    let report = user.recover(&words.take(4).collect::<Vec<_>>());
    assert_eq!(report["loss"]["kind"], "unknown");
    outage.assert_recovered(&[1, 2], &keys);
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

/// One address is enough, even when the new member list no longer leads to the other nodes.
pub fn over_ssh() {
    let mut outage = Outage::new();
    outage.user.access = vec![format!("--ssh=ubuntu@{}", outage.lab.node(0).address)];
    let keys = outage.crash(&[0, 1, 2]);
    outage.corrupt(&[1, 2]);
    outage
        .user
        .kill_at(&["recover", "--yes", &etcdutl()], &step("join", false));
    outage.user.expect(&["resume"], 0, NO_LOSS);
    outage.assert_recovered(&[0, 1, 2], &keys);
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
