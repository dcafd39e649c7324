// SPDX-License-Identifier: Apache-2.0

//! Checks the newest backup for `preflight`. A backup on a node is read there.

use machine::queries::{CheckDatabase, ReadProfile};
use std::path::Path;

use archive::TemporarySnapshot;
use base::error::ShownError;
use diagnosis::backup::{BackupReport, Condition, LogReach, NewestBackup, Storage};
use etcd_files::{CheckOptions, DatabaseState, DatabaseSummary, Member, read_database_state};
use jiff::Timestamp;
use kube_objects::Profile;
use kube_objects::remains::Search;
use model::{DataHome, Observation};

use super::candidate::{Candidate, examine};
use super::search::{self, Backup};
use crate::access::Settings;
use crate::control_plane::ApiServers;
use crate::data::MemberRemains;

/// How many of the newest files are looked at to find a backup.
const MAX_FILES: usize = 200;
/// Prints the file system of a path, and the disks below it.
const DISKS: &str = include_str!("newest_disks.sh");

/// Searches `path`, or else the usual places with the `local` directory of snapshots.
pub async fn check_newest(
    settings: &Settings,
    observation: &Observation,
    path: Option<&str>,
    local: &Path,
) -> BackupReport {
    let files = match path {
        Some(path) => search::below(settings, path).await,
        None => search::in_usual_places(settings, local, &[]).await,
    };
    let nodes = settings.nodes.all().into_iter().flat_map(|it| it.machine);
    let mut report = BackupReport {
        path: path.map(str::to_owned),
        searched_nodes: nodes.count(),
        not_searched: super::unreadable_note().filter(|_| path.is_none()),
        newest: None,
        log: None,
    };
    // A member's own files are always the newest, and would hide a backup job that has stopped.
    let is_live = |file: &Backup| {
        data_directory(observation, file).is_some_and(|it| {
            file.path
                .starts_with(&format!("{}/member", it.trim_end_matches('/')))
        })
    };
    for file in files.iter().filter(|it| !is_live(it)).take(MAX_FILES) {
        let name = file.rotated_name().filter(|_| path != Some(&file.path));
        // It would hide that no confirmed backup has been saved since.
        if name.is_some_and(|it| it.history.is_none()) {
            continue;
        }
        // This machine keeps the snapshots of every cluster in one directory, and a timer can serve any cluster.
        let may_be_foreign = path.is_none() && (file.node.is_none() || name.is_some());
        let candidate = match read_database_state(|offset, limit| file.read(offset, limit)).await {
            Some(DatabaseState::Readable { members, .. })
                if may_be_foreign && !is_of(observation, &members) =>
            {
                continue;
            }
            _ => {
                let _progress = settings
                    .progress
                    .map(|it| it.progress("opening a backup", None));
                examine(file, path == Some(&file.path)).await
            }
        };
        let opened = match candidate {
            Candidate::Unrelated => continue,
            Candidate::Readable(unpacked) => Ok(unpacked),
            Candidate::NotRead(reason) => Err(reason),
        };
        report.newest = Some(check(settings, observation, file, opened).await);
        break;
    }
    report.log = log_reach(settings, observation, report.newest.as_ref()).await;
    report
}

async fn log_reach(
    settings: &Settings,
    observation: &Observation,
    backup: Option<&NewestBackup>,
) -> Option<LogReach> {
    let _progress = settings
        .progress
        .map(|it| it.progress("dating the logs", None));
    let members = MemberRemains::read(settings, observation, &Search::Reach).await;
    let (files, remains) = members.searched.first()?;
    let log = remains.log?;
    let usable = backup.filter(|it| it.has_these_members == Some(true));
    Some(LogReach {
        member: files.name.clone(),
        since: Timestamp::from_second(log.time?).ok()?,
        reaches_backup: usable.and_then(|it| Some(it.revision? >= log.revision?)),
    })
}

fn is_of(observation: &Observation, stored: &[Member]) -> bool {
    observation.listed().any(|(entry, _)| {
        stored
            .iter()
            .any(|it| it.id == entry.id.to_string() || it.peer_urls == entry.peer_urls)
    })
}

/// `opened` has the copy of a packed file, or the reason why the file cannot be checked.
async fn check(
    settings: &Settings,
    observation: &Observation,
    file: &Backup,
    opened: Result<Option<TemporarySnapshot>, String>,
) -> NewestBackup {
    let _progress = settings
        .progress
        .map(|it| it.progress("checking the newest backup", None));
    let servers = ApiServers::read(settings, observation).await;
    let mut newest = NewestBackup {
        location: file.location(),
        bytes: file.bytes,
        modified: file.modified,
        last_written: None,
        revision: None,
        condition: Condition::Sound,
        storage: storage(observation, file).await.unwrap_or(Storage::Unknown),
        has_these_members: None,
        fit: Vec::new(),
    };
    match read(file, opened, &servers).await {
        Err(reason) => newest.condition = Condition::NotChecked(reason),
        Ok((summary, _)) if !summary.is_sound => newest.condition = Condition::Damaged,
        Ok((summary, profile)) => {
            if !summary.has_checksum && !file.is_kubeadm_copy() {
                newest.condition = Condition::WithoutChecksum;
            }
            newest.revision = summary.revision;
            newest.has_these_members = summary
                .identity
                .filter(|it| !it.members.is_empty())
                .map(|it| is_of(observation, &it.members));
            if let Some(profile) = profile {
                newest.last_written = profile
                    .last_written
                    .and_then(|it| Timestamp::from_second(it).ok());
                newest.fit = servers.compare(&profile);
            }
        }
    }
    newest
}

async fn read(
    file: &Backup,
    opened: Result<Option<TemporarySnapshot>, String>,
    servers: &ApiServers,
) -> Result<(DatabaseSummary, Option<Profile>), String> {
    let unpacked = opened?;
    if let Some(node) = file.node.as_ref().filter(|it| !it.is_local()) {
        let path = || (&file.path).into();
        let summary = node.ask(CheckDatabase { path: path() }).await?;
        let profile = if summary.is_sound {
            node.ask(ReadProfile { path: path() }).await?
        } else {
            None
        };
        return Ok((summary, profile));
    }
    let read = async {
        let path = unpacked
            .as_ref()
            .map_or(file.path.as_ref(), TemporarySnapshot::path);
        let checked = path.to_owned();
        let check = tokio::task::spawn_blocking(move || {
            etcd_files::check_file(&checked, CheckOptions::default(), &|_| {})
        });
        let report = check
            .await
            .map_err(|error| ShownError::unknown(error.to_string()))??;
        let summary = DatabaseSummary::from(&report);
        Ok((summary, servers.profile_of(path).await?))
    };
    read.await.map_err(|error: ShownError| {
        error
            .causes()
            .last()
            .map_or(error.message(), String::as_str)
            .to_owned()
    })
}

/// etcd's data directory on the node that has `file`.
fn data_directory<'a>(observation: &'a Observation, file: &Backup) -> Option<&'a str> {
    let node = file.node.as_ref()?;
    let process = observation
        .members
        .iter()
        .flat_map(|it| &it.process)
        .find(|it| it.seen_on == node.name())?;
    match &process.setup.start_chain.data_home {
        DataHome::Node(path) => Some(path),
        _ => None,
    }
}

async fn storage(observation: &Observation, file: &Backup) -> Option<Storage> {
    let (node, data) = (file.node.as_ref()?, data_directory(observation, file)?);
    let disks = async |path: &str| {
        let output = node
            .run(&["sh", "-c", DISKS, path])
            .await
            .ok()
            .filter(|it| it.code == Some(0))?;
        String::from_utf8(output.stdout).ok()
    };
    let (of_etcd, of_backup) = (disks(data).await?, disks(&file.path).await?);
    Some(
        if of_etcd
            .lines()
            .any(|it| of_backup.lines().any(|other| other == it))
        {
            Storage::EtcdDisk
        } else {
            Storage::OtherFileSystem
        },
    )
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::time::{Duration, SystemTime};

    use super::*;
    use crate::access::Environment;
    use crate::access::args::AccessArgs;

    /// Runs `script` beside the old, sound `old.db`, and checks the backups at `name` in that directory.
    async fn newest_after(script: &str, name: &str) -> NewestBackup {
        let directory = tempfile::tempdir().unwrap();
        let old = directory.path().join("old.db");
        let sound = include_bytes!("../../../../../tests/fixtures/db/etcd-3.5.1-snapshot.db");
        std::fs::write(&old, sound).unwrap();
        let old = std::fs::File::options().write(true).open(old).unwrap();
        old.set_modified(SystemTime::now() - Duration::from_secs(3600))
            .unwrap();
        let mut shell = std::process::Command::new("sh");
        assert!(
            shell
                .args(["-ec", script])
                .current_dir(&directory)
                .status()
                .unwrap()
                .success()
        );
        let settings =
            Settings::merge(&AccessArgs::default(), &Environment::default(), None).unwrap();
        let path = directory.path().join(name);
        let observation = diagnosis::testing::cluster(3);
        let report = check_newest(&settings, &observation, path.to_str(), directory.path()).await;
        report.newest.unwrap()
    }

    #[tokio::test]
    async fn an_archive_is_checked_whether_it_is_named_or_found() {
        for name in ["new.tar.gz", ""] {
            let newest = newest_after("tar -czf new.tar.gz old.db", name).await;
            assert!(newest.location.contains("new.tar.gz"), "{newest:?}");
            assert_eq!(newest.condition, Condition::Sound);
        }
    }

    #[tokio::test]
    async fn a_format_that_was_not_read_is_neither_damaged_nor_passed_over() {
        for (script, expected) in [
            (r"printf '\050\265\057\375' > new", "zstd -d"),
            ("printf Salted__ > new.db", "OpenSSL"),
            (r"printf '\001\002\003' > new", "format is unknown"),
            (
                "mkdir snap; cp old.db snap/db; tar -cf new snap; rm -r snap",
                "data directory",
            ),
        ] {
            let newest = newest_after(script, "").await;
            assert!(
                matches!(&newest.condition, Condition::NotChecked(reason) if reason.contains(expected)),
                "{newest:?}"
            );
        }
    }

    #[tokio::test]
    async fn damage_is_reported_and_unrelated_files_are_passed_over() {
        for script in [
            ": > new.tar.zst",
            "cp old.db new; dd if=/dev/zero of=new bs=4096 count=2 conv=notrunc",
        ] {
            assert_eq!(
                newest_after(script, "").await.condition,
                Condition::Damaged,
                "{script}"
            );
        }
        let others = "echo text > notes; tar -czf pki.tar.gz notes; gzip < old.db > static_kuberesources_1.tar.gz";
        assert!(newest_after(others, "").await.location.contains("old.db"));
    }
}
