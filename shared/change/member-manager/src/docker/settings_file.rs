// SPDX-License-Identifier: Apache-2.0

//! Reads the `--config-file` of etcd in a container, and checks that a replacement could edit it. The node
//! helper makes that edit from another container, so the file must be on a bind mount or a volume.

use cluster::access::config_from_file;
use cluster::access::{container_paths, mount_request};
use docker_client::{Engine, EntryKind};
use model::EtcdConfig;
use model::{Mount, Paths, Storage};
use planner::RefusalId;
use serde_json::{Value, json};

use crate::view::Obstacle;
use crate::{JoinSettings, settings_text};

const LIMIT_BYTES: u64 = 1 << 20;
/// The mount point of the file's directory in the helper container.
const MOUNT_POINT: &str = "/.kubectl-etcd-settings";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SettingsFile {
    /// The file's path in the container.
    pub(super) path: String,
    /// The file's path on the node, unless it is in the container's own layer.
    pub(super) node_path: Option<String>,
    /// The entry of `HostConfig.Mounts` that gives the helper access, and the file's path there.
    pub(super) helper_mount: Option<(Value, String)>,
    pub(super) text: String,
}

impl SettingsFile {
    /// Reads the config file. `None` means that etcd has none, and `Err` says why it cannot be read.
    pub(super) async fn read(
        engine: &Engine,
        inspect: &Value,
        config: &EtcdConfig,
    ) -> Option<Result<Self, String>> {
        let path = config.config_file.clone()?;
        let id = inspect["Id"].as_str().unwrap_or_default();
        let entries = match engine.read_archive(id, &path, LIMIT_BYTES).await {
            Ok(entries) => entries,
            Err(error) => return Some(Err(error.to_string())),
        };
        let text = match entries.into_iter().next() {
            Some(entry) if entry.kind == EntryKind::File => String::from_utf8(entry.bytes).ok(),
            Some(_) => return Some(Err("it is not a regular file".to_owned())),
            None => None,
        };
        let Some(text) = text else {
            return Some(Err("it is not text".to_owned()));
        };
        let mounted = container_paths(inspect);
        Some(Ok(Self {
            node_path: mounted.on_node(&path).ok(),
            helper_mount: helper_mount(&mounted, &path),
            path,
            text,
        }))
    }
}

/// Returns the helper's mount and the file's path in it. For a bind mount, the helper mounts the
/// file's whole directory, because replacing a file atomically needs a rename there.
fn helper_mount(mounted: &Paths, path: &str) -> Option<(Value, String)> {
    let (mount, _) = Mount::holding(mounted.mounts(), path)?;
    match mount.volume {
        Storage::Bind(_) => {
            let on_node = mounted.on_node(path).ok()?;
            let (folder, name) = on_node.rsplit_once('/')?;
            let folder = if folder.is_empty() { "/" } else { folder };
            let entry = json!({ "Type": "bind", "Source": folder, "Target": MOUNT_POINT });
            Some((entry, format!("{MOUNT_POINT}/{name}")))
        }
        _ => Some((
            mount_request(mount, /* is_read_only */ false)?,
            path.to_owned(),
        )),
    }
}

/// The effective settings. With a config file, etcd ignores flags and the environment.
pub(super) fn effective_settings(
    inspect: &Value,
    config: EtcdConfig,
    file: Option<&Result<SettingsFile, String>>,
) -> EtcdConfig {
    let Some(Ok(file)) = file else {
        return config;
    };
    config_from_file(inspect, &file.path, &file.text).unwrap_or(config)
}

/// Explains why the config file cannot be changed safely, or returns `None` if it can.
pub(super) fn edit_obstacle(
    file: &Result<SettingsFile, String>,
    config_file: &str,
    data_in_layer: bool,
    member_label: &str,
) -> Option<Obstacle> {
    let obstacle_with = |why: &str, remedy: &str| Obstacle {
        refusal: RefusalId::ConfigFile,
        sentence: format!("{member_label}: its settings are in \"{config_file}\", and {why}"),
        remedy: remedy.to_owned(),
    };
    let move_settings_remedy = "move `initial-cluster` and `initial-cluster-state` into a file on a mount of the node, or all settings into flags, first";
    let uneditable = |why: &str| Some(obstacle_with(why, move_settings_remedy));
    let file = match file {
        Ok(file) => file,
        Err(why) => return uneditable(&format!("that cannot be read: {why}")),
    };
    if file.helper_mount.is_none() {
        return uneditable("that is in the container's own layer");
    }
    // With a config file, a replacement reuses the container, so the old data would stay in its layer.
    if data_in_layer {
        let why = "its data is in the container's own layer";
        let remedy = "mount a directory of the node for the data first";
        return Some(obstacle_with(why, remedy));
    }
    // Try an edit with a placeholder value, to find out whether the file's layout allows one.
    let join = JoinSettings {
        initial_cluster: "a=b".to_owned(),
        removed: Vec::new(),
    };
    let error = settings_text::with_join_settings(&file.text, &join).err()?;
    uneditable(&error.to_string())
}
