// SPDX-License-Identifier: Apache-2.0

//! Matches processes to the members that they run.

use std::cell::OnceCell;
use std::cmp::Reverse;

use diagnosis::model::{ListedMember, MemberId, NodeObservation, ProcessObservation, ProcessState};
use etcd_api::{Endpoint, is_loopback_or_wildcard};

/// A listed member with its endpoints and its Kubernetes node.
pub struct Listed<'a> {
    pub member: &'a ListedMember,
    pub endpoints: &'a [Endpoint],
    pub node: Option<&'a NodeObservation>,
}

/// A process that has not been matched to a member yet.
struct Unclaimed {
    process: ProcessObservation,
    /// The member id in its log, which is parsed only if no URL matches.
    logged: OnceCell<Option<MemberId>>,
}

/// The tests that match a process to a member, most reliable first. etcd keeps only peer URLs unique,
/// so two members can have the same name.
const MATCHERS: &[fn(&Unclaimed, &Listed<'_>) -> bool] = &[
    |p, listed| p.advertises_peer_url(listed),
    |p, listed| p.clients().iter().any(|own| listed.endpoints.contains(own)),
    |p, listed| p.logged() == Some(listed.member.id),
    |p, listed| {
        let name = p.process.config.get("name");
        listed.member.is_started() && name == Some(&listed.member.name)
    },
    // A new member that was started with a wrong URL or name still matches by host.
    |p, listed| {
        let peers = peer_endpoints(listed.member);
        let is_there = |own: &Endpoint| peers.iter().any(|peer| peer.host == own.host);
        !listed.member.is_started() && p.clients().iter().any(is_there)
    },
    // A pod whose settings are in a file on the node (RKE2) can only match by node.
    |p, listed| {
        let node = listed.node.map(|node| &node.name);
        let is_there = p.process.node.is_some() && p.process.node.as_ref() == node;
        is_there && p.process.config.get("name").is_none()
    },
];

/// Returns each member's process, and leaves unmatched or ambiguous ones in `processes`. A wrong match
/// would cause the wrong member to be restarted or replaced.
pub fn owners(
    list: &[Listed<'_>],
    processes: &mut Vec<ProcessObservation>,
) -> Vec<Option<ProcessObservation>> {
    let mut owned: Vec<Option<ProcessObservation>> = list.iter().map(|_| None).collect();
    let mut unclaimed: Vec<Unclaimed> = std::mem::take(processes)
        .into_iter()
        .map(|process| Unclaimed {
            process,
            logged: OnceCell::new(),
        })
        .collect();
    for (rank, matches) in MATCHERS.iter().enumerate() {
        for (at, listed) in list.iter().enumerate() {
            let has_one = owned.get(at).is_none_or(Option::is_some);
            if has_one || unclaimed.is_empty() {
                continue;
            }
            let matches_only_this = |p: &Unclaimed| {
                matches(p, listed)
                    && list.iter().filter(|other| matches(p, other)).count() == 1
                    // A weaker test never overrides another member's peer URL.
                    && (rank == 0 || !list.iter().any(|other| p.advertises_peer_url(other)))
            };
            let claimed: Vec<usize> = (0..unclaimed.len())
                .filter(|index| unclaimed.get(*index).is_some_and(matches_only_this))
                .collect();
            // Processes with the same peer URL are runs of one member. Other ties are ambiguous.
            let best = match claimed.as_slice() {
                [one] => Some(*one),
                _ if rank == 0 => claimed.iter().copied().max_by_key(|index| {
                    (
                        unclaimed.get(*index).map(Unclaimed::is_alive),
                        Reverse(*index),
                    )
                }),
                _ => None,
            };
            if let (Some(index), Some(slot)) = (best, owned.get_mut(at)) {
                *slot = Some(unclaimed.remove(index).process);
            }
        }
    }
    processes.extend(unclaimed.into_iter().map(|p| p.process));
    owned
}

impl Unclaimed {
    fn advertises_peer_url(&self, listed: &Listed<'_>) -> bool {
        let own = endpoints(&self.process, &["initial-advertise-peer-urls"]);
        let peers = peer_endpoints(listed.member);
        own.iter().any(|own| {
            peers
                .iter()
                .any(|peer| (&peer.host, peer.port) == (&own.host, own.port))
        })
    }

    fn clients(&self) -> Vec<Endpoint> {
        client_endpoints(&self.process)
    }

    fn logged(&self) -> Option<MemberId> {
        *self
            .logged
            .get_or_init(|| logged_identity(&self.process)?.member_id?.parse().ok())
    }

    fn is_alive(&self) -> bool {
        matches!(
            self.process.state,
            ProcessState::Running | ProcessState::Paused | ProcessState::Restarting
        )
    }
}

/// Returns the ids that the process has written to its log.
pub(super) fn logged_identity(process: &ProcessObservation) -> Option<etcd_logs::Identity> {
    let lines = process.log.value()?.lines.iter().map(String::as_str);
    Some(etcd_logs::catalogue().ok()?.scan(lines).ok()?.identity)
}

/// Returns a process's client endpoints, except loopback and wildcard addresses.
pub(crate) fn client_endpoints(process: &ProcessObservation) -> Vec<Endpoint> {
    endpoints(process, &["advertise-client-urls", "listen-client-urls"])
}

fn endpoints(process: &ProcessObservation, flags: &[&str]) -> Vec<Endpoint> {
    flags
        .iter()
        .filter_map(|flag| process.config.get(flag))
        .flat_map(|urls| urls.split(','))
        .filter_map(|url| Endpoint::parse(url, true).ok())
        .filter(|endpoint| !is_loopback_or_wildcard(&endpoint.host))
        .collect()
}

pub(crate) fn peer_endpoints(member: &ListedMember) -> Vec<Endpoint> {
    member
        .peer_urls
        .iter()
        .filter_map(|url| Endpoint::parse(url, true).ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use diagnosis::model::{EtcdConfig, LogTail, Probe};
    use diagnosis::testing as build;

    /// Returns a list in which two members have the same name, which etcd permits.
    fn twins() -> Vec<ListedMember> {
        let twin = |index| ListedMember {
            name: "etcd1".to_owned(),
            ..build::listed(index)
        };
        vec![twin(1), twin(2), build::listed(3)]
    }

    fn process(place: &str, words: &[&str]) -> ProcessObservation {
        ProcessObservation {
            seen_on: place.to_owned(),
            config: EtcdConfig::from_command(words.iter().copied(), []),
            ..build::process(1)
        }
    }

    /// Returns the `seen_on` of each member's process, followed by those of the unmatched processes.
    fn seen(list: &[ListedMember], mut processes: Vec<ProcessObservation>) -> Vec<String> {
        let endpoints: Vec<Vec<Endpoint>> = list
            .iter()
            .map(|m| {
                m.client_urls
                    .iter()
                    .filter_map(|u| Endpoint::parse(u, true).ok())
                    .collect()
            })
            .collect();
        let listed: Vec<Listed<'_>> = list
            .iter()
            .zip(&endpoints)
            .map(|(member, endpoints)| Listed {
                member,
                endpoints,
                node: None,
            })
            .collect();
        let owned = owners(&listed, &mut processes);
        let owned = owned
            .into_iter()
            .map(|p| p.map_or("-".to_owned(), |p| p.seen_on));
        owned
            .chain(processes.into_iter().map(|p| format!("left {}", p.seen_on)))
            .collect()
    }

    #[test]
    fn of_two_members_with_one_name_each_has_its_own_process_or_none() {
        let named = "--name=etcd1";
        let second = "--initial-advertise-peer-urls=https://10.0.0.2:2380";
        // The first member's engine does not respond.
        let by_url = vec![process("b", &[named, second])];
        assert_eq!(seen(&twins(), by_url), ["-", "b", "-"]);
        let client = "--advertise-client-urls=https://10.0.0.2:2379";
        let by_client = vec![process("b", &[named, client])];
        assert_eq!(seen(&twins(), by_client), ["-", "b", "-"]);

        let mut by_log = process("b", &[named]);
        let line = format!(
            "2026-11-22 07:41:43.251403 I | etcdserver: restarting member {} in cluster {} at commit index 9",
            build::id(2),
            build::CLUSTER
        );
        let tail = LogTail {
            source: String::new(),
            lines: vec![line],
        };
        by_log.log = Probe::answered(tail, Duration::ZERO);
        assert_eq!(seen(&twins(), vec![by_log]), ["-", "b", "-"]);

        let ambiguous = vec![process("b", &[named])];
        assert_eq!(seen(&twins(), ambiguous), ["-", "-", "-", "left b"]);
        let unique = vec![process("c", &["--name=etcd-n3"])];
        assert_eq!(seen(&twins(), unique), ["-", "-", "c"]);
    }

    #[test]
    fn a_running_process_is_preferred_to_an_exited_one() {
        let own = [
            "--name=etcd-n3",
            "--initial-advertise-peer-urls=https://10.0.0.3:2380",
        ];
        let old = ProcessObservation {
            state: ProcessState::Exited,
            ..process("old", &own)
        };
        let found = seen(&twins(), vec![old, process("new", &own)]);
        assert_eq!(found, ["-", "-", "new", "left old"]);
    }
}
