// SPDX-License-Identifier: Apache-2.0
//! Tests how a name, id or address is resolved to a member and its container.

use cluster::access::process_from_inspect;
use cluster::target::{ResolvedTarget, find};
use model::{EtcdConfig, MemberId, MemberObservation, Observation, ProcessObservation};

use super::fixtures::{dead, healthy, id, state};

/// A container of the member `name`, whose `--initial-cluster` also lists node 1 at `port`.
fn process(container: &str, name: &str, peer_url: &str, port: u16) -> ProcessObservation {
    let words = [
        "etcd".to_owned(),
        format!("--name={name}"),
        format!("--initial-advertise-peer-urls={peer_url}"),
        format!("--initial-cluster={name}={peer_url},other=https://10.0.0.1:{port}"),
    ];
    ProcessObservation {
        name: container.to_owned(),
        node: Some("node-2".to_owned()),
        config: EtcdConfig::from_command(words.iter().map(String::as_str), []),
        ..process_from_inspect(&serde_json::Value::Null, "here")
    }
}

fn resolve(observation: &Observation, name: &str) -> ResolvedTarget {
    find(observation, name, false).unwrap()
}

/// The container of member 2 is gone, so discovery has matched that of member 3 to it by name.
#[test]
fn members_with_the_same_name_are_matched_to_containers_by_peer_url() {
    let mut members = vec![healthy(1), dead(2), dead(3)];
    for member in &mut members[1..] {
        if let Some(listed) = &mut member.listed {
            listed.name = "etcd".to_owned();
        }
    }
    members[1].process = Some(process("third", "etcd", "https://10.0.0.3:2380", 2380));
    let observation = state(members).observation;

    let second = resolve(&observation, &id(2).to_string());
    assert!(second.process.is_none(), "{second:?}");
    assert_eq!(second.target.peer_urls, ["https://10.0.0.2:2380"]);
    let third = resolve(&observation, &id(3).to_string());
    assert_eq!(third.process.unwrap().name, "third");
    assert_eq!(third.target.peer_urls, ["https://10.0.0.3:2380"]);
    let both = find(&observation, "etcd", true).unwrap_err().to_string();
    for MemberId(id) in [id(2), id(3)] {
        assert!(both.contains(&format!("{id:x} at ")), "{both}");
    }
}

/// With kubespray's etcd-events, the name matches a member of each cluster, but an address only
/// one.
#[test]
fn two_clusters_on_one_node_are_told_apart_by_their_addresses() {
    let own = process("etcd", "etcd-n2", "https://10.0.0.2:2380", 2380);
    let events = process("events", "etcd-n2", "https://10.0.0.2:2382", 2382);
    let mut both = state(vec![healthy(1), dead(2), healthy(3)]).observation;
    both.members[1].process = Some(own);
    both.members.push(MemberObservation {
        label: "etcd-n2".to_owned(),
        process: Some(events),
        ..MemberObservation::default()
    });
    for name in ["etcd-n2", "node-2"] {
        let text = find(&both, name, true).unwrap_err().to_string();
        assert!(text.contains("events at https://10.0.0.2:2382"), "{text}");
    }
    for (address, container) in [("10.0.0.2:2380", "etcd"), ("10.0.0.2:2382", "events")] {
        let one = resolve(&both, address).process.unwrap();
        assert_eq!(one.name, container);
    }
}

/// The member has moved and its settings have the new address, but the member list has the old one.
#[test]
fn a_member_that_advertises_another_url_still_has_its_container() {
    let mut moved = state(vec![healthy(1), dead(2), healthy(3)]).observation;
    moved.members[1].process = Some(process("etcd", "etcd-n2", "https://10.0.0.9:2380", 2380));
    let member = resolve(&moved, "etcd-n2");
    assert_eq!(member.process.unwrap().name, "etcd");
    assert_eq!(member.target.peer_urls, ["https://10.0.0.9:2380"]);
}
