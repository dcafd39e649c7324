// SPDX-License-Identifier: Apache-2.0

//! Tests the network between members, if `window` sees signs of a bad link. The node helper connects from one
//! member's node to the peer URLs in the member list, and to nothing else.

use std::time::Duration;

use etcd_api::Endpoint;
use futures_util::future::join_all;
use machine::Machine;
use model::{ListedMember, MemberObservation, PeerLink};
use tokio::time::timeout;

/// The node helper, which runs the test on the node, ends by itself within six seconds.
const LINK_TEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Tests the link to each other member, and omits those that could not be tested.
pub(super) async fn test(
    machine: &dyn Machine,
    from: &MemberObservation,
    members: &[MemberObservation],
) -> Vec<PeerLink> {
    let peers = members.iter().filter_map(|member| member.listed.as_ref());
    let peers = peers.filter(|peer| Some(peer.id) != from.id());
    let links =
        join_all(peers.map(|peer| timeout(LINK_TEST_TIMEOUT, test_link(machine, peer)))).await;
    links.into_iter().filter_map(|link| link.ok()?).collect()
}

async fn test_link(machine: &dyn Machine, peer: &ListedMember) -> Option<PeerLink> {
    // etcd tries every URL and address of a peer, so the failure of one of several proves nothing.
    let [url] = &peer.peer_urls[..] else {
        return None;
    };
    let endpoint = Endpoint::parse(url, /* default_tls */ true).ok()?;
    let addresses = machine.resolve(&endpoint.host).await.ok()?;
    let address = addresses.first().filter(|_| addresses.len() == 1)?;
    let command = node_helper::Command::link(*address, endpoint.port);
    let output = machine.run_helper(&command).await.ok()?;
    Some(PeerLink {
        to: peer.id,
        address: endpoint.authority(),
        result: serde_json::from_slice(&output.stdout).ok()?,
    })
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use model::LinkResult;

    use super::*;

    #[tokio::test]
    async fn a_link_is_sound_even_if_the_server_never_reads() {
        let machine = machine::local(&node_helper::HelperSource::default()).unwrap();
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let peer = ListedMember {
            peer_urls: vec![format!("https://{}", socket.local_addr().unwrap())],
            ..ListedMember::default()
        };
        let test = async || test_link(machine.as_ref(), &peer).await.unwrap().result;
        assert_eq!(test().await, LinkResult::Refused);
        let _listener = socket.listen(1).unwrap();
        let result = test().await;
        let is_sound = matches!(
            result,
            LinkResult::Connected {
                lost_packets: None | Some(0..4),
                carries_large_packets: Some(true),
                ..
            }
        );
        assert!(is_sound, "{result:?}");
    }
}
