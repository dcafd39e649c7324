// SPDX-License-Identifier: Apache-2.0

//! Reads the objects and the keys for `--from`.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use base::error::ShownError;
use cluster::control_plane::parse_encryption_config;
use cluster::data::{LocalInput, RunningCluster, StoredData, split_node_path};
use engine::Environment;
use jiff::Timestamp;
use kube_objects::{EncryptionConfig, Extract, Pattern, ResourceName, Sealing, Selection};
use kubernetes::objects::{Kinds, ObjectApi};
use tokio::sync::OnceCell;

use super::presence::Presence;
use super::saved::Saved;
use super::source::{Origin, Source, instance_of};

const MAX_CONFIG_BYTES: u64 = 1 << 20;

/// Reaches the nodes only if they are needed.
pub(super) struct Files<'a> {
    environment: &'a Environment,
    encryption_config: Option<PathBuf>,
    cluster: OnceCell<RunningCluster>,
    keys: OnceCell<Vec<EncryptionConfig>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BackupKind {
    Snapshot,
    /// A data directory, with its log.
    MemberFiles,
}

impl<'a> Files<'a> {
    pub fn new(environment: &'a Environment, encryption_config: Option<PathBuf>) -> Self {
        Self {
            environment,
            encryption_config,
            cluster: OnceCell::new(),
            keys: OnceCell::new(),
        }
    }

    pub fn reaches_nodes(&self) -> bool {
        let settings = &self.environment.settings;
        !settings.ssh.is_empty()
            || matches!(settings.via, Some(model::Via::Local | model::Via::Talos))
            || settings.talos_origin != cluster::access::Origin::Unset
    }

    pub async fn cluster(&self) -> Result<Option<&RunningCluster>, ShownError> {
        if !self.reaches_nodes() {
            return Ok(None);
        }
        let settings = cluster::access::Settings {
            is_repair: true,
            ..self.environment.settings.clone()
        };
        self.cluster
            .get_or_try_init(|| Box::pin(RunningCluster::open(settings)))
            .await
            .map(Some)
    }

    /// Returns `None` for any other kind of file.
    pub async fn read_saved(
        &self,
        api: &ObjectApi,
        from: &Path,
        selection: &Selection,
    ) -> Result<Option<Source>, ShownError> {
        let Some(saved) = Saved::read(from)? else {
            return Ok(None);
        };
        let server = saved.server.clone().filter(|it| *it != api.target.server);
        let keys = self.keys_for(saved.values()).await?;
        let mut source = saved.into_source(selection, keys);
        source.notes.extend(server.map(|it| {
            format!(
                "This file was saved from another API server, {}.",
                base::terminal::printable(&it)
            )
        }));
        Ok(Some(source))
    }

    /// Reads the selected objects, and those that they may have owned.
    pub async fn read_backup(
        &self,
        (api, kinds): (&ObjectApi, &Kinds),
        from: &Path,
        selection: &Selection,
    ) -> Result<(Source, BackupKind), ShownError> {
        let Extract {
            mut objects,
            limits,
            has_log,
        } = self.extract(from, selection).await?;
        let mut source = Source {
            origin: Origin::Backup,
            limits,
            ..Source::default()
        };
        // An object's dependents are in its namespace, so a selection of whole namespaces has them already.
        let mut owners = BTreeSet::from_iter(objects.iter().map(|it| it.key.clone()));
        owners.retain(|key| {
            key.resource.as_str() != ResourceName::NAMESPACES
                && selection.0.iter().any(|it| {
                    it.resource.is_some()
                        && (it.matches(key)
                            || key.containers().any(|of| {
                                of.resource.as_str() == ResourceName::DEFINITIONS && it.matches(&of)
                            }))
                })
        });
        let presence = Presence::read_all(api, kinds, owners).await?;
        source.living.extend(
            presence
                .values()
                .filter_map(Presence::uid)
                .map(str::to_owned),
        );
        let mut scopes = BTreeSet::new();
        for stored in objects
            .iter()
            .filter(|it| it.key.resource.as_str() != ResourceName::DEFINITIONS)
        {
            let old = kube_objects::Object::parse(&stored.value);
            let is_living = old.is_some_and(|it| source.living.contains(recreation::uid_of(&it)));
            if presence.contains_key(&stored.key) && !is_living {
                scopes.insert(stored.key.namespace.clone());
            }
        }
        if !scopes.is_empty() {
            let wider = scopes.into_iter().map(|namespace| Pattern {
                namespace,
                ..Pattern::default()
            });
            match self
                .extract(from, &Selection(wider.chain(selection.0.clone()).collect()))
                .await
            {
                Ok(extract) => objects = extract.objects,
                Err(error) => source.limits.push(format!(
                    "what they owned was not read, because {}",
                    error.message()
                )),
            }
        }
        let keys = self
            .keys_for(objects.iter().map(|it| &it.value[..]))
            .await?;
        source
            .instances
            .extend(objects.into_iter().map(|it| instance_of(it, keys)));
        Ok((
            source,
            if has_log {
                BackupKind::MemberFiles
            } else {
                BackupKind::Snapshot
            },
        ))
    }

    pub async fn extract(&self, from: &Path, selection: &Selection) -> Result<Extract, ShownError> {
        self.with_data(from, async |data| data.extract(selection).await)
            .await
    }

    pub async fn with_data<T>(
        &self,
        from: &Path,
        read: impl AsyncFnOnce(&StoredData) -> Result<T, ShownError>,
    ) -> Result<T, ShownError> {
        let progress = || {
            self.environment
                .printer
                .progress("looking for the objects", None)
        };
        if let Some((member, path)) = split_node_path(from) {
            let cluster = self.cluster().await?.ok_or_else(|| {
                ShownError::usage(format!(
                    "{from:?} is not a local file, and no node is reached"
                ))
                .with_hint("Reach its node with `--ssh USER@ADDRESS`.")
            })?;
            let _progress = progress();
            return read(&cluster.on_node(member, path).await?).await;
        }
        let _progress = progress();
        let input = LocalInput::open(from)?;
        read(&input.data())
            .await
            .map_err(|error| input.named_in(error))
    }

    /// They are read only if a value is encrypted, and only once, because the user may have named a pipe.
    pub async fn keys_for(
        &self,
        mut values: impl Iterator<Item = &[u8]>,
    ) -> Result<&[EncryptionConfig], ShownError> {
        if values.all(|it| Sealing::of(it).is_none()) {
            return Ok(&[]);
        }
        let read = || self.keys(self.encryption_config.as_deref());
        Ok(self.keys.get_or_try_init(read).await?)
    }

    /// The `given` configuration, or else those of the API servers on the nodes.
    async fn keys(&self, given: Option<&Path>) -> Result<Vec<EncryptionConfig>, ShownError> {
        let Some(path) = given else {
            return Ok(match self.cluster().await? {
                Some(cluster) => cluster.api_servers().await.encryption_configs(),
                None => Vec::new(),
            });
        };
        let config = read_config(path).map_err(|cause| {
            ShownError::usage(format!("cannot use {path:?} as an EncryptionConfiguration"))
                .caused_by(cause)
                .with_hint(if path.is_file() {
                    "Name a copy of the file in the API server's `--encryption-provider-config`."
                } else {
                    "Name a file or a pipe. A pipe is read only once, so repeat `undelete` instead of resuming it."
                })
        })?;
        Ok(vec![config])
    }

    /// The backups that `--from` could name, each with its time. The newest comes first.
    pub async fn backups(&self) -> Vec<(PathBuf, Timestamp)> {
        let settings = &self.environment.settings;
        let directory = self.environment.options.snapshot_dir();
        // Without the nodes, the files on this machine are still worth listing.
        let _ = self.cluster().await;
        let mut found = Vec::new();
        for backup in cluster::backups::in_usual_places(settings, &directory, &[]).await {
            let is_its = |node: &cluster::access::DiscoveredNode| {
                node.machine
                    .as_ref()
                    .is_ok_and(|it| Some(it.name()) == backup.node.as_ref().map(|it| it.name()))
            };
            let node = settings
                .nodes
                .all()
                .into_iter()
                .find(is_its)
                .and_then(|it| Some(format!("{}:", it.name()?)));
            found.push((
                PathBuf::from(node.unwrap_or_default() + &backup.path),
                backup.modified,
            ));
        }
        found
    }
}

/// `path` can be a pipe, which has no size.
fn read_config(path: &Path) -> Result<EncryptionConfig, String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(MAX_CONFIG_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|error| error.to_string())?;
    if bytes.len() as u64 > MAX_CONFIG_BYTES {
        return Err("it is larger than 1 MiB".to_owned());
    }
    parse_encryption_config(&String::from_utf8_lossy(&bytes))
}

#[cfg(unix)]
#[test]
fn an_endless_encryption_configuration_is_refused() {
    let cause = read_config(Path::new("/dev/zero")).err();
    assert_eq!(cause.as_deref(), Some("it is larger than 1 MiB"));
}
