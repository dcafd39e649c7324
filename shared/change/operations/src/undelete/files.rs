// SPDX-License-Identifier: Apache-2.0

//! Reads the objects and the keys for `--from`.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use base::error::ShownError;
use cluster::control_plane::parse_encryption_config;
use cluster::data::{LocalInput, RunningCluster, split_node_path};
use engine::Environment;
use jiff::Timestamp;
use kube_objects::{EncryptionConfig, Extract, Pattern, ResourceName, Sealing, Selection};
use kubernetes::objects::{Kinds, ObjectApi};
use tokio::sync::OnceCell;

use super::presence::Presence;
use super::saved::Saved;
use super::source::{Origin, Source};

const MAX_CONFIG_BYTES: u64 = 1 << 20;

/// Reaches the nodes only if they are needed.
pub(super) struct Files<'a> {
    environment: &'a Environment,
    cluster: OnceCell<RunningCluster>,
}

impl<'a> Files<'a> {
    pub fn new(environment: &'a Environment) -> Self {
        Self {
            environment,
            cluster: OnceCell::new(),
        }
    }

    pub fn reaches_nodes(&self) -> bool {
        let settings = &self.environment.settings;
        !settings.ssh.is_empty() || settings.via == Some(model::Via::Local)
    }

    async fn cluster(&self) -> Result<Option<&RunningCluster>, ShownError> {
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

    /// Reads the selected objects, and those that they may have owned.
    pub async fn read(
        &self,
        (api, kinds): (&ObjectApi, &Kinds),
        from: &Path,
        encryption_config: Option<&Path>,
        selection: &Selection,
    ) -> Result<Source, ShownError> {
        if let Some(saved) = Saved::read(from)? {
            let server = saved.server.clone().filter(|it| *it != api.target.server);
            let mut source = saved.into_source(selection);
            source.notes.extend(server.map(|it| {
                format!(
                    "This file was saved from another API server, {}.",
                    base::terminal::printable(&it)
                )
            }));
            return Ok(source);
        }
        let Extract {
            mut objects,
            limits,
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
        let has_sealed = objects.iter().any(|it| Sealing::of(&it.value).is_some());
        let keys = if has_sealed {
            self.keys(encryption_config).await?
        } else {
            Vec::new()
        };
        for stored in objects {
            source.add(stored, &keys);
        }
        Ok(source)
    }

    pub async fn extract(&self, from: &Path, selection: &Selection) -> Result<Extract, ShownError> {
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
            return cluster
                .on_node(member, path)
                .await?
                .extract(selection)
                .await;
        }
        let _progress = progress();
        let input = LocalInput::open(from)?;
        let extract = input.data().extract(selection).await;
        extract.map_err(|error| input.named_in(error))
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
        let (settings, directory) = (
            &self.environment.settings,
            self.environment.options.snapshot_dir(),
        );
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
