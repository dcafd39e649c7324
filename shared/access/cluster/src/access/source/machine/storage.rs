// SPDX-License-Identifier: Apache-2.0

//! Examines a failing member's data directory on its node: whether it is empty, what fills its disk, and
//! whether etcd's user may access it. For any member, it also reads which recovery has locked the data.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use etcd_api::config::may_share_cluster;
use etcd_files::contents::Location;
use kubernetes::pod_from_yaml;
use machine::Machine;
use machine::systemd::Unit;
use model::{
    Distribution, FileAccess, Ownership, ProcessKind, ProcessObservation, ProcessState,
    StorageFacts, WalIdentity,
};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{disk_usage, running_servers};
use crate::access::nodes::Installation;
use crate::access::nodes::mounts::{host_path, mounts};

/// With these settings, a unit's paths differ from the node's.
const SANDBOX_SETTINGS: [&str; 4] = [
    "RootDirectory",
    "RootImage",
    "BindPaths",
    "TemporaryFileSystem",
];

/// The user and the mounts with which the etcd process runs.
#[derive(Default)]
pub(crate) struct ProcessContext {
    /// The user whose file access is to be checked. `None` skips that check.
    pub user: Option<String>,
    /// The mounts, in Docker's format. `None` if the process uses the node's paths.
    pub mounts: Option<Vec<Value>>,
}

impl ProcessContext {
    pub async fn read(
        machine: &Arc<dyn Machine>,
        installation: Option<&Installation>,
        process: &ProcessObservation,
    ) -> Option<Self> {
        match process.kind {
            ProcessKind::DockerContainer => container_context(machine, process).await,
            ProcessKind::Pod => pod_context(machine.as_ref(), installation?).await,
            ProcessKind::LocalProcess => {
                let data_dir = process.config.get("data-dir")?;
                unit_context(machine.as_ref(), installation?.unit.as_ref()?, data_dir).await
            }
        }
    }

    /// Converts a path as etcd sees it to the node's path. Returns `None` if it is relative or not mounted.
    pub fn host_path(&self, path: &str) -> Option<String> {
        let path = match &self.mounts {
            Some(mounts) => host_path(&mounts.iter().collect::<Vec<_>>(), path)?,
            None => path.trim_end_matches('/').to_owned(),
        };
        path.starts_with('/').then_some(path)
    }
}

fn wal_dir_flag(process: &ProcessObservation) -> Option<&str> {
    process.config.get("wal-dir").filter(|dir| !dir.is_empty())
}

/// Returns the node's path of the directory with the process's write-ahead log.
pub(super) async fn wal_directory(
    machine: &Arc<dyn Machine>,
    installation: Option<&Installation>,
    process: &ProcessObservation,
) -> Option<String> {
    let context = ProcessContext::read(machine, installation, process).await?;
    match wal_dir_flag(process) {
        Some(path) => context.host_path(path),
        None => Some(context.host_path(process.config.get("data-dir")?)? + "/member/wal"),
    }
}

/// Where a process has its files on its node.
pub async fn data_location(
    machine: &Arc<dyn Machine>,
    installation: Option<&Installation>,
    process: &ProcessObservation,
) -> Option<Location> {
    let context = ProcessContext::read(machine, installation, process).await?;
    Some(Location::Member {
        snap_dir: (context.host_path(process.config.get("data-dir")?)? + "/member/snap").into(),
        wal_dir: wal_directory(machine, installation, process).await?.into(),
    })
}

fn has_logged(process: &ProcessObservation, text: &str) -> bool {
    let mut lines = process.log.value().into_iter().flat_map(|log| &log.lines);
    lines.any(|line| line.contains(text))
}

/// Whether the process is down or restarting, or has logged denied access or a full disk.
pub(super) fn may_have_fault(process: &ProcessObservation) -> bool {
    // The settings of RKE2 and k3s name no peers, so only its files show whom a starting server waits for.
    let is_server = process.host.as_ref().is_some_and(|it| it.server.is_some());
    let mut last_lines = process
        .log
        .value()
        .into_iter()
        .flat_map(|log| log.lines.iter().rev().take(30));
    (is_server
        && (process.state_text.contains("activating")
            || last_lines.any(|it| it.contains("MsgPreVote request"))))
        || process.state != ProcessState::Running
        || process.has_just_restarted(jiff::Timestamp::now())
        || has_logged(process, "permission denied")
        || has_logged(process, "no space left")
}

/// Adds the state of its files to `process`, as far as they can be located and read in time.
pub async fn attach_storage(
    machine: &Arc<dyn Machine>,
    installation: Option<&Installation>,
    process: &mut ProcessObservation,
    call_timeout: Duration,
) {
    let call_timeout = call_timeout + machine.link_allowance();
    // The upload of the inspector needs no paths, so it starts at once.
    let upload = timeout(call_timeout, machine.upload_inspector());
    if let (Ok(Some(mut facts)), _) = tokio::join!(
        timeout(call_timeout, read(machine, installation, process)),
        upload
    ) {
        let read = Box::pin(super::raft_state::read(machine.as_ref(), &facts));
        facts.raft = timeout(call_timeout, read).await.unwrap_or_default();
        let members =
            super::raft_state::add_logged_members(machine.as_ref(), &process.config, &mut facts);
        // Without them, the report says that the cluster may have other members.
        let _ = timeout(call_timeout, members).await;
        process.host.get_or_insert_default().storage = Some(facts);
    }
}

/// Adds the raft state of a running process. It reads the files as the process sees them, because the manifest
/// or the unit may have been changed or moved since the start.
pub async fn attach_open_storage(
    machine: &Arc<dyn Machine>,
    process: &mut ProcessObservation,
) -> Option<()> {
    let mut servers = running_servers(machine.as_ref()).await.ok()?;
    servers.retain(|it| {
        it.config.get("name") == process.config.get("name")
            && may_share_cluster(&it.config, &process.config)
    });
    let [server] = &servers[..] else { return None };
    let path = |flag| {
        let path = server.config.get(flag).filter(|it| !it.is_empty())?;
        let base = if path.starts_with('/') { "root" } else { "cwd" };
        Some(format!(
            "/proc/{}/{base}/{}",
            server.pid,
            path.trim_matches('/')
        ))
    };
    let open = StorageFacts {
        data_dir: path("data-dir")?,
        wal_dir: path("wal-dir"),
        ..StorageFacts::default()
    };
    let default_wal_dir = format!("{}/member/wal", open.data_dir);
    let identity = read_identity(
        machine.as_ref(),
        open.wal_dir.as_ref().unwrap_or(&default_wal_dir),
    )
    .await?;
    let raft = super::raft_state::read(machine.as_ref(), &open).await;
    let facts = process
        .host
        .get_or_insert_default()
        .storage
        .get_or_insert(open);
    (facts.identity, facts.raft) = (Some(identity), raft);
    Some(())
}

async fn read(
    machine: &Arc<dyn Machine>,
    installation: Option<&Installation>,
    process: &ProcessObservation,
) -> Option<StorageFacts> {
    let data_dir = process.config.get("data-dir")?;
    let context = ProcessContext::read(machine, installation, process).await?;
    // With another mount inside the data directory, the node's directory does not show what etcd would open.
    for part in ["member/wal", "member/snap/db"] {
        let mounted = context.host_path(&format!("{data_dir}/{part}"))?;
        if Path::new(&mounted) != Path::new(&context.host_path(data_dir)?).join(part) {
            return None;
        }
    }
    // etcd must be able to enter each parent. Only those that exist on the node can be checked.
    let parents = data_dir.trim_end_matches('/').rmatch_indices('/');
    let parents: Vec<_> = parents
        .filter_map(|(end, _)| context.host_path(data_dir.get(..end)?))
        .collect();
    let (machine, data_dir) = (machine.as_ref(), context.host_path(data_dir)?);
    let wal_dir = match wal_dir_flag(process) {
        Some(path) => Some(context.host_path(path)?),
        None => None,
    };
    let member_dir = format!("{data_dir}/member");
    let mut facts = read_directory(machine, data_dir, wal_dir).await;
    let mut etcd_dirs = Vec::new();
    for path in facts.wal_dir.iter().chain([&member_dir]) {
        etcd_dirs.extend(machine.real_path(path).await);
    }
    if has_logged(process, "no space left") {
        facts.file_system = disk_usage::read(machine, &facts.data_dir, &etcd_dirs).await;
    }
    if let Some(user) = context.user {
        facts.ownership = ownership(machine, &facts.data_dir, &parents, etcd_dirs, user).await;
    }
    Some(facts)
}

async fn read_directory(
    machine: &dyn Machine,
    data_dir: String,
    wal_dir: Option<String>,
) -> StorageFacts {
    let log_dir = &wal_dir
        .clone()
        .unwrap_or_else(|| format!("{data_dir}/member/wal"));
    let database = format!("{data_dir}/member/snap/db");
    let (lacks_database, lacks_log, identity) = tokio::join!(
        is_absent(machine, &database),
        is_absent(machine, log_dir),
        read_identity(machine, log_dir)
    );
    StorageFacts {
        is_empty: lacks_database && lacks_log,
        identity,
        data_dir,
        wal_dir,
        ..StorageFacts::default()
    }
}

/// Reads the identity and the raft state in a data directory whose path on `machine` is known.
pub async fn read_storage(
    machine: &dyn Machine,
    data_dir: String,
    wal_dir: Option<String>,
) -> StorageFacts {
    let mut facts = read_directory(machine, data_dir, wal_dir).await;
    facts.raft = Box::pin(super::raft_state::read(machine, &facts)).await;
    facts
}

/// Reads the data directory that the manifest of a kubeadm installation mounts.
pub(super) async fn read_mounted_directory(
    machine: &dyn Machine,
    installation: &Installation,
) -> Option<StorageFacts> {
    let context = pod_context(machine, installation).await?;
    let on_node = |flag| context.host_path(installation.config.get(flag)?);
    Some(read_directory(machine, on_node("data-dir")?, on_node("wal-dir")).await)
}

/// Returns the id of the run that has locked a member's data directory.
pub(super) async fn locking_run(
    machine: &Arc<dyn Machine>,
    process: &ProcessObservation,
) -> Option<String> {
    let configured = process.config.get("data-dir")?;
    let data_dir = match process.kind {
        ProcessKind::DockerContainer => container_context(machine, process)
            .await?
            .host_path(configured)?,
        // Every health check runs this, so skip the cost of looking up a pod's or unit's mounts.
        ProcessKind::Pod | ProcessKind::LocalProcess => configured.to_owned(),
    };
    // RKE2 and k3s have their whole data directory set aside, so the lock is beside it.
    let data_dir = data_dir
        .strip_suffix("/etcd")
        .filter(|it| it.ends_with("/server/db"))
        .unwrap_or(&data_dir);
    let path = format!("{data_dir}/{}", StorageFacts::LOCK_FILE);
    let text = machine.as_ref().read_text(&path).await.ok()?;
    let lock: Value = serde_json::from_str(&text).ok()?;
    lock["run"].as_str().map(str::to_owned)
}

async fn read_identity(machine: &dyn Machine, wal_dir: &str) -> Option<WalIdentity> {
    // The ids are in the first two records. Reading more would fetch keys and values.
    const HEAD_BYTES: u64 = 96;
    let names = machine.list(wal_dir).await.ok()?;
    let segment = names.iter().find(|name| name.ends_with(".wal"))?;
    let path = format!("{wal_dir}/{segment}");
    WalIdentity::parse(&machine.read_range(&path, 0, HEAD_BYTES).await.ok()?)
}

async fn is_absent(machine: &dyn Machine, path: &str) -> bool {
    let metadata = machine.metadata(path).await;
    metadata.is_err_and(|error| error.kind() == ErrorKind::NotFound)
}

/// Reads a unit's user. Returns `None` if the unit is sandboxed or cannot be read.
async fn unit_context(machine: &dyn Machine, name: &str, data_dir: &str) -> Option<ProcessContext> {
    let unit = Unit::list(machine, &[name]).await.ok()?.pop()?;
    let is_set = |property| !matches!(unit.get(property), "" | "no");
    let has_private_data_dir = is_set("PrivateTmp") && data_dir.contains("/tmp/");
    if has_private_data_dir || SANDBOX_SETTINGS.into_iter().any(is_set) {
        return None;
    }
    // systemd corrects the owner at each start. Without its link, the data would seem to be gone.
    if unit.has_dynamic_user() {
        let is_linked = machine.exists(&unit.private_path(data_dir)?.link).await;
        return is_linked.then(ProcessContext::default);
    }
    // A unit that runs as root may start etcd as another user, as k0s and RKE2 do.
    let user = unit.get("User");
    let is_root = matches!(user, "" | "root" | "0");
    Some(ProcessContext {
        user: (!is_root).then(|| user.to_owned()),
        mounts: None,
    })
}

/// Reads a container's mounts, and its user if that is a non-root id that is valid on the node.
async fn container_context(
    machine: &Arc<dyn Machine>,
    process: &ProcessObservation,
) -> Option<ProcessContext> {
    let id = process.id.as_ref()?;
    let inspected = async {
        machine
            .docker_engine()
            .await?
            .inspect_container(id)
            .await
            .ok()
    };
    let container = match inspected.await {
        Some(container) => container,
        None => {
            let path = format!(
                "{}/{id}/config.v2.json",
                super::process_state::DOCKER_CONTAINERS
            );
            serde_json::from_str(&machine.as_ref().read_text(&path).await.ok()?).ok()?
        }
    };
    // A user name only has a meaning inside the image, and so does a user id under `userns-remap`. Remapping
    // shows in the engine's paths, which contain a directory `UID.GID` such as `100000.100000`.
    let engine_file = container["HostnamePath"].as_str().unwrap_or_default();
    let mut directories = engine_file.split('/');
    let is_non_root_id = |text: &str| text.parse::<u32>().is_ok_and(|id| id != 0);
    let is_remapped =
        directories.any(|name| name.contains('.') && name.split('.').all(is_non_root_id));
    let user_and_group = container["Config"]["User"].as_str().unwrap_or_default();
    let user = user_and_group.split(':').next().unwrap_or_default();
    let is_valid_on_node = is_non_root_id(user) && !is_remapped;
    Some(ProcessContext {
        user: is_valid_on_node.then(|| user.to_owned()),
        mounts: Some(mounts(&container).into_iter().cloned().collect()),
    })
}

/// Reads the user and the `hostPath` mounts from a static pod's manifest.
async fn pod_context(machine: &dyn Machine, installation: &Installation) -> Option<ProcessContext> {
    if installation.distribution == Some(Distribution::Rke2) {
        // RKE2 generates its manifest, which mounts the data directory at the same path.
        return Some(ProcessContext::default());
    }
    manifest_context(&machine.read_text(&installation.file).await.ok()?)
}

pub(super) fn manifest_context(manifest: &str) -> Option<ProcessContext> {
    let spec = pod_from_yaml(manifest)?.spec?;
    let mut containers = spec.containers.iter();
    let container = containers.find(|container| container.name == "etcd")?;
    let mounts = container
        .volume_mounts
        .iter()
        .flatten()
        .filter_map(|mount| {
            let volume = spec
                .volumes
                .iter()
                .flatten()
                .find(|volume| volume.name == mount.name)?;
            let source = volume.host_path.as_ref()?;
            let source = format!(
                "{}/{}",
                source.path.trim_end_matches('/'),
                mount.sub_path.as_deref().unwrap_or_default()
            );
            Some(json!({ "Source": source.trim_end_matches('/'), "Destination": mount.mount_path }))
        });
    let security = container.security_context.as_ref();
    let container_user = security.and_then(|context| context.run_as_user);
    let user = container_user.or_else(|| spec.security_context.as_ref()?.run_as_user);
    Some(ProcessContext {
        user: user.map(|id| id.to_string()),
        mounts: Some(mounts.collect()),
    })
}

/// Finds a file of etcd that `user` does not own or cannot use (`obstacle`), and a parent that `user` cannot
/// enter (`closed_parent`). Files such as `lost+found` do not matter. Returns `None` if `find` fails.
async fn ownership(
    machine: &dyn Machine,
    data_dir: &str,
    parents: &[String],
    etcd_dirs: Vec<String>,
    user: String,
) -> Option<Ownership> {
    // `find_first` appends each of these expressions to `! -user USER`. The first also matches files that
    // their owner cannot read and write, and directories that their owner cannot enter.
    const OWNER_LACKS_ACCESS: &str = "-o ! -perm -600 -o -type d ! -perm -700";
    // This matches if neither everyone nor a group other than root's may enter the directory.
    const OTHERS_CANNOT_ENTER: &str = "! -perm -001 ( ! -perm -010 -o -gid 0 )";
    // These are values of `-maxdepth`. Two levels reach from `member` to `snap/db`.
    let (path_only, two_levels) = ("0", "2");
    let data_dir = [data_dir.to_owned()];
    let (bad_data_dir, bad_file, closed_parent) = tokio::join!(
        find_first(machine, &data_dir, path_only, &user, OWNER_LACKS_ACCESS),
        find_first(machine, &etcd_dirs, two_levels, &user, OWNER_LACKS_ACCESS),
        find_first(machine, parents, path_only, &user, OTHERS_CANNOT_ENTER)
    );
    Some(Ownership {
        obstacle: bad_data_dir?.or(bad_file?),
        closed_parent: closed_parent?,
        user,
        trees: etcd_dirs,
    })
}

/// Runs `find`, and returns the first file that matches `! -user USER CONDITION`. The outer `None`
/// means that the search failed.
async fn find_first(
    machine: &dyn Machine,
    paths: &[String],
    depth: &str,
    user: &str,
    condition: &str,
) -> Option<Option<FileAccess>> {
    if paths.is_empty() {
        return Some(None);
    }
    let mut command = vec!["find", "-H"];
    command.extend(paths.iter().map(String::as_str));
    command.extend(["-maxdepth", depth, "(", "!", "-user", user]);
    command.extend(condition.split(' '));
    command.extend([")", "-printf", "%u:%m:%p", "-quit"]);
    let output = machine.run(&command).await.ok();
    let output = output.filter(|output| output.code == Some(0))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let [owner, mode, path] = text.splitn(3, ':').collect::<Vec<_>>()[..] else {
        return Some(None);
    };
    Some(Some(FileAccess {
        path: path.to_owned(),
        owner: owner.to_owned(),
        mode: u32::from_str_radix(mode, 8).ok()?,
    }))
}
