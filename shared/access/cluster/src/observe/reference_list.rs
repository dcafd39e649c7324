// SPDX-License-Identifier: Apache-2.0

//! Chooses which member list to trust when the members disagree or do not answer. A slice of `EndpointProbes`
//! references stands for one cluster: the `answers` of all endpoints that report its id.

use std::collections::BTreeMap;

use diagnosis::rules::{bootstrap_ids, parse_initial_cluster};
use model::{ClusterId, ListSource, ListedMember, ProcessObservation, ProcessState};
use recovery::supersedes;

use super::EndpointProbes;
use super::process_match::logged_identity;

/// The member list with which all other observations are compared.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ReferenceList {
    pub cluster_id: Option<ClusterId>,
    pub members: Vec<ListedMember>,
    /// Where the list came from, which decides how far it can be trusted.
    pub source: ListSource,
}

/// Chooses the list from members that serve linearizable reads, or else from any that respond, the
/// cache, or the processes' flags, in that order.
///
/// A member that was bootstrapped again by mistake forms a one-member cluster that serves reads even if
/// the real one has no quorum. It is ignored if another cluster lists its address. The remaining
/// clusters are ranked by cached members, quorum, responding members, list length and raft term.
pub fn choose(
    probes: &[EndpointProbes],
    processes: &[ProcessObservation],
    cached: &[ListedMember],
) -> ReferenceList {
    let mut clusters: BTreeMap<ClusterId, Vec<&EndpointProbes>> = BTreeMap::new();
    for answer in probes {
        if let Some((header, _)) = answer.member_list.value() {
            clusters.entry(header.cluster_id).or_default().push(answer);
        }
    }
    let mut ineligible: Vec<ClusterId> = Vec::new();
    for (id, cluster) in &clusters {
        for (_, rival) in clusters.iter().filter(|(other, _)| *other != id) {
            // A one-member cluster is no mistake if a recovery created it from `rival`.
            let is_mistake =
                is_lone_former_member(cluster, rival) && !is_superseded(rival, cluster);
            if is_mistake || is_superseded(cluster, rival) {
                ineligible.push(*id);
            }
        }
    }
    clusters.retain(|cluster, _| !ineligible.contains(cluster));
    let best = clusters.into_iter().max_by_key(|(_, answers)| {
        let count_cached = |list: &[ListedMember]| {
            let is_known = |member: &&ListedMember| cached.iter().any(|old| old.id == member.id);
            list.iter().filter(is_known).count()
        };
        (
            lists(answers).map(count_cached).max(),
            answers.iter().any(|answer| has_quorum(answer)),
            answers.len(),
            lists(answers).map(<[_]>::len).max(),
            answers.iter().filter_map(|a| term(a)).max(),
        )
    });
    if let Some(list) = best.and_then(|(cluster, answers)| most_advanced_list(cluster, answers)) {
        return list;
    }
    let configured = from_configuration(processes);
    // A shorter stored list may come from a forced start, which the omitted members know nothing about.
    let stored = processes
        .iter()
        .filter_map(ProcessObservation::stored_membership)
        .max_by_key(|raft| (raft.entry_term, raft.commit_index));
    if let Some(raft) =
        stored.filter(|raft| raft.members.len() > configured.members.len().max(cached.len()))
    {
        return ReferenceList {
            cluster_id: None,
            members: sorted(
                raft.members
                    .iter()
                    .map(|it| with_name(it, processes, &configured))
                    .collect(),
            ),
            source: ListSource::Files,
        };
    }
    // The cached list can omit as many processes with data as it has members. One that was cached after
    // `--force-new-cluster` does, and the omitted members may still have their own quorum.
    let is_omitted = |process: &&ProcessObservation| {
        let urls = process.config.urls("initial-advertise-peer-urls");
        let is_cached = cached.iter().any(|member| {
            process.config.get("name") == Some(&member.name) || member.peer_urls == urls
        });
        let storage = process.host.as_ref().and_then(|it| it.storage.as_ref());
        !is_cached
            && (process.state == ProcessState::Running || storage.is_some_and(|it| !it.is_empty))
    };
    let is_outnumbered = processes.iter().filter(is_omitted).count() >= cached.len();
    let is_incomplete = configured.members.len() > cached.len() && is_outnumbered;
    if cached.is_empty() || is_incomplete {
        return from_talos_nodes(probes, processes).unwrap_or(configured);
    }
    ReferenceList {
        cluster_id: None,
        members: sorted(cached.to_vec()),
        source: ListSource::Cache,
    }
}

/// Completes a stored entry. In a live list, an empty name means that the member has never started, but the
/// log and the databases of etcd 3.5.1 to 3.5.19 have no name for any member that joined later.
fn with_name(
    stored: &ListedMember,
    processes: &[ProcessObservation],
    configured: &ReferenceList,
) -> ListedMember {
    let mut member = stored.clone();
    if member.name.is_empty() {
        let config = processes
            .iter()
            .map(|it| &it.config)
            .find(|it| it.urls("initial-advertise-peer-urls") == stored.peer_urls);
        let entry = configured
            .members
            .iter()
            .find(|it| it.peer_urls == stored.peer_urls);
        let name = config
            .and_then(|it| it.get("name"))
            .or(entry.map(|it| it.name.as_str()));
        member.name = name.map_or_else(|| stored.id.to_string(), str::to_owned);
        member.client_urls = config.map_or_default(|it| it.urls("advertise-client-urls"));
    }
    member
}

/// Whether cluster `new` was recovered from cluster `old`, whose members have since come back. Such clusters
/// share a peer URL, and `supersedes` detects the jump in revision that a recovery adds.
fn is_superseded(old: &[&EndpointProbes], new: &[&EndpointProbes]) -> bool {
    let revision = |answers: &[&EndpointProbes]| {
        let revisions = answers.iter().filter_map(|a| Some(a.header()?.revision));
        revisions.max().filter(|revision| *revision > 0)
    };
    let is_old_url = |url| {
        let mut old_members = lists(old).flatten();
        old_members.any(|member| member.peer_urls.contains(url))
    };
    let mut new_urls = lists(new).flatten().flat_map(|member| &member.peer_urls);
    let revisions = revision(new).zip(revision(old));
    new_urls.any(is_old_url) && revisions.is_some_and(|(new, old)| supersedes(new, old))
}

/// Whether `candidate` is a one-member cluster whose peer URL is in a longer list of `others`.
fn is_lone_former_member(candidate: &[&EndpointProbes], others: &[&EndpointProbes]) -> bool {
    lists(candidate).all(|list| match list {
        [alone] => lists(others).any(|other_list| {
            let mut urls = other_list.iter().flat_map(|member| &member.peer_urls);
            other_list.len() > 1 && urls.any(|url| alone.peer_urls.contains(url))
        }),
        _ => false,
    })
}

/// Whether `alone` started over as a one-member cluster with the same cluster id, while `other` still lists
/// it. A regular removal of `other` can leave the same two lists, but then `alone` is not behind and `other`
/// has no quorum.
fn has_split_from(alone: &EndpointProbes, other: &EndpointProbes) -> bool {
    let revision = |probes: &EndpointProbes| probes.header().map(|header| header.revision);
    let statuses = alone.status.value().zip(other.status.value());
    let is_behind = revision(alone) < revision(other)
        || statuses.is_some_and(|(a, b)| a.raft_index < b.raft_index);
    is_lone_former_member(&[alone], &[other]) && (is_behind || has_quorum(other))
}

fn lists<'a>(answers: &[&'a EndpointProbes]) -> impl Iterator<Item = &'a [ListedMember]> {
    let lists = answers.iter().filter_map(|a| a.member_list.value());
    lists.map(|(_, list)| list.as_slice())
}

fn has_quorum(answer: &EndpointProbes) -> bool {
    answer.linearizable_read.value().is_some()
}

/// Returns the list of the most advanced member that has not split off, preferring those with a quorum. A
/// member that was removed during a partition has an outdated list.
fn most_advanced_list(
    cluster: ClusterId,
    mut answers: Vec<&EndpointProbes>,
) -> Option<ReferenceList> {
    let all = answers.clone();
    answers.retain(|answer| !all.iter().any(|other| has_split_from(answer, other)));
    let is_confirmed = answers.iter().any(|answer| has_quorum(answer));
    answers.retain(|answer| !is_confirmed || has_quorum(answer));
    // The endpoint only breaks ties, so that the choice is repeatable.
    let most_advanced = answers.into_iter().max_by_key(|a| {
        let status = a.status.value();
        let progress = status.map(|s| (s.raft_term, s.raft_applied_index, s.raft_index));
        (progress, std::cmp::Reverse(a.endpoint.clone()))
    });
    let (header, list) = most_advanced?.member_list.value()?;
    let member = list.iter().find(|m| m.id == header.member_id);
    let member = member.map_or_else(|| header.member_id.to_string(), ListedMember::label);
    Some(ReferenceList {
        cluster_id: Some(cluster),
        members: sorted(list.clone()),
        source: if is_confirmed {
            ListSource::Linearizable { member }
        } else {
            ListSource::Serializable { member }
        },
    })
}

fn term(probes: &EndpointProbes) -> Option<u64> {
    probes.header().map(|header| header.raft_term)
}

fn sorted(mut members: Vec<ListedMember>) -> Vec<ListedMember> {
    members.sort_by_key(ListedMember::label);
    members
}

/// On Talos, `--initial-cluster` lists only the nodes that joined earlier, or none after a restart. Each
/// control-plane node is probed, and is meant to be a member.
fn from_talos_nodes(
    probes: &[EndpointProbes],
    processes: &[ProcessObservation],
) -> Option<ReferenceList> {
    let running = processes.iter().find(|it| {
        it.kind == model::ProcessKind::TalosService && it.state == ProcessState::Running
    })?;
    let mut entries = Vec::new();
    for host in probes.iter().map(|it| &it.endpoint.host) {
        let node = format!("talos://{host}");
        let config = processes.iter().find(|it| it.seen_on == node);
        let setting = |flag| config.and_then(|it| it.config.get(flag));
        let usual = format!("https://{}:2380", model::url::bracket_ipv6(host));
        for url in setting("initial-advertise-peer-urls")
            .unwrap_or(&usual)
            .split(',')
        {
            entries.push(format!("{}={url}", setting("name").unwrap_or(host)));
        }
    }
    let mut complete = running.clone();
    (complete.config.flags).insert("initial-cluster".to_owned(), entries.join(","));
    Some(from_configuration(&[processes, &[complete]].concat()))
}

/// Builds a list from the longest `--initial-cluster` of the processes, with the ids that etcd derives from
/// that flag at its first start. The membership may have changed since then.
fn from_configuration(processes: &[ProcessObservation]) -> ReferenceList {
    let with_ids = processes
        .iter()
        .filter_map(|p| Some((p, bootstrap_ids(&p.config)?)));
    let Some((process, ids)) = with_ids.max_by_key(|(_, ids)| ids.members.len()) else {
        return ReferenceList::default();
    };
    let urls = parse_initial_cluster(process.config.get("initial-cluster").unwrap_or_default());
    let process_named = |name: &str| {
        processes
            .iter()
            .find(|p| p.config.get("name") == Some(name))
    };
    let members = ids.members.iter().map(|(name, id)| ListedMember {
        id: *id,
        name: name.clone(),
        client_urls: process_named(name)
            .and_then(|p| p.config.get("advertise-client-urls"))
            .map_or_default(|urls| urls.split(',').map(str::to_owned).collect()),
        peer_urls: urls.get(name).cloned().unwrap_or_default(),
        is_learner: false,
    });
    // The derived cluster id is wrong if the members joined one at a time, so the logs must confirm
    // it. They must all agree, because a wiped member that starts over logs the derived id too.
    let logged_ids: Vec<_> = processes.iter().filter_map(logged_cluster).collect();
    let is_confirmed = !logged_ids.is_empty() && logged_ids.iter().all(|id| *id == ids.cluster);
    ReferenceList {
        cluster_id: is_confirmed.then_some(ids.cluster),
        members: sorted(members.collect()),
        source: ListSource::Configuration,
    }
}

fn logged_cluster(process: &ProcessObservation) -> Option<ClusterId> {
    logged_identity(process)?.cluster_id?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use etcd_api::Endpoint;
    use model::{EtcdConfig, LogTail, MemberId, Probe, ReadProbe, ResponseHeader};

    fn entry(id: u64) -> ListedMember {
        ListedMember {
            id: MemberId(id),
            name: format!("m{id}"),
            peer_urls: vec![format!("https://{id}:2380")],
            ..ListedMember::default()
        }
    }

    fn probes(id: u64, list: &[u64], confirmed: bool) -> EndpointProbes {
        let header = ResponseHeader {
            cluster_id: ClusterId(7),
            member_id: MemberId(id),
            ..ResponseHeader::default()
        };
        let answered = Duration::ZERO;
        let list: Vec<ListedMember> = list.iter().map(|id| entry(*id)).collect();
        EndpointProbes {
            linearizable_read: if confirmed {
                Probe::answered(ReadProbe { header }, answered)
            } else {
                Probe::NotTried
            },
            member_list: Probe::answered((header, list), answered),
            ..EndpointProbes::not_probed(
                Endpoint::parse(&format!("https://{id}:2379"), true).unwrap(),
            )
        }
    }

    #[test]
    fn a_confirmed_list_is_preferred_to_that_of_a_removed_member() {
        let answers = [
            probes(1, &[1, 3], true),
            probes(2, &[1, 2, 3], false),
            probes(3, &[1, 3], true),
        ];
        let known: Vec<ListedMember> = [1, 2, 3].map(entry).to_vec();
        let list = choose(&answers, &[], &known);
        assert!(matches!(list.source, ListSource::Linearizable { .. }));
        let ids: Vec<u64> = list.members.iter().map(|member| member.id.0).collect();
        assert_eq!(ids, [1, 3]);
    }

    #[test]
    fn a_cluster_id_that_is_derived_from_flags_needs_logs_that_all_confirm_it() {
        let flags = ["--initial-cluster=a=https://a:2380,b=https://b:2380"];
        let process = ProcessObservation {
            config: EtcdConfig::from_command(flags, []),
            ..diagnosis::testing::process(1)
        };
        let derived = bootstrap_ids(&process.config).unwrap().cluster;
        let logging = |cluster: &ClusterId| {
            let lines = vec![format!(
                "2026-11-22 07:41:43.251403 I | etcdserver: restarting member 1 in cluster \
                 {cluster} at commit index 9"
            )];
            let source = String::new();
            ProcessObservation {
                log: Probe::answered(LogTail { source, lines }, Duration::ZERO),
                ..process.clone()
            }
        };
        for (logged, expected) in [
            (vec![], None),
            (vec![ClusterId(7)], None),
            (vec![derived, ClusterId(7)], None),
            (vec![derived], Some(derived)),
        ] {
            let mut processes = vec![process.clone()];
            processes.extend(logged.iter().map(logging));
            let list = choose(&[], &processes, &[]);
            assert_eq!((list.cluster_id, list.members.len()), (expected, 2));
        }
    }

    #[test]
    fn a_cached_list_does_not_hide_the_members_that_a_forced_start_removed() {
        let peers = "--initial-cluster=m1=https://1:2380,m2=https://2:2380,m3=https://3:2380";
        for (cached, state, expected) in [
            (
                vec![entry(3)],
                ProcessState::Running,
                ListSource::Configuration,
            ),
            (vec![entry(3)], ProcessState::Exited, ListSource::Cache),
            (
                vec![entry(2), entry(3)],
                ProcessState::Running,
                ListSource::Cache,
            ),
        ] {
            let processes = ["m1", "m2", "m3"].map(|name| ProcessObservation {
                config: EtcdConfig::from_command([peers, "--name", name], []),
                state,
                ..diagnosis::testing::process(1)
            });
            assert_eq!(choose(&[], &processes, &cached).source, expected);
        }
    }

    /// Returns a response from cluster 8, which was bootstrapped at the address of member 2.
    fn rebootstrapped_member() -> EndpointProbes {
        let mut probes = probes(2, &[2], true);
        if let Probe::Answered { value, .. } = &mut probes.member_list {
            value.0.cluster_id = ClusterId(8);
            value.0.member_id = MemberId(82);
            value.1[0].id = MemberId(82);
        }
        probes
    }

    #[test]
    fn a_one_member_cluster_is_ignored_if_another_lists_its_address() {
        let with_quorum = [probes(1, &[1, 2, 3], true), probes(3, &[1, 2, 3], true)];
        let without = [probes(1, &[1, 2, 3], false)];
        for others in [&with_quorum[..], &without[..]] {
            for index in 0..=others.len() {
                let mut answers = others.to_vec();
                answers.insert(index, rebootstrapped_member());
                // The result is the same if an earlier run cached the one-member cluster.
                let remembered = ListedMember {
                    id: MemberId(82),
                    ..entry(2)
                };
                for cached in [vec![], vec![remembered]] {
                    let list = choose(&answers, &[], &cached);
                    assert_eq!(list.cluster_id, Some(ClusterId(7)));
                }
            }
        }
        // A one-member cluster is accepted if no other cluster lists it.
        let list = choose(&[rebootstrapped_member()], &[], &[]);
        assert_eq!(list.cluster_id, Some(ClusterId(8)));
    }
}
