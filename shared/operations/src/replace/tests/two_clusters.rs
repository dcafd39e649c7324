// SPDX-License-Identifier: Apache-2.0

use std::time::Duration;

use super::fixtures::{dead, healthy, state};
use diagnosis::model::{
    EtcdConfig, ListedMember, MemberId, MemberObservation, Probe, ReadProbe, ResponseHeader,
};
use diagnosis::view::{InitialPeers, Target};
use diagnosis::{model::ClusterId, view::ClusterView};
use engine::endpoints::{of_cluster, of_other_clusters};

const EVENTS: ClusterId = ClusterId(0xe7);

/// What a member of etcd-events answers, where etcd is looked at.
fn of_events(number: u64, list: &[u64]) -> MemberObservation {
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
fn the_cluster_that_lists_the_target_is_the_one_that_is_meant() {
    let mut both = state(vec![healthy(1), healthy(2), healthy(3)]).observation;
    both.members.push(of_events(1, &[1, 2, 3]));
    both.members.push(of_events(3, &[1, 2, 3]));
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

/// Removed, wiped, and started with a list of itself alone.
#[test]
fn a_cluster_of_the_target_alone_is_not_where_it_belongs() {
    let mut lost = state(vec![healthy(1), healthy(3)]).observation;
    lost.members.push(of_events(2, &[2]));
    assert_eq!(
        ClusterView::new(&lost).other_cluster_of(&target(2382)),
        None
    );
    assert_eq!(of_other_clusters(&lost), []);
}

#[test]
fn a_process_tells_by_its_own_list_whether_it_was_made_for_this_cluster() {
    let observation = state(vec![healthy(1), dead(2), healthy(3)]).observation;
    let says = |list: &str| {
        let list = format!("--initial-cluster={list}");
        let config = EtcdConfig::from_command(["etcd", "--name=etcd-n2", &list], []);
        ClusterView::new(&observation).initial_peers(&config)
    };
    let (own, other) = ("etcd-n2=https://10.0.0.2:2382", "etcd-n1=https://10.0.0.1");
    assert_eq!(says(own), InitialPeers::None);
    assert_eq!(says(&format!("{own},{other}:2380")), InitialPeers::Listed);
    let strangers = InitialPeers::Unlisted("https://10.0.0.1:2382".to_owned());
    assert_eq!(says(&format!("{own},{other}:2382")), strangers);
}
