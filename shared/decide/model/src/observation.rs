// SPDX-License-Identifier: Apache-2.0

//! The observation of a whole cluster, and the access method with which it was made.

use derive_more::Display;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    ClusterId, Contents, Distribution, KubernetesObservation, ListedMember, ManifestFolder,
    MemberObservation, ResponseHeader,
};
use crate::url::host;

/// Name and version of the observation's JSON shape.
pub const OBSERVATION_SCHEMA: &str = "kubectl-etcd/observation/v1";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, Display)]
#[serde(rename_all = "kebab-case")]
#[display(rename_all = "kebab-case")]
pub enum Via {
    /// Endpoints from flags or the environment.
    #[default]
    Endpoints,
    /// A Docker engine's etcd containers.
    Docker,
    /// The files of the machine that the tool runs on.
    Local,
    /// The files and processes of nodes, over ssh.
    Ssh,
    /// Direct connections to addresses from the Kubernetes API.
    Api,
    /// `pods/portforward` of the Kubernetes API.
    ApiPortforward,
    /// `pods/exec` of the Kubernetes API.
    ApiExec,
    /// A helper pod made through the Kubernetes API.
    ApiHelper,
    /// The API of Talos.
    Talos,
}

/// How etcd was reached.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AccessReport {
    pub via: Via,
    /// A description of the endpoints' origin, such as "flags --endpoints" or "docker engine unix:///…".
    pub source: String,
    /// The distribution whose files were found on a node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub distribution: Option<Distribution>,
    /// Access flags to repeat in a remedy's command, such as `--docker-host ssh://root@10.0.0.1`.
    pub flags: Vec<String>,
    /// The time at which the cluster's topology was cached. It is set only if no other source provided one.
    pub from_cache: Option<Timestamp>,
    /// Remarks for the report, such as why a source did not respond.
    pub notes: Vec<String>,
    /// Notes about sources that showed no etcd process, such as an unreachable engine or one without an
    /// etcd container.
    #[serde(default)]
    pub without_process: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_logins: Vec<FailedLogin>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub talos: Option<crate::TalosAccess>,
    /// The names and addresses of the nodes to which ssh logged in.
    #[serde(skip)]
    pub reached_nodes: Vec<String>,
    /// Set with the note that the responding cluster lacks the history of an earlier one.
    #[serde(skip)]
    pub replaced_cluster: Option<ReplacedCluster>,
}

/// The cluster that an earlier check saw at these addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplacedCluster {
    pub members: usize,
    /// The files that record it.
    pub cache_files: Vec<String>,
}

/// A node to which ssh could not log in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedLogin {
    /// `ssh://[USER@]HOST[:PORT]`.
    pub destination: String,
    /// The node's names and addresses.
    pub names: Vec<String>,
    pub message: String,
    /// A node that was reached, as `[USER@]HOST[:PORT]`, if a route through it could help.
    pub jump_host: Option<String>,
}

impl AccessReport {
    /// A report without flags, notes or failures.
    pub fn new(via: Via, source: String) -> Self {
        Self {
            via,
            source,
            ..Self::default()
        }
    }

    /// The prefix of the note that another cluster was seen at these addresses.
    pub const REPLACED_CLUSTER_PREFIX: &str =
        "an earlier run saw another cluster at these addresses";

    /// Returns the note that the responding cluster has replaced another.
    pub fn replaced_cluster_note(&self) -> Option<&str> {
        let mut notes = self.notes.iter();
        let note = notes.find(|note| note.starts_with(Self::REPLACED_CLUSTER_PREFIX));
        note.map(String::as_str)
    }
}

/// Everything seen of one cluster at one time. The rules read nothing else.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Observation {
    /// [`OBSERVATION_SCHEMA`].
    pub schema: String,
    /// The time of the observation, by the local clock.
    pub taken_at: Timestamp,
    pub access: AccessReport,
    /// The id of the cluster that the reference member list belongs to. See [`ListSource`].
    pub cluster_id: Option<ClusterId>,
    pub list_source: ListSource,
    /// Every entry of the member list, followed by the processes, endpoints and named nodes that
    /// match no entry.
    pub members: Vec<MemberObservation>,
    /// The revision at which HashKV was requested from every member.
    pub hash_revision: Option<i64>,
    /// `None` if the Kubernetes API was not queried.
    pub kubernetes: Option<KubernetesObservation>,
    /// The kubelets' manifest folders, where they could be read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub manifest_folders: Vec<ManifestFolder>,
    /// What fills the database. It is read only if that decides the advice for a NOSPACE alarm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contents: Option<Contents>,
    /// The unfinished runs on this cluster whose journals are on this machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unfinished_runs: Vec<UnfinishedRun>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnfinishedRun {
    /// Whether it changes the member list, which takes a quorum.
    #[serde(skip)]
    pub needs_quorum: bool,
    pub id: String,
    /// A phrase such as `the replacement of "n1"`.
    pub title: String,
    pub member: Option<String>,
    pub state: RunState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunState {
    Running,
    Interrupted,
    /// It was interrupted, and may carry out a decision that `repair` must not take, such as a new quota.
    AwaitsOperator,
}

impl Observation {
    /// The distribution that manages etcd. Files on a node take precedence over the Kubernetes API.
    pub fn distribution(&self) -> Option<Distribution> {
        let from_api = || self.kubernetes.as_ref()?.etcd.as_ref()?.distribution;
        self.access.distribution.or_else(from_api)
    }

    /// Whether a distribution manages etcd, and has the property.
    pub fn owner(&self, property: fn(Distribution) -> bool) -> bool {
        self.distribution().is_some_and(property)
    }

    /// Labels each member that has not joined with the name in its settings, which people know better than its URL.
    pub fn name_unstarted_members(&mut self) {
        let mut taken = Vec::from_iter(self.members.iter().map(|it| it.label.clone()));
        for member in &mut self.members {
            if member.listed.as_ref().is_some_and(|it| !it.is_started())
                && let Some(name) = member.process.as_ref().and_then(|it| it.config.get("name"))
                && taken.iter().all(|it| it != name)
            {
                taken.push(name.to_owned());
                name.clone_into(&mut member.label);
            }
        }
    }

    pub fn listed(&self) -> impl Iterator<Item = (&ListedMember, &MemberObservation)> {
        self.members
            .iter()
            .filter_map(|m| m.listed.as_ref().map(|l| (l, m)))
    }

    /// Returns the id of a recovery whose lock is still in a listed member's data directory. That recovery
    /// has not finished, so other members may have yet to join.
    pub fn unfinished_recovery(&self) -> Option<&str> {
        self.listed().find_map(|(_, member)| {
            let host = member.process.as_ref()?.host.as_ref()?;
            host.recovery_run.as_deref()
        })
    }

    /// Where the cluster runs, if its URLs are private. etcd derives ids from URLs, so every copy of such a setup
    /// has the same ids, and only this tells them apart.
    pub fn site(&self) -> Option<String> {
        if let Some((set, api)) = self.stateful_set().zip(self.kubernetes.as_ref()) {
            return Some(format!(
                "StatefulSet {}/{} at {}",
                set.namespace, set.name, api.server
            ));
        }
        self.members
            .iter()
            .filter(|it| it.listed.is_some() || self.list_source == ListSource::None)
            .find_map(|member| {
                let process = member.process.as_ref().filter(|it| it.pod.is_none())?;
                let machine = process
                    .seen_on
                    .trim_start_matches("ssh://")
                    .rsplit('@')
                    .next()?;
                match &process.setup.private_scope {
                    Some(scope) => Some(format!("{scope} on {machine}")),
                    None => (process.config.has_only_local_peers()
                        && self
                            .members
                            .iter()
                            .flat_map(|it| &it.process)
                            .all(|it| it.seen_on == process.seen_on))
                    .then(|| machine.to_owned()),
                }
            })
    }

    /// Whether a quorum confirmed the member list. Otherwise it may be outdated, and must not justify a
    /// removal or replacement.
    pub fn has_current_list(&self) -> bool {
        matches!(self.list_source, ListSource::Linearizable { .. })
    }

    /// The members whose read this cluster's quorum has confirmed, each with the header of that read.
    fn confirmed_members(&self) -> impl Iterator<Item = (&MemberObservation, ResponseHeader)> {
        let reads = self.members.iter();
        let reads = reads.filter_map(|it| Some((it, it.linearizable_read.value()?.header)));
        reads.filter(|(it, header)| {
            it.listed.is_some() && Some(header.cluster_id) == self.cluster_id
        })
    }

    /// The progress of the median member, so that one member with wrong data does not decide it.
    pub fn confirmed_progress(&self) -> Option<ResponseHeader> {
        let mut headers = Vec::from_iter(self.confirmed_members().map(|(_, header)| header));
        headers.sort_by_key(|it| (it.revision, it.raft_term));
        headers.get(headers.len().saturating_sub(1) / 2).copied()
    }

    /// The UID of the namespace kube-system, if the members that have one agree on it.
    pub fn cluster_uid(&self) -> Option<&str> {
        let members = self.confirmed_members();
        let mut uids = members.filter_map(|(it, _)| it.cluster_uid.as_deref());
        uids.next().filter(|first| uids.all(|it| it == *first))
    }

    /// Whether Cluster API manages a member's machine. It does not manage an external etcd.
    pub fn has_cluster_api(&self) -> bool {
        let urls = self.listed().flat_map(|(entry, _)| &entry.peer_urls);
        let hosts: Vec<_> = urls.filter_map(|url| host(url)).collect();
        let nodes = self.kubernetes.iter().flat_map(|it| &it.nodes);
        let managed = nodes.filter(|node| node.machine.is_some());
        managed
            .flat_map(|node| node.addresses.iter().chain([&node.name]))
            .any(|address| hosts.contains(&address.as_str()))
            || self.is_provisioned_by_rancher()
    }

    /// Rancher provisions through Cluster API, but leaves none of its files on the nodes.
    pub fn is_provisioned_by_rancher(&self) -> bool {
        let mut servers = self
            .members
            .iter()
            .filter_map(|it| it.process.as_ref()?.host.as_ref()?.server.as_ref());
        servers.any(|it| it.is_provisioned_by_rancher)
    }
}

/// The origin of the reference member list, against which all members are compared. The origin
/// decides how far the list can be trusted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "kind")]
pub enum ListSource {
    /// From a member that answered a linearizable read with the same cluster id, so it is current.
    Linearizable {
        /// The member's label.
        member: String,
    },
    /// From the most advanced member that answered without a quorum, so it may be outdated.
    Serializable {
        /// The member's label.
        member: String,
    },
    /// From the containers' flags or the manifests, which may not match the real membership.
    Configuration,
    /// From a stopped member's database, which may be outdated.
    Files,
    Cache,
    #[default]
    None,
}
