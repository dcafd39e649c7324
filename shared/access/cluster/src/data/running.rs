// SPDX-License-Identifier: Apache-2.0

//! Reads the data of a running cluster: from a member's files if its node is reached, or else through etcd's API.

use base::error::ShownError;
use diagnosis::view::{ClusterView, labels};
use diff_report::{Difference, Side};
use etcd_api::{Dialer, EtcdClient};
use etcd_files::contents::{KeyMeasure, Keys, Location};
use etcd_files::{CheckOptions, HashOptions, HashOutcome};
use kube_objects::remains::Search;
use model::Version;
use model::releases::UNKNOWN;
use model::{HashKv, Observation};
use top::Pager;

use super::members::PAGE_LIMITS;
use super::remains::member_files;
use super::{MemberRemains, StoredData};
use crate::access::Relay;
use crate::access::{Settings, open};
use crate::control_plane::ApiServers;
use crate::observe::{ObserveOptions, observe};
use crate::top::{MemberReader, choose_member, is_compacted};

pub struct RunningCluster {
    settings: Settings,
    observation: Observation,
    dialer: Dialer,
    relay: Option<Relay>,
}

/// The keys that a member serves. Reading their values would download the whole database.
pub struct ServedData {
    name: String,
    member: MemberReader,
    hash: Option<HashKv>,
}

impl RunningCluster {
    /// It asks for the hashes, because a member with wrong data can have the right revision.
    pub async fn open(settings: Settings) -> Result<Self, ShownError> {
        let settings = Settings {
            may_copy_files: true,
            ..settings
        };
        let access = Box::pin(open(settings)).await?;
        let settings = (*access.settings).clone();
        let (dialer, relay) = (access.dialer()?, access.relay.clone());
        let observation = Box::pin(observe(access, &ObserveOptions::default())).await?;
        Ok(Self {
            settings,
            observation,
            dialer,
            relay,
        })
    }

    pub async fn api_servers(&self) -> ApiServers {
        ApiServers::read(&self.settings, &self.observation).await
    }

    pub fn unknown_release(&self) -> Option<Version> {
        let versions = self
            .observation
            .members
            .iter()
            .filter_map(|it| it.version());
        versions.max().filter(|it| UNKNOWN.contains(*it))
    }

    pub async fn remains(&self, search: &Search) -> MemberRemains {
        MemberRemains::read(&self.settings, &self.observation, search).await
    }

    /// The files at `path` on the node of `member`.
    pub async fn on_node(&self, member: &str, path: &str) -> Result<StoredData, ShownError> {
        let node = self.settings.nodes.all().into_iter().find(|node| node.has_name(member)).ok_or_else(|| {
            let members = labels(&ClusterView::new(&self.observation).members);
            ShownError::usage(format!("\"{member}:{path}\" is not a local file, and no node named \"{member}\" was reached"))
                .with_hint(format!("Reach its node with `--ssh USER@ADDRESS`. The members are {members}."))
        })?;
        let machine = node.machine?;
        if let Ok(head) = machine.read_range(path, 0, archive::HEAD_BYTES).await
            && let archive::Format::Packed(packing) = archive::Format::of(&head)
        {
            return Err(ShownError::unknown(format!(
                "\"{member}:{path}\" is {}, and nothing is unpacked on a node",
                packing.description()
            ))
            .with_hint(format!(
                "Copy it to this machine, or unpack it there with `{}`.",
                packing.unpack_command(path.as_ref())
            )));
        }
        Ok(StoredData::new(
            &format!("{member}:{path}"),
            Some(machine),
            Location::Path(path.into()),
        ))
    }

    /// Compares `data` with one member. Also returns that member's files, if they were used.
    pub async fn difference(
        &self,
        data: &StoredData,
    ) -> Result<(Difference, Option<StoredData>), ShownError> {
        let (view, (endpoint, report)) = (
            ClusterView::new(&self.observation),
            choose_member(&self.observation)?,
        );
        let member = view
            .members
            .iter()
            .find(|member| member.label() == report.source_name);
        let name = format!("the running cluster ({})", report.source_name);
        let files = async {
            let member = member.filter(|member| member.displaced_database().is_none())?;
            let files = member_files(&self.settings, member.observed, &name).await?;
            // No revision means that there is no database in that directory.
            let difference = data
                .difference(&files)
                .await
                .ok()
                .filter(|difference| difference.b.revision > 0)?;
            Some((difference, Some(files)))
        };
        let (mut difference, files) = match (files.await, &self.relay) {
            (Some(compared), _) => compared,
            (None, Some(Relay::Talosctl(talos))) => {
                let (_directory, path) = talos.snapshot(&endpoint).await?;
                (
                    data.difference(&StoredData::local(&name, &path)).await?,
                    None,
                )
            }
            (None, relay) => {
                let reader = match relay.as_ref().and_then(Relay::pods) {
                    Some(etcdctl) => MemberReader::Etcdctl(etcdctl.clone(), endpoint),
                    None => {
                        let mut client = EtcdClient::connect(
                            &self.dialer,
                            &endpoint,
                            self.settings.command_timeout,
                        )
                        .await?;
                        if let Some(login) = &self.settings.login {
                            client.authenticate(&login.name, &login.password).await?;
                        }
                        MemberReader::Grpc(Box::new(client))
                    }
                };
                let hash = member.and_then(|member| member.observed.hash_kv.value().copied());
                (
                    ServedData {
                        name,
                        member: reader,
                        hash,
                    }
                    .difference(data)
                    .await?,
                    None,
                )
            }
        };
        if member.is_some_and(|member| member.observed.linearizable_read.value().is_none()) {
            difference
                .b
                .limits
                .push("no quorum confirmed that this member's data is current".to_owned());
        }
        difference
            .b
            .limits
            .extend(member.and_then(|member| view.divergence_warning(member)));
        Ok((difference, files))
    }
}

impl ServedData {
    pub fn new(name: &str, client: EtcdClient) -> Self {
        Self {
            name: name.to_owned(),
            member: MemberReader::Grpc(Box::new(client)),
            hash: None,
        }
    }

    /// Compares `data`, as the first side, with the served keys.
    pub async fn difference(&self, data: &StoredData) -> Result<Difference, ShownError> {
        let (groups, stored) =
            tokio::try_join!(data.key_groups(), data.keys(None, KeyMeasure::Revisions))?;
        let (revision, served) = match self.keys().await {
            Err(error) if is_compacted(&error) => self.keys().await,
            result => result,
        }
        .map_err(|error| error.with_hint("This command must be allowed to read every key. For a slow member, raise `--command-timeout`."))?;
        let mut difference = Difference {
            a: Side::new(&data.name, &groups.facts, groups.keys),
            b: Side {
                name: self.name.clone(),
                revision,
                keys: served.count(),
                ..Side::default()
            },
            ..Difference::default()
        };
        stored.visit_changes(served, |change, key| difference.add(change, key));
        difference.sort();
        if !difference.is_empty() || self.has_hash_of(data, revision).await != Some(true) {
            difference.b.limits.push("its node was not read, so keys were compared by their revisions and not by their values".to_owned());
        }
        Ok(difference)
    }

    async fn keys(&self) -> Result<(i64, Keys), ShownError> {
        let (revision, mut keys) = (self.member.revision(None).await?, Keys::default());
        // Without values, a page is small whatever the size of the database.
        let mut pager = Pager::new(PAGE_LIMITS, 0);
        while let Some(page) = pager.next_page() {
            let response = self.member.range(page, Some(revision)).await?;
            let mut names = Vec::new();
            for pair in &response.kvs {
                keys.add(
                    &pair.key,
                    pair.create_revision,
                    pair.mod_revision,
                    pair.version,
                );
                names.push((&pair.key[..], 0));
            }
            let in_range = response
                .count
                .unsigned_abs()
                .max(names.len() as u64 + u64::from(response.more));
            pager.advance(&names, in_range, b"");
        }
        Ok((revision, keys))
    }

    /// Whether HashKV, which covers the values, is the same for the member at `revision` and for a local file.
    async fn has_hash_of(&self, data: &StoredData, revision: i64) -> Option<bool> {
        let (Location::Path(path), None) = (data.location.clone(), &data.machine) else {
            return None;
        };
        let served = match &self.member {
            MemberReader::Grpc(client) if self.hash.is_none() => {
                client.hash_kv(revision).await.ok()?
            }
            _ => self.hash.filter(|hash| hash.revision == revision)?,
        };
        let hash = HashOptions {
            at: Some(revision),
            compacted_at: Some(served.compact_revision),
        };
        let options = etcd_files::InspectOptions {
            check: CheckOptions {
                hash,
                ..CheckOptions::for_this_machine()
            },
            wal_dir: None,
        };
        let report =
            tokio::task::spawn_blocking(move || etcd_files::inspect(&path, &options, &|_| {}))
                .await
                .ok()?
                .ok()?;
        Some(
            matches!(report.database?.state?.hash_kv, HashOutcome::Computed(stored) if stored.hash == served.hash),
        )
    }
}

/// Splits `MEMBER:/PATH`. An existing file, a URL and a Windows drive letter take precedence.
pub fn split_node_path(argument: &std::path::Path) -> Option<(&str, &str)> {
    let (member, path) = argument.to_str()?.split_once(':')?;
    (!argument.exists()
        && !argument.is_absolute()
        && !member.contains('/')
        && path.starts_with('/')
        && !path.starts_with("//"))
    .then_some((member, path))
}
