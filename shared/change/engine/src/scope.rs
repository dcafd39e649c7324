// SPDX-License-Identifier: Apache-2.0

//! The cluster and the machines that a plan would change, and the doubts about them that `--yes` does not settle.

use base::error::ShownError;
use base::human::human_time;
use base::shell::quote;
use diagnosis::view::ClusterView;
use jiff::Timestamp;
use model::{ClusterId, MemberObservation, Observation, Via, translate_flags};
use planner::{Refusal, RefusalId};

#[derive(Clone, Debug, Default)]
pub struct Scope {
    cluster: Option<ClusterId>,
    /// The kubeconfig context that selected the cluster, quoted for a shell.
    context: Option<String>,
    site: Option<String>,
    /// The host of each member, and the member's label.
    hosts: Vec<(String, String)>,
    /// If only the cache named the hosts: when it was saved, and the flags that would name them.
    cached: Option<(Timestamp, Vec<String>)>,
    /// The healthy voters whose nodes cannot take a lock file, while an alarm forbids the lock in etcd.
    unlockable: Vec<String>,
}

impl Scope {
    pub fn of(observation: &Observation) -> Self {
        let (view, access) = (ClusterView::new(observation), &observation.access);
        let (mut hosts, mut flags) = (Vec::new(), Vec::new());
        for member in &observation.members {
            hosts.extend(host_of(member).map(|host| (host.to_owned(), member.label.clone())));
            base::list::add_new(&mut flags, flag_for(access.via, member));
        }
        // With fewer than three voters, one interruption already costs the quorum.
        let needs_files = view.has_nospace_alarm() && view.quorum.voters >= 3;
        let unlockable = view.voters().filter(|it| {
            let is_reached = |it: &model::ProcessObservation| {
                matches!(access.via, Via::Ssh | Via::Local) || it.is_plain_container()
            };
            let has_node = it.observed.process.as_ref().is_some_and(is_reached);
            needs_files && it.health.is_healthy() && !has_node
        });
        let context = translate_flags(&access.flags, &[("--context", "")]).pop();
        Self {
            cluster: view.answering_cluster().or(observation.cluster_id),
            context: context.map(|(_, name)| name),
            site: observation.site(),
            cached: access
                .from_cache
                .filter(|_| !is_named_by_kubernetes(observation, &hosts))
                .map(|saved_at| (saved_at, flags)),
            unlockable: unlockable.map(|it| it.label().to_owned()).collect(),
            hosts,
        }
    }

    pub fn hosts(&self) -> Vec<String> {
        let mut hosts = Vec::new();
        base::list::add_new(&mut hosts, self.hosts.iter().map(|(host, _)| host.clone()));
        hosts
    }

    /// Such as `dd600910bd92531e of the context prod, on 10.0.0.1 (n1), 10.0.0.2 (n2)`.
    pub fn describe(&self) -> String {
        let mut text = match self.cluster {
            Some(id) => id.to_string(),
            None => "with an unknown id".to_owned(),
        };
        text.extend(
            self.context
                .iter()
                .map(|it| format!(" of the context {it}")),
        );
        text.extend(self.site.iter().map(|it| format!(" ({it})")));
        for (position, (host, label)) in self.hosts.iter().enumerate() {
            text += if position == 0 { ", on " } else { ", " };
            text += host;
            // A pod's name is the beginning of its host name.
            if !label.contains(host) && host.split('.').next() != Some(label.as_str()) {
                text += &format!(" ({label})");
            }
        }
        text
    }

    /// The error with which `--yes` stops if only the cache named the hosts. They may be those of an earlier cluster
    /// whose API server had the same address and CA.
    pub fn cache_doubt(&self) -> Option<ShownError> {
        let (saved_at, flags) = self.cached.as_ref()?;
        let error = ShownError::refused(format!(
            "only the member cache of {} names the hosts {}, so they may be an earlier cluster's",
            human_time(*saved_at),
            self.hosts().join(", ")
        ));
        Some(error.with_hint(format!(
            "Nothing was changed. If you mean these hosts, add them to the command:\n  {}",
            flags.join(" ")
        )))
    }

    /// The refusal to interrupt a member, if it is already known that no lock could be taken.
    pub fn lock_refusal(&self) -> Option<Refusal> {
        (!self.unlockable.is_empty()).then(|| no_lock_refusal(&self.unlockable))
    }
}

/// Refuses because neither etcd nor the nodes of these `members` can hold a lock.
pub fn no_lock_refusal(members: &[String]) -> Refusal {
    let sentence = format!(
        "an alarm keeps etcd from storing the lock, and lock files cannot be used for {}, so another operator could interrupt a second member",
        members.join(", ")
    );
    let remedy = "Reach every node with `--ssh` or `--docker-host`, or make sure that nobody else is changing this cluster.";
    Refusal::new(RefusalId::NoLock, sentence, remedy)
}

/// The address of the member, or else that of the node on which its process was found.
fn host_of(member: &MemberObservation) -> Option<&str> {
    let peer = member.listed.iter().flat_map(|it| &it.peer_urls);
    let mut hosts = peer
        .chain(&member.endpoint)
        .filter_map(|url| model::url::host(url));
    let seen_on = member.process.as_ref().map(|it| it.seen_on.as_str());
    let login = seen_on.and_then(|it| it.strip_prefix("ssh://")?.rsplit('@').next());
    let routable = hosts.clone().find(|it| !model::url::is_loopback(it));
    routable.or(login).or(hosts.next())
}

fn flag_for(via: Via, member: &MemberObservation) -> Option<String> {
    let seen_on = member.process.as_ref().map(|it| it.seen_on.as_str());
    Some(match via {
        Via::Ssh => format!("--ssh {}", quote(seen_on?.trim_start_matches("ssh://"))),
        Via::Docker => format!("--docker-host {}", quote(seen_on?)),
        _ => format!("--endpoints {}", quote(member.endpoint.as_ref()?)),
    })
}

/// Whether the kubeconfig's server is one of the hosts, or a slow API server has listed one of them after all.
fn is_named_by_kubernetes(observation: &Observation, hosts: &[(String, String)]) -> bool {
    let Some(kubernetes) = &observation.kubernetes else {
        return false;
    };
    // A server with another certificate is a new cluster at the old address.
    let is_foreign = matches!(&kubernetes.reachable, Some(Err(why)) if why.contains("certificate"));
    let server = model::url::host(&kubernetes.server)
        .filter(|it| !is_foreign && !model::url::is_loopback(it));
    hosts.iter().any(|(host, _)| {
        server == Some(host.as_str())
            || kubernetes
                .nodes
                .iter()
                .any(|it| it.addresses.contains(host))
    })
}

#[cfg(test)]
mod tests {
    use model::KubernetesObservation;

    use super::*;

    #[test]
    fn hosts_that_only_the_cache_names_are_in_doubt() {
        let mut observation = diagnosis::testing::cluster(3);
        assert!(Scope::of(&observation).cache_doubt().is_none());
        observation.access.from_cache = Some(Timestamp::UNIX_EPOCH);
        let own_server = format!("https://{}:6443", Scope::of(&observation).hosts()[0]);
        for (server, why, is_in_doubt) in [
            (
                "https://api.example:6443",
                "it refused the connection",
                true,
            ),
            (&own_server, "its certificate is from another CA", true),
            (&own_server, "it refused the connection", false),
        ] {
            observation.kubernetes = Some(KubernetesObservation {
                server: server.to_owned(),
                reachable: Some(Err(why.to_owned())),
                ..KubernetesObservation::default()
            });
            let doubt = Scope::of(&observation).cache_doubt();
            assert_eq!(doubt.is_some(), is_in_doubt, "{server}: {why}");
        }
    }
}
