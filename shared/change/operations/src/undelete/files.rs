// SPDX-License-Identifier: Apache-2.0

//! Reads the objects and the keys for `--from`, and saves what was found in the history.

use std::fs::{self, File};
use std::io::{BufReader, BufWriter, Read as _};
use std::path::{Path, PathBuf};

use base::error::ShownError;
use base::human::human_age;
use cli::system::{create_private_dir, private_file};
use cluster::control_plane::parse_encryption_config;
use cluster::data::{LocalInput, RunningCluster, split_node_path};
use engine::Environment;
use kube_objects::{EncryptionConfig, Extract, Selection};
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;

use crate::member_files::files::local_error;

const SCHEMA: &str = "kubectl-etcd/deleted-objects/v1";
const SAVED_PREFIX: &str = "deleted-";
const MAX_CONFIG_BYTES: u64 = 1 << 20;
const LISTED_BACKUPS: usize = 5;

#[derive(Serialize, Deserialize)]
struct Saved<T> {
    schema: String,
    found: T,
}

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

    /// `None` without `--ssh` or `--via local`.
    async fn cluster(&self) -> Result<Option<&RunningCluster>, ShownError> {
        let settings = &self.environment.settings;
        if settings.ssh.is_empty() && settings.via != Some(model::Via::Local) {
            return Ok(None);
        }
        let settings = cluster::access::Settings {
            is_repair: true,
            ..settings.clone()
        };
        self.cluster
            .get_or_try_init(|| Box::pin(RunningCluster::open(settings)))
            .await
            .map(Some)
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
        if let Some(mut saved) = read_saved(from)? {
            saved.retain(selection);
            return Ok(saved);
        }
        let _progress = progress();
        let input = LocalInput::open(from)?;
        let extract = input.data().extract(selection).await;
        extract.map_err(|error| input.named_in(error))
    }

    /// The `given` configuration, or else those of the API servers on the nodes.
    pub async fn keys(&self, given: Option<&Path>) -> Result<Vec<EncryptionConfig>, ShownError> {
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

    /// The newest files that `--from` could name, each with its age.
    pub async fn backups(&self) -> Vec<(PathBuf, String)> {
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
                backup.modified,
                PathBuf::from(node.unwrap_or_default() + &backup.path),
            ));
        }
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            if entry
                .file_name()
                .to_string_lossy()
                .starts_with(SAVED_PREFIX)
                && let Ok(Ok(time)) = entry
                    .metadata()
                    .and_then(|it| it.modified())
                    .map(TryInto::try_into)
            {
                found.push((time, entry.path()));
            }
        }
        found.sort();
        found
            .into_iter()
            .rev()
            .take(LISTED_BACKUPS)
            .map(|(time, path)| (path, human_age(time)))
            .collect()
    }

    pub fn save(&self, found: &Extract, run: &str) -> Result<PathBuf, ShownError> {
        let saved = Saved {
            schema: SCHEMA.to_owned(),
            found,
        };
        save_private(&self.environment.options.snapshot_dir(), &format!("{SAVED_PREFIX}{run}.json"), &saved)
.map_err(|error| error.with_hint("Name another directory with `--snapshot-dir` at once, because the history expires."))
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

/// A file with values is private, and is kept with the snapshots instead of the journal.
pub(super) fn save_private(
    directory: &Path,
    name: &str,
    content: &impl Serialize,
) -> Result<PathBuf, ShownError> {
    let path = directory.join(name);
    let write = || {
        create_private_dir(directory)?;
        let mut file = BufWriter::new(private_file().write(true).create_new(true).open(&path)?);
        serde_json::to_writer(&mut file, content)?;
        file.into_inner()?.sync_all()
    };
    write().map_err(local_error(&path))?;
    Ok(path)
}

/// Returns `None` for any other kind of file.
pub(super) fn read_saved(path: &Path) -> Result<Option<Extract>, ShownError> {
    let mut head = Vec::new();
    if path.is_file() {
        File::open(path)
            .and_then(|it| it.take(128).read_to_end(&mut head))
            .map_err(local_error(path))?;
    }
    if !String::from_utf8_lossy(&head).contains(SCHEMA) {
        return Ok(None);
    }
    let file = File::open(path)
        .map_err(local_error(path))?
        .take(2 * Extract::MAX_BYTES as u64);
    // The parser's message can quote a value.
    let saved: Saved<Extract> = serde_json::from_reader(BufReader::new(file)).map_err(|_| {
        ShownError::failed(format!("{path:?} is incomplete or was edited"))
            .with_hint("Name a backup with `--from FILE`.")
    })?;
    Ok(Some(saved.found))
}

#[cfg(unix)]
#[test]
fn an_endless_encryption_configuration_is_refused() {
    let cause = read_config(Path::new("/dev/zero")).err();
    assert_eq!(cause.as_deref(), Some("it is larger than 1 MiB"));
}
