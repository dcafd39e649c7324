// SPDX-License-Identifier: Apache-2.0

//! Both plugins over a slow link, with their default timeouts. The link is a stand-in for a VPN.

use std::time::Duration;

use lab::{LinkSpeed, ServiceLab, SlowLink, Style, User, assert_contains};
use serde_json::Value;

use crate::scripts::systemd::Systemd as Site;

/// The user names only the first node.
fn start(name: &str) -> Site {
    let lab = ServiceLab::up(name, &[Style::Etcdadm; 3]).unwrap();
    let user = User::new("--ssh n1".to_owned(), &lab.directory().join("bin"));
    Site { lab, user }
}

fn site(name: &str, megabytes: u64) -> (Site, SlowLink) {
    let mut site = start(name);
    site.lab.fill(0..megabytes).unwrap();
    site.lab.corrupt(1).unwrap();
    site.user.timeouts = Some(["2s", "5s"]);
    let link = SlowLink::for_ssh(site.lab.nodes()).unwrap();
    (site, link)
}

fn json(site: &Site, arguments: &str) -> Value {
    site.user
        .run(&site.user.health(&format!("{arguments} -o json >out.json")));
    serde_json::from_slice(&std::fs::read(site.user.file("out.json")).unwrap()).unwrap()
}

#[test]
fn round_trips_and_bytes_are_limited() {
    let (mut site, link) = site("trips", 10);
    site.user.timeouts = Some(["10s", "20s"]);
    let user = &site.user;
    link.set_speed(LinkSpeed::VPN);
    let assert_within = |round_trips, bytes| {
        let traffic = link.take_traffic();
        println!("{traffic:?}");
        assert!(traffic.round_trips <= round_trips && traffic.downloaded_bytes <= bytes);
    };
    user.expect_health("-o wide", 4, &["/var/lib/etcd on ssh://", "meta page"]);
    assert_within(100, 1_000_000);
    user.expect_replace("node n2 --yes", 0, &[]);
    assert_within(350, 8_000_000);
    site.lab.wait_healthy().unwrap();

    let estimated = json(&site, "top --sample 0s");
    assert_within(100, 1_500_000);
    link.set_speed(LinkSpeed::default());
    let [estimated, exact] =
        [estimated, json(&site, "top --sample 0s")].map(|it| it["resources"][0].clone());
    assert_eq!(
        (&estimated["name"], &estimated["objects"]),
        (&exact["name"], &exact["objects"])
    );
    let ratio =
        estimated["current_bytes"].as_f64().unwrap() / exact["current_bytes"].as_f64().unwrap();
    assert!((0.99..1.01).contains(&ratio), "{estimated} {exact}");
}

#[test]
fn a_poor_link_changes_no_finding_and_a_stall_is_survived() {
    let (site, link) = site("poor", 5);
    let findings = || {
        let report = json(&site, "");
        let serious = lab::items(&report["findings"]).filter(|it| it["severity"] != "info");
        (
            Vec::from_iter(serious.map(|it| it["id"].clone())),
            report["plan"].clone(),
        )
    };
    let without_delay = findings();
    link.set_speed(LinkSpeed::POOR);
    assert_eq!(findings(), without_delay);

    let user = &site.user;
    let run = user.run_until(&user.replace("node n2 --yes"), "add");
    link.stall(Duration::from_secs(60));
    std::thread::sleep(Duration::from_secs(60));
    if run.end().code != Some(0) {
        user.expect_replace("resume", 0, &[]);
    }
    site.lab.wait_healthy().unwrap();
    user.expect_health("", 0, &["HEALTHY"]);
}

#[test]
fn one_stalled_link_is_not_a_fault_of_its_member() {
    let mut site = start("stalled");
    site.user.timeouts = Some(["2s", "5s"]);
    let link = SlowLink::for_ssh(&site.lab.nodes()[2..]).unwrap();
    link.set_speed(LinkSpeed::VPN);
    // The delays spread the stall over the login, the inspection and the probes.
    for milliseconds in (1500..5000).step_by(500) {
        let output = std::thread::scope(|scope| {
            scope.spawn(|| {
                std::thread::sleep(Duration::from_millis(milliseconds));
                link.stall(Duration::from_secs(8));
            });
            site.user.run(&site.user.health(""))
        });
        assert!(matches!(output.code, Some(0 | 1 | 3)));
        link.stall(Duration::ZERO);
    }
}

#[test]
fn top_names_the_same_namespace_over_a_slow_link() {
    let site = start("top-link");
    for namespace in 0..60 {
        let value = "x".repeat(if namespace == 37 { 60_000 } else { 3000 });
        let puts =
            (0..20).map(|key| format!("put /registry/secrets/team-{namespace}/s{key} {value}\n"));
        let transaction = format!("\n{}\n\n", String::from_iter(puts));
        site.lab.etcdctl(0).arg("txn").input(transaction).succeed();
    }
    let link = SlowLink::for_ssh(site.lab.nodes()).unwrap();
    link.set_speed(LinkSpeed::VPN);
    let report = json(&site, "top --sample 0s");
    assert_contains(&report["notes"], "estimate");
    assert_eq!(report["resources"][0]["namespaces"][0]["name"], "team-37");
    assert_eq!(report["largest"][0]["namespace"], "team-37");
}

#[test]
fn the_snapshot_can_stay_on_a_node() {
    let (site, _link) = site("onnode", 1);
    let replace = |directory| {
        site.user
            .replace(&format!("node n2 --yes --snapshot-on-node {directory}"))
    };
    site.user
        .expect(&replace("/absent"), 3, &["is not an existing directory"]);
    site.user.expect(&replace("/run"), 3, &["is in memory"]);
    let text = site.user.expect(&replace("/var/lib"), 0, &[]);
    let name = text
        .split("/var/lib/etcd-")
        .nth(1)
        .and_then(|it| it.split_once(".db"))
        .unwrap()
        .0;
    let mut copies = [0, 2]
        .map(|node| {
            site.lab
                .node(node)
                .host_path(&format!("/var/lib/etcd-{name}.db"))
        })
        .into_iter();
    site.user.expect(
        &format!(
            "kubectl etcd-health db {}",
            copies.find(|it| it.exists()).unwrap().display()
        ),
        0,
        &[],
    );
    site.lab.wait_healthy().unwrap();
}
