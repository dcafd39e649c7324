// SPDX-License-Identifier: Apache-2.0

//! Decides which etcd process (a container, pod or service) runs each member in the member list.

use std::cell::OnceCell;
use std::cmp::Reverse;

use diagnosis::model::{ListedMember, MemberId, NodeObservation, ProcessObservation, ProcessState};
use etcd_api::{Endpoint, is_loopback_or_wildcard};

/// A listed member with its endpoints and its Kubernetes node.
pub struct MemberToMatch<'a> {
    pub member: &'a ListedMember,
    pub endpoints: &'a [Endpoint],
    pub node: Option<&'a NodeObservation>,
}

/// A process that has not been matched to a member yet.
struct UnmatchedProcess {
    process: ProcessObservation,
    /// The member id in its log, which is parsed only if no URL matches.
    logged_member_id: OnceCell<Option<MemberId>>,
}

/// The tests that match a process to a member, most reliable first. etcd keeps only peer URLs unique,
/// so two members can have the same name.
const MATCHERS: &[fn(&UnmatchedProcess, &MemberToMatch<'_>) -> bool] = &[
    |candidate, listed| candidate.advertises_peer_url(listed),
    |candidate, listed| {
        let clients = client_endpoints(&candidate.process);
        clients.iter().any(|url| listed.endpoints.contains(url))
    },
    |candidate, listed| candidate.logged_member_id() == Some(listed.member.id),
    |candidate, listed| {
        let name = candidate.process.config.get("name");
        listed.member.is_started() && name == Some(&listed.member.name)
    },
    // A new member that was started with a wrong URL or name still matches by host.
    |candidate, listed| {
        let peers = peer_endpoints(listed.member);
        let is_same_host =
            |configured: &Endpoint| peers.iter().any(|peer| peer.host == configured.host);
        let clients = client_endpoints(&candidate.process);
        !listed.member.is_started() && clients.iter().any(is_same_host)
    },
    // A pod whose settings are in a file on the node (RKE2) can only match by node.
    |candidate, listed| {
        let node = listed.node.map(|node| &node.name);
        let is_same_node =
            candidate.process.node.is_some() && candidate.process.node.as_ref() == node;
        is_same_node && candidate.process.config.get("name").is_none()
    },
];

/// Returns each member's process, and leaves unmatched or ambiguous ones in `processes`. A wrong match
/// would cause the wrong member to be restarted or replaced.
pub fn take_member_processes(
    list: &[MemberToMatch<'_>],
    processes: &mut Vec<ProcessObservation>,
) -> Vec<Option<ProcessObservation>> {
    let mut matched: Vec<Option<ProcessObservation>> = list.iter().map(|_| None).collect();
    let mut unmatched: Vec<UnmatchedProcess> = std::mem::take(processes)
        .into_iter()
        .map(|process| UnmatchedProcess {
            process,
            logged_member_id: OnceCell::new(),
        })
        .collect();
    for (rank, matches) in MATCHERS.iter().enumerate() {
        let is_peer_url_test = rank == 0;
        for (listed, slot) in list.iter().zip(&mut matched) {
            if slot.is_some() {
                continue;
            }
            let matches_only_this = |candidate: &UnmatchedProcess| {
                matches(candidate, listed)
                    && list.iter().filter(|other| matches(candidate, other)).count() == 1
                    // A weaker test never overrides another member's peer URL.
                    && (is_peer_url_test
                        || !list.iter().any(|other| candidate.advertises_peer_url(other)))
            };
            let matching_indexes: Vec<usize> = (0..unmatched.len())
                .filter(|index| unmatched.get(*index).is_some_and(matches_only_this))
                .collect();
            // Processes with the same peer URL are starts of one member, so the first live one
            // wins. A tie in any other test is ambiguous and matches nothing.
            let best = match matching_indexes.as_slice() {
                [one] => Some(*one),
                _ if is_peer_url_test => matching_indexes.iter().copied().max_by_key(|index| {
                    let is_alive = unmatched.get(*index).map(UnmatchedProcess::is_alive);
                    (is_alive, Reverse(*index))
                }),
                _ => None,
            };
            if let Some(index) = best {
                *slot = Some(unmatched.remove(index).process);
            }
        }
    }
    processes.extend(unmatched.into_iter().map(|candidate| candidate.process));
    matched
}

impl UnmatchedProcess {
    fn advertises_peer_url(&self, listed: &MemberToMatch<'_>) -> bool {
        let configured = endpoints(&self.process, &["initial-advertise-peer-urls"]);
        let peers = peer_endpoints(listed.member);
        configured.iter().any(|configured| {
            peers
                .iter()
                .any(|peer| (&peer.host, peer.port) == (&configured.host, configured.port))
        })
    }

    fn logged_member_id(&self) -> Option<MemberId> {
        *self
            .logged_member_id
            .get_or_init(|| logged_identity(&self.process)?.member_id?.parse().ok())
    }

    fn is_alive(&self) -> bool {
        use ProcessState::{Paused, Restarting, Running};
        matches!(self.process.state, Running | Paused | Restarting)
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
        .filter_map(|url| Endpoint::parse(url, /* default_tls */ true).ok())
        .filter(|endpoint| !is_loopback_or_wildcard(&endpoint.host))
        .collect()
}

pub(crate) fn peer_endpoints(member: &ListedMember) -> Vec<Endpoint> {
    let urls = member.peer_urls.iter();
    urls.filter_map(|url| Endpoint::parse(url, /* default_tls */ true).ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use diagnosis::model::{EtcdConfig, LogTail, Probe};
    use diagnosis::testing as build;

    /// Returns a list in which two members have the same name, which etcd permits.
    fn list_with_duplicate_name() -> Vec<ListedMember> {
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
    fn match_results(mut processes: Vec<ProcessObservation>) -> Vec<String> {
        let list = list_with_duplicate_name();
        let endpoints: Vec<Vec<Endpoint>> = list
            .iter()
            .map(|m| {
                m.client_urls
                    .iter()
                    .filter_map(|u| Endpoint::parse(u, true).ok())
                    .collect()
            })
            .collect();
        let listed: Vec<MemberToMatch<'_>> = list
            .iter()
            .zip(&endpoints)
            .map(|(member, endpoints)| MemberToMatch {
                member,
                endpoints,
                node: None,
            })
            .collect();
        let matched = take_member_processes(&listed, &mut processes);
        let matched = matched
            .into_iter()
            .map(|candidate| candidate.map_or("-".to_owned(), |candidate| candidate.seen_on));
        let left = processes.iter().map(|p| format!("left {}", p.seen_on));
        matched.chain(left).collect()
    }

    #[test]
    fn members_with_the_same_name_never_get_each_others_process() {
        let named = "--name=etcd1";
        let second = "--initial-advertise-peer-urls=https://10.0.0.2:2380";
        // The first member's engine does not respond.
        let by_url = vec![process("b", &[named, second])];
        assert_eq!(match_results(by_url), ["-", "b", "-"]);
        let client = "--advertise-client-urls=https://10.0.0.2:2379";
        let by_client = vec![process("b", &[named, client])];
        assert_eq!(match_results(by_client), ["-", "b", "-"]);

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
        assert_eq!(match_results(vec![by_log]), ["-", "b", "-"]);

        let ambiguous = vec![process("b", &[named])];
        assert_eq!(match_results(ambiguous), ["-", "-", "-", "left b"]);
        let unique = vec![process("c", &["--name=etcd-n3"])];
        assert_eq!(match_results(unique), ["-", "-", "c"]);
    }

    #[test]
    fn a_running_process_is_preferred_to_an_exited_one() {
        let configured = [
            "--name=etcd-n3",
            "--initial-advertise-peer-urls=https://10.0.0.3:2380",
        ];
        let old = ProcessObservation {
            state: ProcessState::Exited,
            ..process("old", &configured)
        };
        let found = match_results(vec![old, process("new", &configured)]);
        assert_eq!(found, ["-", "-", "new", "left old"]);
    }
}
