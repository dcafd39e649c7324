// SPDX-License-Identifier: Apache-2.0
//! Tests the choice of cluster if the same nodes run a second one, such as kubespray's etcd-events.

use std::time::Duration;

use diagnosis::view::{ClusterView, InitialPeers, Target};
use engine::endpoints::{of_cluster, of_other_clusters};
use model::ClusterId;
use model::{
    EtcdConfig, ListedMember, MemberId, MemberObservation, Probe, ReadProbe, ResponseHeader,
};

use super::fixtures::{dead, healthy, state};

const EVENTS: ClusterId = ClusterId(0xe7);

/// A member of etcd-events, as it appears in an observation of the main cluster.
fn events_member(number: u64, list: &[u64]) -> MemberObservation {
    let header = ResponseHeader {
        cluster_id: EVENTS,
        member_id: MemberId(number),
        ..ResponseHeader::default()
    };
    let entry = |number: &u64| ListedMember {
        id: MemberId(*number),
        name: format!("etcd-n{number}"),
        peer_urls: vec![format!("https://10.0.0.{number}:2382")],
        ..ListedMember::default()
    };
    MemberObservation {
        endpoint: Some(format!("https://10.0.0.{number}:2383")),
        serializable_read: Probe::answered(ReadProbe { header }, Duration::ZERO),
        member_list: Probe::answered(list.iter().map(entry).collect(), Duration::ZERO),
        ..MemberObservation::default()
    }
}

fn target(port: u16) -> Target {
    Target {
        name: "etcd-n2".to_owned(),
        peer_urls: vec![format!("https://10.0.0.2:{port}")],
        client_urls: Vec::new(),
    }
}

#[test]
fn the_cluster_that_lists_the_target_is_selected() {
    let mut both = state(vec![healthy(1), healthy(2), healthy(3)]).observation;
    both.members.push(events_member(1, &[1, 2, 3]));
    both.members.push(events_member(3, &[1, 2, 3]));
    assert_eq!(
        ClusterView::new(&both).other_cluster_of(&target(2382)),
        Some(EVENTS)
    );
    assert_eq!(
        ClusterView::new(&both).other_cluster_of(&target(2380)),
        None
    );
    let endpoints = of_cluster(&both, EVENTS).into_iter();
    let endpoints: Vec<String> = endpoints.map(|e| e.to_string()).collect();
    assert_eq!(
        endpoints,
        ["https://10.0.0.1:2383", "https://10.0.0.3:2383"]
    );
    assert!(!of_other_clusters(&both).is_empty());
}

/// The target was removed, wiped, and started with only itself in `--initial-cluster`.
#[test]
fn a_cluster_with_only_the_target_is_not_selected() {
    let mut lost = state(vec![healthy(1), healthy(3)]).observation;
    lost.members.push(events_member(2, &[2]));
    assert_eq!(
        ClusterView::new(&lost).other_cluster_of(&target(2382)),
        None
    );
    assert_eq!(of_other_clusters(&lost), []);
}

#[test]
fn initial_cluster_is_compared_with_the_member_list() {
    let observation = state(vec![healthy(1), dead(2), healthy(3)]).observation;
    let classify = |list: &str| {
        let list = format!("--initial-cluster={list}");
        let config = EtcdConfig::from_command(["etcd", "--name=etcd-n2", &list], []);
        ClusterView::new(&observation).initial_peers(&config)
    };
    let (own, other) = ("etcd-n2=https://10.0.0.2:2382", "etcd-n1=https://10.0.0.1");
    assert_eq!(classify(own), InitialPeers::NoPeers);
    assert_eq!(
        classify(&format!("{own},{other}:2380")),
        InitialPeers::SomeAreMembers
    );
    let unlisted = InitialPeers::NoneAreMembers("https://10.0.0.1:2382".to_owned());
    assert_eq!(classify(&format!("{own},{other}:2382")), unlisted);
}
