// SPDX-License-Identifier: Apache-2.0

//! Decides which etcd process (a container, pod or service) runs each member in the member list.

use std::cell::OnceCell;

use etcd_api::{Endpoint, is_loopback_or_wildcard};
use model::{ListedMember, MemberId, NodeObservation, ProcessObservation, ProcessState};

pub struct MemberToMatch<'a> {
    pub member: &'a ListedMember,
    pub endpoints: &'a [Endpoint],
    pub node: Option<&'a NodeObservation>,
}

struct UnmatchedProcess {
    process: ProcessObservation,
    /// Whether all processes are on one machine, so that a loopback address identifies this one.
    is_on_only_machine: bool,
    /// The member id in its log, which is parsed only if no URL matches.
    logged_member_id: OnceCell<Option<MemberId>>,
}

/// What a process and a member can have in common.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MatchBy {
    PeerUrl,
    ClientUrl,
    LoggedId,
    Name,
    Host,
    Node,
}

/// Returns each member's process, and leaves unmatched or ambiguous ones in `processes`. A wrong match
/// would cause the wrong member to be restarted or replaced.
pub fn take_member_processes(
    list: &[MemberToMatch<'_>],
    processes: &mut Vec<ProcessObservation>,
) -> Vec<Option<ProcessObservation>> {
    use MatchBy::{ClientUrl, Host, LoggedId, Name, Node, PeerUrl};
    let mut matched: Vec<Option<ProcessObservation>> = list.iter().map(|_| None).collect();
    let is_on_only_machine = processes
        .windows(2)
        .all(|pair| pair[0].seen_on == pair[1].seen_on)
        && processes.iter().all(|it| it.pod.is_none());
    let mut unmatched: Vec<UnmatchedProcess> = std::mem::take(processes)
        .into_iter()
        .map(|process| UnmatchedProcess {
            process,
            is_on_only_machine,
            logged_member_id: OnceCell::new(),
        })
        .collect();
    // The most reliable comes first. etcd keeps only peer URLs unique, so two members can share a name.
    for by in [PeerUrl, ClientUrl, LoggedId, Name, Host, Node] {
        for (listed, slot) in list.iter().zip(&mut matched) {
            if slot.is_none()
                && let Some(index) = find_process(&unmatched, by, listed, list)
            {
                *slot = Some(unmatched.remove(index).process);
            }
        }
    }
    processes.extend(unmatched.into_iter().map(|candidate| candidate.process));
    matched
}

/// Returns the index of the process that matches `listed` and no other member of `list`.
fn find_process(
    unmatched: &[UnmatchedProcess],
    by: MatchBy,
    listed: &MemberToMatch<'_>,
    list: &[MemberToMatch<'_>],
) -> Option<usize> {
    let mut indexes: Vec<usize> = Vec::new();
    for (index, process) in unmatched.iter().enumerate() {
        let count_members = |by| list.iter().filter(|it| process.matches(by, it)).count();
        let matches_only_this = process.matches(by, listed) && count_members(by) == 1;
        // A weaker match never overrides another member's peer URL.
        if matches_only_this && (by == MatchBy::PeerUrl || count_members(MatchBy::PeerUrl) == 0) {
            indexes.push(index);
        }
    }
    // Processes with the same peer URL are starts of one member. Any other tie is ambiguous.
    if indexes.len() > 1 && by != MatchBy::PeerUrl {
        return None;
    }
    use ProcessState::{Paused, Restarting, Running};
    let is_alive = |at: usize| matches!(unmatched[at].process.state, Running | Paused | Restarting);
    let first_alive = indexes.iter().find(|&&index| is_alive(index));
    first_alive.or(indexes.first()).copied()
}

impl UnmatchedProcess {
    fn matches(&self, by: MatchBy, listed: &MemberToMatch<'_>) -> bool {
        let (process, member) = (&self.process, listed.member);
        let name = process.config.get("name");
        let clients = || client_endpoints(process).into_iter();
        match by {
            MatchBy::PeerUrl => self.advertises_peer_url(listed),
            MatchBy::ClientUrl => clients().any(|client| listed.endpoints.contains(&client)),
            MatchBy::LoggedId => self.logged_member_id() == Some(member.id),
            MatchBy::Name => member.is_started() && name == Some(member.name.as_str()),
            // A new member that was started with a wrong URL or name still matches by host.
            MatchBy::Host => {
                let peers = peer_endpoints(member);
                !member.is_started()
                    && clients().any(|client| peers.iter().any(|peer| peer.host == client.host))
            }
            // A pod whose settings are in a file on the node (RKE2) can only match by node.
            MatchBy::Node => match (&process.node, listed.node) {
                (Some(node_name), Some(node)) => name.is_none() && *node_name == node.name,
                _ => false,
            },
        }
    }

    fn advertises_peer_url(&self, listed: &MemberToMatch<'_>) -> bool {
        let mut advertised = endpoints(&self.process, &["initial-advertise-peer-urls"]).into_iter();
        let peers = peer_endpoints(listed.member);
        advertised.any(|a| peers.iter().any(|b| a.host == b.host && a.port == b.port))
            || self.is_on_only_machine
                && self
                    .process
                    .config
                    .urls("initial-advertise-peer-urls")
                    .iter()
                    .any(|url| listed.member.peer_urls.contains(url))
    }

    fn logged_member_id(&self) -> Option<MemberId> {
        *self
            .logged_member_id
            .get_or_init(|| logged_identity(&self.process)?.member_id?.parse().ok())
    }
}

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
    use diagnosis::testing as build;
    use model::{EtcdConfig, LogTail, Probe};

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
