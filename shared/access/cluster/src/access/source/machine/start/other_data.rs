// SPDX-License-Identifier: Apache-2.0

//! Looks for a member's data outside the directory that its definition names.

use model::Paths;
use std::path::Path;

use etcd_files::{DatabaseState, Member, read_database_state};
use futures_util::future::join_all;
use machine::Machine;
use model::{
    ListedMember, MemberId, OtherData, ProcessObservation, ProcessState, Setting, StoredRaftState,
    WalIdentity,
};

use super::super::storage::read_storage;
use super::evidence::{Files, ScriptError, script_lines};
use crate::access::nodes::Installation;

/// Takes the data directory, its log directory, a file that a candidate must not be newer than, and more
/// candidates. It prints nothing if the member's own data is established or restored: etcd has then purged the
/// first log segment, or has the raft snapshot of term 1 that only a restore writes, or this tool has replaced it.
/// Otherwise it prints `member` directories and separate logs. In another data directory, a renamed `member` is one
/// that the operator has retired.
const SEARCH: &str = include_str!("other_data_search.sh");

/// Parts of the names under which this tool, RKE2 and k3s set data aside on purpose.
const SET_ASIDE: [&str; 4] = [
    ".before-",
    "/.kubectl-etcd",
    "/server/db/etcd-",
    "/server/db/tmp-etcd",
];
const MAX_DIRECTORIES: usize = 16;

#[derive(Debug, Default, PartialEq, Eq)]
struct Candidates {
    /// The directories that have `snap/db`.
    members: Vec<String>,
    logs: Vec<String>,
}

/// What a search has found.
#[derive(Default)]
pub(super) struct Found {
    pub data: Vec<OtherData>,
    /// Why it is unknown whether a directory holds data of this member.
    pub unreadable: Vec<String>,
}

async fn search(machine: &dyn Machine, arguments: &[&str]) -> Result<Candidates, ScriptError> {
    let mut found = Candidates::default();
    for line in script_lines(machine, SEARCH, arguments).await? {
        if line.ends_with(".outdated") || SET_ASIDE.iter().any(|part| line.contains(part)) {
            continue;
        }
        match line.split_once(' ') {
            Some(("member", path)) => found.members.push(path.to_owned()),
            Some(("log", path)) => found.logs.push(path.to_owned()),
            _ => {}
        }
    }
    Ok(found)
}

/// The data directories in the usual places.
pub(super) async fn directories(
    machine: &dyn Machine,
    arguments: &[&str],
) -> Result<Vec<String>, ScriptError> {
    let members = search(machine, arguments).await?.members;
    let paths = members
        .iter()
        .filter_map(|path| path.strip_suffix("/member"));
    Ok(paths.map(str::to_owned).collect())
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
    paths: &Paths,
) -> Result<Found, ScriptError> {
    let on_node = |flag| paths.on_node(process.config.get(flag)?).ok();
    let own = on_node("data-dir").unwrap_or_default();
    let log = on_node("wal-dir").unwrap_or_else(|| format!("{own}/member/wal"));
    // A backup of a running member is newer than its directory, and is not worth reading at every check.
    let since = if process.state == ProcessState::Running {
        format!("{own}/member")
    } else {
        String::new()
    };
    let mounts = mounts(paths);
    let mut arguments = vec![own.as_str(), &log, &since];
    arguments.extend(mounts.iter().map(|(source, _)| source.as_str()));
    let Candidates {
        mut members,
        mut logs,
    } = search(machine, &arguments).await?;
    let mut found = Found::default();
    // A database without its log is damaged data, and not a new directory.
    if members.is_empty() || (!machine.exists(&log).await && has_members(machine, &own).await) {
        return Ok(found);
    }
    if members.len() > MAX_DIRECTORIES {
        found.unreadable.push(format!(
            "only {MAX_DIRECTORIES} of {} directories with a database were read",
            members.len()
        ));
    }
    members.truncate(MAX_DIRECTORIES);
    logs.truncate(MAX_DIRECTORIES);
    let peer_urls = process.config.urls("initial-advertise-peer-urls");
    let results = join_all(
        members
            .iter()
            .map(|path| read(machine, path, &logs, &peer_urls)),
    )
    .await;
    let manifest = installation
        .filter(|_| process.is_kubelet_managed())
        .map(|it| it.file.as_str());
    for (path, result) in members.iter().zip(results) {
        match result {
            Ok(Some(mut other)) => {
                if other.is_data_directory() {
                    let files = Files::read(machine, manifest.as_slice()).await;
                    other.correction = correction(process, paths, &files, &other.path);
                }
                found.data.push(other);
            }
            Ok(None) => {}
            Err(problem) => found.unreadable.push(format!(
                "{path:?} may hold data of this member, but {problem}"
            )),
        }
    }
    Ok(found)
}

/// Reads a `member` directory, whose log may be one of `logs`. Returns `None` for the data of another member.
async fn read(
    machine: &dyn Machine,
    directory: &str,
    logs: &[String],
    peer_urls: &[String],
) -> Result<Option<OtherData>, &'static str> {
    const UNREADABLE: &str = "its database cannot be read";
    let Some(DatabaseState::Readable { members, bytes, .. }) =
        database_state(machine, directory).await
    else {
        return Err(UNREADABLE);
    };
    // Another etcd on this machine has another peer URL.
    let is_own = |member: &&Member| member.peer_urls.iter().any(|url| peer_urls.contains(url));
    let ids = Vec::from_iter(
        members
            .iter()
            .filter(is_own)
            .filter_map(|member| member.id.parse::<MemberId>().ok()),
    );
    if ids.is_empty() {
        return Ok(None);
    }
    let (path, name) = directory.rsplit_once('/').ok_or(UNREADABLE)?;
    // Only a directory that is named `member` lets its database complete the log.
    let data_dir = if name == "member" { path } else { directory };
    let inner = [format!("{directory}/wal")];
    let has_inner_log = machine.exists(&inner[0]).await;
    let mut newest: Option<(WalIdentity, u64, &String)> = None;
    for log in if has_inner_log { &inner[..] } else { logs } {
        let storage = read_storage(machine, data_dir.to_owned(), Some(log.clone())).await;
        let Some((identity, raft)) = storage.identity.zip(storage.raft) else {
            continue;
        };
        if !ids.contains(&identity.member) {
            // The database of a peer lists this member too.
            if has_inner_log {
                return Ok(None);
            }
        } else if newest.is_none_or(|(_, index, _)| index < raft.commit_index) {
            newest = Some((identity, raft.commit_index, log));
        }
    }
    let (identity, commit_index, log) =
        newest.ok_or("no readable write-ahead log was found for it")?;
    let database = machine.metadata(&format!("{directory}/snap/db")).await;
    Ok(Some(OtherData {
        path: path.to_owned(),
        identity,
        commit_index,
        bytes,
        modified: database.map_err(|_| UNREADABLE)?.modified(),
        correction: None,
        renamed_to: (name != "member").then(|| name.to_owned()),
        wal_dir: (!has_inner_log).then(|| log.clone()),
    }))
}

async fn database_state(machine: &dyn Machine, member_directory: &str) -> Option<DatabaseState> {
    let path = &format!("{member_directory}/snap/db");
    read_database_state(|offset, bytes| async move {
        machine.read_range(path, offset, bytes).await.ok()
    })
    .await
}

async fn has_members(machine: &dyn Machine, data_dir: &str) -> bool {
    let state = database_state(machine, &format!("{data_dir}/member")).await;
    matches!(state, Some(DatabaseState::Readable { members, .. }) if !members.is_empty())
}

/// The path of each mount on the node and in the container.
fn mounts(paths: &Paths) -> Vec<(String, &str)> {
    let all = paths.mounts().iter();
    all.filter_map(|it| Some((paths.on_node(&it.target).ok()?, it.target.as_str())))
        .collect()
}

/// Finds the one value whose change makes the member use `path`.
fn correction(
    process: &ProcessObservation,
    paths: &Paths,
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
    if *paths == Paths::SameAsNode {
        return (!path.ends_with("/server/db/etcd")).then(|| flag.wanting(path));
    }
    let (mounts, is_pod) = (mounts(paths), process.is_kubelet_managed());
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
            path.strip_prefix(source.as_str())?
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

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_renamed_directory_and_a_separate_log_are_candidates() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap().display().to_string();
        for file in [
            "etcd/member/snap/db",
            "etcd/member.bak/snap/db",
            "etcd/member.outdated/snap/db",
            "old one/member/snap/db",
            "retired/member.old/snap/db",
            "logs/new/0000000000000000-0000000000000000.wal",
            "logs/old/0000000000000007-0000000000000900.wal",
        ] {
            let path = Path::new(&root).join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "").unwrap();
        }
        let machine = machine::LocalMachine::with_root("/".as_ref());
        let (own, log) = (format!("{root}/etcd"), format!("{root}/logs/new"));
        let mut found = search(&machine, &[&own, &log, ""]).await.unwrap();
        found.members.retain(|path| path.starts_with(&root));
        found.logs.retain(|path| path.starts_with(&root));
        assert_eq!(
            found.members,
            [
                format!("{own}/member.bak"),
                format!("{root}/old one/member")
            ]
        );
        assert_eq!(found.logs, [format!("{root}/logs/old")]);
        assert_eq!(
            read(&machine, &found.members[0], &[], &[]).await,
            Err("its database cannot be read")
        );
    }
}
