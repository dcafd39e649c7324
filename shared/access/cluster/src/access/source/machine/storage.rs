// SPDX-License-Identifier: Apache-2.0

//! Examines a failing member's data directory on its node: whether it is empty, what fills its disk, and
//! whether etcd's user may access it. For any member, it also reads which recovery has locked the data.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use etcd_api::config::may_share_cluster;
use machine::Machine;
use model::{
    DataDirectories, Definition, FileAccess, Ownership, ProcessKind, ProcessObservation,
    ProcessState, StorageFacts, WalIdentity,
};
use serde_json::Value;
use tokio::time::timeout;

use super::definition::of_static_pod;
use super::{disk_usage, running_servers};
use crate::access::nodes::Installation;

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
    definition: impl Future<Output = Option<Definition>>,
    process: &mut ProcessObservation,
    call_timeout: Duration,
) {
    let call_timeout = machine.link().deadline(call_timeout);
    // The upload of the inspector needs no paths, so it starts at once.
    let upload = timeout(call_timeout, machine.upload_inspector());
    if let (Ok(Some(mut facts)), _) = tokio::join!(
        timeout(call_timeout, async {
            read(machine.as_ref(), definition.await?, process).await
        }),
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
    machine: &dyn Machine,
    definition: Definition,
    process: &ProcessObservation,
) -> Option<StorageFacts> {
    let seen = definition.config.data_dir();
    let on_node = definition.data_on_node().ok()?;
    // With another mount inside the data directory, the node's directory does not show what etcd would open.
    for part in ["member/wal", "member/snap/db"] {
        let mounted = definition.paths.on_node(&format!("{seen}/{part}")).ok()?;
        if Path::new(&mounted) != Path::new(&on_node.data).join(part) {
            return None;
        }
    }
    // etcd must be able to enter each parent. Only those that exist on the node can be checked.
    let parents = seen.trim_end_matches('/').rmatch_indices('/');
    let parents: Vec<_> = parents
        .filter_map(|(end, _)| definition.paths.on_node(seen.get(..end)?).ok())
        .collect();
    let member_dir = format!("{}/member", on_node.data);
    let mut facts = read_directory(machine, on_node).await;
    let mut etcd_dirs = Vec::new();
    for path in facts.wal_dir.iter().chain([&member_dir]) {
        etcd_dirs.extend(machine.real_path(path).await);
    }
    if has_logged(process, "no space left") {
        facts.file_system = disk_usage::read(machine, &facts.data_dir, &etcd_dirs).await;
    }
    if let Some(user) = definition.user {
        facts.ownership = ownership(machine, &facts.data_dir, &parents, etcd_dirs, user).await;
    }
    Some(facts)
}

async fn read_directory(machine: &dyn Machine, directories: DataDirectories) -> StorageFacts {
    let (log_dir, database) = (&directories.log(), directories.snap() + "/db");
    let (lacks_database, lacks_log, identity) = tokio::join!(
        is_absent(machine, &database),
        is_absent(machine, log_dir),
        read_identity(machine, log_dir)
    );
    StorageFacts {
        is_empty: lacks_database && lacks_log,
        identity,
        data_dir: directories.data,
        wal_dir: directories.separate_log,
        ..StorageFacts::default()
    }
}

/// Reads the identity and the raft state in a data directory whose path on `machine` is known.
pub async fn read_storage(
    machine: &dyn Machine,
    data_dir: String,
    wal_dir: Option<String>,
) -> StorageFacts {
    let mut facts = read_directory(
        machine,
        DataDirectories {
            data: data_dir,
            separate_log: wal_dir,
        },
    )
    .await;
    facts.raft = Box::pin(super::raft_state::read(machine, &facts)).await;
    facts
}

/// Reads the data directory that the manifest of a kubeadm installation mounts.
pub(super) async fn read_mounted_directory(
    machine: &dyn Machine,
    installation: &Installation,
) -> Option<StorageFacts> {
    let definition = of_static_pod(machine, installation, installation.config.clone()).await?;
    Some(read_directory(machine, definition.data_on_node().ok()?).await)
}

/// Returns the id of the run that has locked a member's data directory.
pub(super) async fn locking_run(
    machine: &Arc<dyn Machine>,
    definition: impl Future<Output = Option<Definition>>,
    process: &ProcessObservation,
) -> Option<String> {
    let configured = process.config.get("data-dir")?.to_owned();
    let data_dir = match process.kind {
        ProcessKind::DockerContainer => definition.await?.data_on_node().ok()?.data,
        // A run moves the manifest away, and kubeadm mounts the directory at its own path.
        ProcessKind::Pod => definition
            .await
            .and_then(|it| it.data_on_node().ok())
            .map_or(configured, |it| it.data),
        ProcessKind::LocalProcess | ProcessKind::TalosService => configured,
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
