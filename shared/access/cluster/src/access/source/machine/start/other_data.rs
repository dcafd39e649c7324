// SPDX-License-Identifier: Apache-2.0

//! Looks for a member's data outside the directory that its definition names.

use std::path::Path;

use etcd_files::{DatabaseState, read_database_state};
use futures_util::future::join_all;
use machine::Machine;
use model::{
    ListedMember, OtherData, ProcessObservation, ProcessState, Setting, StoredRaftState,
    WalIdentity,
};

use super::super::storage::{ProcessContext, read_storage};
use super::evidence::{Files, ScriptError, script_lines};
use crate::access::nodes::Installation;

/// Takes the data directory, its log directory, a file that a candidate must not be newer than, and more
/// candidates. It prints nothing if the member's own data is established or restored: etcd has then purged the
/// first log segment, or has the raft snapshot of term 1 that only a restore writes, or this tool has replaced it.
const SEARCH: &str = r#"own=$1 log=$2 since=$3
if ls "$log"/*.wal >&2; then
    [ -e "$log/0000000000000000-0000000000000000.wal" ] || exit 0
    ! ls "$own"/member/snap/0000000000000001-*.snap >&2 || exit 0
    ! ls -d "$own"/member.before-*T*Z >&2 || exit 0
fi
for d in "${own%/*}" "${own%/*}"/* "$own"/* /var/lib/etcd /var/lib/etcd/* /data/etcd /var/lib/rancher/*/server/db/etcd "$@"; do
    db=$d/member/snap/db
    [ -f "$db" ] && ! [ "$d" -ef "$own" ] && ! { [ -e "$since" ] && [ "$db" -nt "$since" ]; } && realpath "$d"
done | sort -u"#;

/// Parts of the names under which this tool, RKE2 and k3s set data aside on purpose.
const SET_ASIDE: [&str; 3] = [".before-", "/.kubectl-etcd", "/server/db/etcd-"];
const MAX_DIRECTORIES: usize = 16;

pub(super) async fn directories(
    machine: &dyn Machine,
    arguments: &[&str],
) -> Result<Vec<String>, ScriptError> {
    let mut paths = script_lines(machine, SEARCH, arguments).await?;
    paths.retain(|path| !SET_ASIDE.iter().any(|part| path.contains(part)));
    paths.truncate(MAX_DIRECTORIES);
    Ok(paths)
}

/// Returns the ids in a directory's log, and the entry that its database has for that member.
pub(super) async fn stored_member(
    machine: &dyn Machine,
    path: &str,
) -> Option<(WalIdentity, ListedMember, StoredRaftState)> {
    let storage = read_storage(machine, path.to_owned(), None).await;
    let (identity, raft) = storage.identity.zip(storage.raft)?;
    let own = raft
        .members
        .iter()
        .find(|entry| entry.id == identity.member)?;
    Some((identity, own.clone(), raft))
}

pub(super) async fn find(
    machine: &dyn Machine,
    installation: Option<&Installation>,
    process: &ProcessObservation,
    context: &ProcessContext,
) -> Result<Vec<OtherData>, ScriptError> {
    let on_node = |flag| context.host_path(process.config.get(flag)?);
    let own = on_node("data-dir").unwrap_or_default();
    let log = on_node("wal-dir").unwrap_or_else(|| format!("{own}/member/wal"));
    // A backup of a running member is newer than its directory, and is not worth reading at every check.
    let since = if process.state == ProcessState::Running {
        format!("{own}/member")
    } else {
        String::new()
    };
    let mut arguments = vec![own.as_str(), &log, &since];
    arguments.extend(mounts(context).into_iter().map(|(source, _)| source));
    let paths = directories(machine, &arguments).await?;
    // A database without its log is damaged data, and not a new directory.
    if !paths.is_empty() && !machine.exists(&log).await && has_members(machine, &own).await {
        return Ok(Vec::new());
    }
    let peer_urls = &process.config.urls("initial-advertise-peer-urls");
    let read = |path: String| async move {
        let (identity, entry, raft) = stored_member(machine, &path).await?;
        // Another etcd on this machine has another peer URL.
        entry.peer_urls.iter().find(|url| peer_urls.contains(url))?;
        let manifest = installation
            .filter(|_| process.is_kubelet_managed())
            .map(|it| it.file.as_str());
        let files = Files::read(machine, manifest.as_slice()).await;
        Some(OtherData {
            identity,
            commit_index: raft.commit_index,
            bytes: raft.database_bytes?,
            modified: machine
                .metadata(&format!("{path}/member/snap/db"))
                .await
                .ok()?
                .modified(),
            correction: correction(process, context, &files, &path),
            path,
        })
    };
    let found = join_all(paths.into_iter().map(read)).await;
    Ok(found.into_iter().flatten().collect())
}

async fn has_members(machine: &dyn Machine, data_dir: &str) -> bool {
    let path = &format!("{data_dir}/member/snap/db");
    let state = read_database_state(|offset, bytes| async move {
        machine.read_range(path, offset, bytes).await.ok()
    });
    matches!(state.await, Some(DatabaseState::Readable { members, .. }) if !members.is_empty())
}

fn mounts(context: &ProcessContext) -> Vec<(&str, &str)> {
    let all = context.mounts.iter().flatten();
    all.filter_map(|mount| mount["Source"].as_str().zip(mount["Destination"].as_str()))
        .collect()
}

/// Finds the one value whose change makes the member use `path`.
fn correction(
    process: &ProcessObservation,
    context: &ProcessContext,
    manifest: &Files,
    path: &str,
) -> Option<Setting> {
    let data_dir = process.config.get("data-dir")?;
    let place = process
        .host
        .as_ref()
        .and_then(|host| host.setting_places.get("data-dir")?.last().cloned());
    let flag = Setting::new("data-dir", data_dir, place);
    // RKE2 and k3s derive the directory from one of their own.
    if context.mounts.is_none() {
        return (!path.ends_with("/server/db/etcd")).then(|| flag.wanting(path));
    }
    let (mounts, is_pod) = (mounts(context), process.is_kubelet_managed());
    if let Some((source, target)) = mounts
        .iter()
        .find(|(source, _)| Path::new(path).starts_with(source))
    {
        // kubeadm uses one path for all three values, so the one that differs is wrong.
        if is_pod && *source == path && Path::new(data_dir) == Path::new(path) {
            return Some(
                manifest
                    .setting("mountPath", "mountPath", target)
                    .wanting(data_dir),
            );
        }
        return Some(flag.wanting(&format!(
            "{}{}",
            target.trim_end_matches('/'),
            path.strip_prefix(source)?
        )));
    }
    let (source, _) = mounts
        .iter()
        .find(|(_, target)| Path::new(target) == Path::new(data_dir))?;
    Some(
        manifest
            .setting(
                if is_pod { "hostPath" } else { "the volume" },
                "path",
                source,
            )
            .wanting(path),
    )
}
