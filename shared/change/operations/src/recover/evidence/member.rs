// SPDX-License-Identifier: Apache-2.0

//! One member of the old cluster, and the access to its node.

use std::rc::Rc;
use std::sync::Arc;

use base::error::ShownError;
use cluster::target;
use diagnosis::view::Target;
use etcd_api::Endpoint;
use etcd_files::ReplayStart;
use etcd_files::inventory::Inventory;
use machine::Machine;
use member_manager::view::{NodeView, RuntimeState};
use member_manager::{DataPaths, MemberManager, NodeRequest, OpenOutcome};
use model::releases::{IGNORES_SNAPSHOT_FILES, UNKNOWN};
use model::{ListedMember, MemberId, MemberObservation, Observation, ProcessObservation, Version};
use planner::{Refusal, RefusalId};
use recovery::AppliedState;

use crate::member_files::files::MemberFiles;
use crate::member_files::other_data::take_inventory;
use crate::member_files::workspace::Host;
use crate::member_files::workspace::Workspace;
use crate::recover::Recovery;
use crate::recover::record::MemberRecord;
use crate::recover::source::distributions;

const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;

#[derive(Default)]
pub(crate) struct Member {
    /// The part that is stored for `resume`.
    pub record: MemberRecord,
    /// The member's id in the newest member list. `read_members` sets it, and fills in `files`.
    pub id: Option<MemberId>,
    pub process: Option<ProcessObservation>,
    /// The etcd release, as found before the member was stopped.
    pub version: Option<Version>,
    /// `None` if its node is unreachable, or its distribution has its own recovery command.
    pub node: Option<Node>,
    /// Its machine, if that was reached. It is also set if no etcd was found there.
    pub machine: Option<Arc<dyn Machine>>,
    /// `None` if its files cannot be read.
    pub workspace: Option<Workspace>,
    pub files: MemberFiles,
    /// Everything else that may hold data.
    pub inventory: Inventory,
    pub unreachable_reason: Option<String>,
    /// Why its node must not be changed.
    pub refusal: Option<Refusal>,
    /// The node's RKE2 or k3s settings.
    pub server: Option<machine::systemd::RancherServer>,
}

pub(crate) struct Node {
    pub manager: Rc<dyn MemberManager>,
    pub view: NodeView,
    /// The address of the Docker engine or the machine.
    pub address: String,
}

/// Returns `entry` with the peer URLs from the member's own settings, which it would start with. The listed
/// URLs can come from another member's outdated configuration.
pub(crate) fn with_advertised_urls(
    entry: &ListedMember,
    observed: &MemberObservation,
) -> ListedMember {
    ListedMember {
        peer_urls: Target::new(Some(entry), observed.process.as_ref()).peer_urls,
        ..entry.clone()
    }
}

impl Node {
    pub fn quota_bytes(&self) -> u64 {
        match self.view.settings.get("quota-backend-bytes") {
            None | Some("0") => DEFAULT_QUOTA_BYTES,
            // A negative value turns the quota off.
            Some(text) => text.parse().unwrap_or(u64::MAX),
        }
    }

    pub async fn refresh(&mut self) -> Result<(), ShownError> {
        self.manager.clear_cache();
        self.view = self.manager.observe().await?;
        // A lock file that could not be read must not be taken for a missing one.
        let mut obstacles = self.view.obstacles.iter();
        match obstacles.find(|obstacle| obstacle.refusal == RefusalId::HelperFailed) {
            Some(obstacle) => {
                Err(ShownError::failed(&obstacle.sentence).with_hint(&obstacle.remedy))
            }
            None => Ok(()),
        }
    }
}

impl Member {
    /// Whether a release that the plugins do not know may have written its files.
    pub fn has_unknown_files(&self) -> bool {
        let identity = self.files.database().and_then(|it| it.identity.as_ref());
        let stored = identity.and_then(|it| it.cluster_version.as_ref()?.parse().ok());
        self.version
            .max(stored)
            .is_some_and(|it| UNKNOWN.contains(it))
    }

    /// The points from which its etcd can replay its log, oldest first.
    pub fn replay_starts(&self) -> Vec<&ReplayStart> {
        let ignores_files = self
            .version
            .is_some_and(|it| IGNORES_SNAPSHOT_FILES.contains(it));
        match self.files.log().and_then(|it| it.replay.as_ref()) {
            // A replay appends a record of our own to the log.
            Some(replay) if !self.has_unknown_files() => replay.starts_of(!ignores_files).collect(),
            _ => Vec::new(),
        }
    }

    /// The latest start that skips no entry that `base` lacks.
    pub fn replay_start(&self, base: AppliedState) -> Option<&ReplayStart> {
        let mut starts = self.replay_starts().into_iter();
        starts.rfind(|it| it.index <= base.applied_index)
    }

    /// Connects to the member's node. If that is unreachable, the result has no `node`.
    pub async fn open(recovery: &Recovery, mut record: MemberRecord) -> Result<Self, ShownError> {
        let observation = &recovery.context.observation;
        let Some(url) = record.target.peer_urls.first() else {
            return Ok(Self {
                record,
                ..Self::default()
            });
        };
        // `is_node` makes `find` return an empty result instead of an error if the member was not observed.
        let process = target::find(observation, url, /* is_node */ true)?.process;
        let resolved = target::ResolvedTarget {
            target: record.target.clone(),
            process: process.clone(),
        };
        let request = crate::nodes::open_request(&recovery.context, observation, &resolved);
        let mut member = Self::default();
        member.connect(recovery, &request).await?;
        if let Some(node) = &member.node {
            // Take the name and client URLs from the member's settings, which it restarts with. The member
            // list may lag behind them.
            let mut configured = Target {
                peer_urls: record.target.peer_urls,
                ..Target::default()
            };
            target::fill_from_config(&mut configured, &node.view.settings);
            if configured.name.is_empty() {
                configured.name = record.target.name;
            }
            // A reset leaves settings that have only loopback addresses.
            if recovery.record.prepared.is_some() && node.view.reset.is_none() {
                configured.client_urls = record.target.client_urls;
            }
            record.target = configured;
        }
        if record.target.name.is_empty() {
            record.target.name = record.target.peer_urls.join(",");
        }
        Ok(Self {
            record,
            process,
            version: member.node.as_ref().and_then(|node| node.view.etcd_version),
            ..member
        })
    }

    /// Opens the member's node and files. If that is not possible, it records the reason in `self`.
    async fn connect(
        &mut self,
        recovery: &Recovery,
        request: &NodeRequest<'_>,
    ) -> Result<(), ShownError> {
        let (context, stamp) = (&recovery.context, &recovery.record.stamp);
        let discovered = request.discovered_node();
        let machine = discovered.as_ref().map(|node| node.machine.clone());
        if let Some(Err(error)) = &machine {
            self.unreachable_reason = Some(error.message().to_owned());
        }
        let machine = machine.and_then(Result::ok);
        self.machine.clone_from(&machine);
        if let (Some(machine), Some(installation)) = (
            &machine,
            discovered.as_ref().and_then(|it| it.installation.as_ref()),
        ) {
            self.server = installation.rancher_server(&**machine).await;
        }
        // The recovery will be refused, so open only what is needed to print the distribution's procedure.
        if distributions::has_own_procedure(request.observation) {
            let installation = discovered.and_then(|node| node.installation);
            self.workspace = machine.zip(installation).map(|(machine, installation)| {
                let paths =
                    DataPaths::from_config(&installation.config, /* working_dir */ "/");
                Workspace::new(machine, Host::Node, paths, stamp)
            });
            return Ok(());
        }
        let container = request
            .process
            .filter(|process| process.is_plain_container());
        // The node counts as unreachable without a machine or a Docker engine. The only other way to reach it
        // is the Kubernetes API, which does not work while its own etcd has no quorum.
        let address = match (&machine, container) {
            (Some(machine), _) => machine.name().to_owned(),
            (None, Some(container)) => container.seen_on.clone(),
            (None, None) if request.observation.stateful_set().is_some() => {
                format!("pod {}", request.target_name)
            }
            (None, None) => return Ok(()),
        };
        let manager = match context.cluster.open_node(request, &context.options).await? {
            OpenOutcome::Ready(manager) => Rc::<dyn MemberManager>::from(manager),
            OpenOutcome::Refused(refusal) => {
                self.unreachable_reason = Some(format!(
                    "no etcd that can be managed was found on {address}"
                ));
                let is_absent = matches!(
                    refusal.id,
                    RefusalId::NodeUnreachable | RefusalId::ProcessAbsent
                );
                self.refusal = (!is_absent).then_some(refusal);
                return Ok(());
            }
        };
        let view = manager.observe().await?;
        // The node has no etcd, and no set-aside container from which to re-create one.
        if view.runtime == RuntimeState::Absent && view.set_aside_definition.is_none() {
            self.unreachable_reason = Some(view.runtime_text);
            return Ok(());
        }
        let node = Node {
            manager,
            view,
            address,
        };
        self.open_workspace(&node, machine, stamp).await?;
        if let Some(workspace) = self
            .workspace
            .as_mut()
            .filter(|it| it.host == Host::Workstation)
        {
            let scratch = recovery.copy_directory.path.join("replay");
            let scratch = std::path::absolute(&scratch).unwrap_or(scratch);
            workspace.scratch_dir = scratch.to_string_lossy().into_owned();
        }
        self.node = Some(node);
        Ok(())
    }

    /// Opens the member's files, or records why a recovery cannot work on this node.
    async fn open_workspace(
        &mut self,
        Node { manager, view, .. }: &Node,
        machine: Option<Arc<dyn Machine>>,
        stamp: &str,
    ) -> Result<(), ShownError> {
        let paths = view.paths();
        if view.data.in_container_layer {
            self.refusal = Some(Refusal::new(
                RefusalId::CannotRecoverHere,
                format!("{} keeps its data inside the container", view.place),
                "If it was only stopped, and nobody changed its files, start it with `docker start`. Otherwise copy the data out \
 with `docker cp`, and re-create the container with that directory mounted",
            ));
        } else {
            let container = manager.helper_container().await?;
            let host = match container {
                Some(_) if view.joins_separately => Host::Pod,
                Some(_) => Host::Container,
                None if view.reset.is_some() => Host::Workstation,
                None => Host::Node,
            };
            let machine = container.or(machine);
            self.workspace = machine.map(|m| Workspace::new(m, host, paths, stamp));
        }
        Ok(())
    }

    pub fn name(&self) -> &str {
        &self.record.target.name
    }

    /// The name of the files that were read, as `--source` takes it.
    pub fn data_name(&self) -> String {
        match &self.files.substitute {
            Some(set) => format!("{}:{}", self.name(), set.path),
            None => self.name().to_owned(),
        }
    }

    /// The files of a Talos node are read from a copy, which can take longer than a read may.
    pub async fn copy_files(&self) -> Result<(), ShownError> {
        let machine = self.workspace.as_ref().map(|it| &it.machine);
        let Some(node) = machine.and_then(|it| it.as_talos()) else {
            return Ok(());
        };
        node.copy_files().await.map_err(|error| {
            ShownError::failed(error.to_string())
                .with_hint("Do not reset this node. Check the connection to it, and try again.")
        })
    }

    /// Takes the inventory, and decides which files are read, and where.
    pub async fn select_files(
        &mut self,
        choices: &crate::recover::Choices,
    ) -> Result<(), ShownError> {
        let Some(workspace) = &self.workspace else {
            return Ok(());
        };
        self.copy_files().await?;
        self.inventory = take_inventory(&*workspace.machine, &workspace.paths.scope()).await?;
        if let Some((name, Some(path))) = choices.source_parts()
            && self.matches_name(name)
        {
            let sets = &self.inventory.sets;
            let mut found = Vec::from_iter(sets.iter().filter(|it| it.path == path).take(1));
            // A directory above the current files would be ambiguous.
            if found.is_empty() && !workspace.paths.database().starts_with(&format!("{path}/")) {
                found.extend(sets.iter().filter(|it| it.is_at(path)));
            }
            let [set] = found[..] else {
                let known = String::from_iter(sets.iter().map(|it| {
                    format!(
                        "\n  --source {}",
                        base::shell::quote(&format!("{name}:{}", it.path))
                    )
                }));
                return Err(ShownError::usage(format!("{path:?} is not one copy of etcd's data in or beside the data directory of {name}")).with_hint(format!("These sources are on that node:\n  --source {name}{known}")));
            };
            self.files.use_local_copy(Some(set.clone()));
        } else if choices.salvage || self.files.uses_local_copy {
            // A salvage searches the files of all members together.
            self.files.use_local_copy(None);
        }
        Ok(())
    }

    pub fn matches_name(&self, name: &str) -> bool {
        let node = self.process.as_ref().and_then(|p| p.node.as_deref());
        let ids = [self.id, self.files.log_owner()];
        self.name() == name
            || node == Some(name)
            || ids.into_iter().flatten().any(|id| id.to_string() == name)
    }

    pub fn initial_cluster_entries(&self) -> String {
        let urls = self.record.target.peer_urls.iter();
        let pairs = urls.map(|url| format!("{}={url}", self.name()));
        pairs.collect::<Vec<_>>().join(",")
    }

    /// The member's advertised peer hosts and its machine's addresses. Empty if no peer host is known.
    pub fn addresses(&self) -> Vec<String> {
        let node = self.node.iter();
        let urls = node.flat_map(|node| node.view.settings.urls("initial-advertise-peer-urls"));
        let mut addresses: Vec<_> = urls
            .filter_map(|url| Some(Endpoint::parse(&url, /* default_tls */ true).ok()?.host))
            .collect();
        if !addresses.is_empty() {
            let host = self.process.iter().flat_map(|process| &process.host);
            let interfaces = host.flat_map(|host| &host.addresses);
            addresses.extend(interfaces.map(|interface| interface.address.to_string()));
        }
        addresses
    }

    pub fn has_any_peer_url(&self, peer_urls: &[String]) -> bool {
        self.record.target.has_any_peer_url(peer_urls)
    }

    pub fn is_listed_in(&self, list: &[etcd_files::Member]) -> bool {
        list.iter().any(|m| self.has_any_peer_url(&m.peer_urls))
    }

    /// Finds this member by its peer URLs, in the member list or else among all that responded.
    pub fn find_in<'a>(&self, observation: &'a Observation) -> Option<&'a MemberObservation> {
        let mut listed = observation.listed();
        let entry = listed.find(|(entry, observed)| {
            self.has_any_peer_url(&entry.peer_urls)
                || self.has_any_peer_url(&with_advertised_urls(entry, observed).peer_urls)
        });
        entry.map(|(_, observed)| observed).or_else(|| {
            let mut answering = observation.members.iter().filter(|m| m.answered());
            answering.find(|observed| {
                self.has_any_peer_url(&Target::new(None, observed.process.as_ref()).peer_urls)
            })
        })
    }

    pub fn node_and_workspace(&self) -> Result<(&Node, &Workspace), ShownError> {
        let reached = self.node.as_ref().zip(self.workspace.as_ref());
        reached.ok_or_else(|| self.unreachable_error())
    }

    pub fn unreachable_error(&self) -> ShownError {
        let error = ShownError::unknown(format!("the node of {} is unreachable", self.name()));
        self.unreachable_reason
            .iter()
            .fold(error, ShownError::caused_by)
    }
}
