// SPDX-License-Identifier: Apache-2.0

//! Inspects a member's data with the node helper, whenever a member manager observes its node. It reports the
//! *obstacles* to setting the data aside (renaming it), such as mount points and a read-only disk.

use node_helper::{Command, Kind, Outcome, Reply as _, Stat};
use planner::RefusalId;

use super::layout::{AsideDir, DataPaths};
use super::{aside_dir, certificates, names, tls_files};
use crate::transport::HelperRunner;
use crate::view::{DataFingerprint, DataView, LockHolder, Obstacle};
use crate::{NodeError, RunRecord};

/// Linux's error number for a full disk.
const ENOSPC: i32 = 28;

/// The state of a member's data, and the two files that an operation keeps in the data directory:
/// its lock, and the record from which it can be resumed.
#[derive(Clone, Debug, Default)]
pub struct DataInspection {
    pub view: DataView,
    pub lock: Option<LockHolder>,
    pub record: Option<RunRecord>,
    pub obstacles: Vec<Obstacle>,
}

impl DataInspection {
    pub fn new(paths: &DataPaths) -> Self {
        let mut inspection = Self::default();
        inspection.view.data_dir = paths.data_dir.clone();
        inspection.view.wal_dir = paths.wal_dir.clone();
        inspection.view.nested_in = paths.nested_in;
        inspection
    }
}

/// Inspects the data and the other files that etcd needs. Fails if the helper cannot be run.
pub async fn inspect(
    runner: &dyn HelperRunner,
    paths: &DataPaths,
) -> Result<DataInspection, NodeError> {
    let member_label = runner.description();
    // An `--aside-dir` inside the data directory is refused without being inspected.
    let aside = paths.aside_dir.as_ref().filter(|dir| !dir.is_inside_data());
    let missing = tls_files::check_missing(runner, &paths.tls_files);
    let (lines, missing_tls_files) = match runner.is_concurrent() {
        true => tokio::try_join!(run_commands(runner, paths, aside), missing)?,
        false => (run_commands(runner, paths, aside).await?, missing.await?),
    };
    let (aside_lines, lines): (Vec<_>, Vec<_>) = lines
        .into_iter()
        .partition(|line| aside.is_some_and(|aside| aside.is_inspection_result(line)));
    let mut inspection = interpret_output(&lines, paths, member_label);
    let (view, obstacles) = (&mut inspection.view, &mut inspection.obstacles);

    // A missing data directory reports no size. It will be created again, so measure its parent.
    if view.total_bytes == 0
        && let Some((parent, _)) = paths.data_dir.rsplit_once('/')
    {
        for line in runner.send(Command::space(&format!("{parent}/"))).await? {
            if let Outcome::Space {
                free_bytes,
                total_bytes,
                ..
            } = line
            {
                (view.free_bytes, view.total_bytes) = (free_bytes, total_bytes);
            }
        }
    }
    if let Some(aside) = &paths.aside_dir {
        let (usage, aside_obstacles) =
            aside_dir::check(aside, paths, &lines, &aside_lines, member_label);
        view.aside = Some(usage);
        obstacles.extend(aside_obstacles);
    }
    obstacles.extend(missing_tls_files);

    view.certificates = certificates::from_output(&lines, paths);
    if view.member_present || view.wal_present {
        let wal = paths.wal();
        let wal_head = lines.content(&wal);
        view.identity = wal_head.as_deref().and_then(model::WalIdentity::parse);
        if view.identity.is_some() {
            view.fingerprint = fingerprint(&lines, paths);
        } else {
            view.identity_error = Some(match wal_head {
                Some(_) => "its write-ahead log holds no readable metadata".to_owned(),
                None => format!("there is no readable write-ahead log in \"{wal}\""),
            });
        }
    }
    let content = |name: &str| lines.content(&paths.in_data_dir(name));
    inspection.lock = content(names::LOCK_FILE).map(|bytes| LockHolder::parse(&bytes));
    inspection.record =
        content(names::RECORD_FILE).and_then(|bytes| serde_json::from_slice(&bytes).ok());
    Ok(inspection)
}

/// Identifies the current `member` directory, so that a later wipe or restore can be detected.
fn fingerprint(lines: &[Outcome], paths: &DataPaths) -> Option<DataFingerprint> {
    let entry = |path: &str| {
        lines.iter().find_map(|line| match line {
            Outcome::Entry(stat) if stat.path == path => Some(stat),
            _ => None,
        })
    };
    let database = paths.database();
    let directory = entry(database.strip_suffix("/snap/db")?)?;
    Some(DataFingerprint {
        inode: directory.inode,
        modified_seconds: directory.modified_seconds,
        has_database: entry(&database).is_some(),
    })
}

/// Sends the commands of the inspection to the helper in one request. Each `Outcome` is
/// one parsed line of the helper's output, hence the name `lines` in this file.
async fn run_commands(
    runner: &dyn HelperRunner,
    paths: &DataPaths,
    aside: Option<&AsideDir>,
) -> Result<Vec<Outcome>, NodeError> {
    let (member_dir, wal) = (paths.member_dir(), paths.wal());
    let wal_parent = paths.wal_parent().filter(|path| *path != paths.data_dir);
    let lock = paths.in_data_dir(names::LOCK_FILE);
    let record = paths.in_data_dir(names::RECORD_FILE);
    let data_dir = paths.data_dir.as_str();
    let mut commands = vec![Command::stat(data_dir), Command::stat(&member_dir)];
    if let Some(wal) = &paths.wal_dir {
        commands.push(Command::stat(wal));
    }
    if let Some(parent) = wal_parent.as_deref() {
        commands.push(Command::stat(parent));
    }
    commands.push(Command::space(data_dir));
    commands.push(Command::read(&lock).if_there());
    commands.push(Command::read(&record).if_there());
    // The start of the first WAL segment has the member and cluster IDs.
    commands.push(Command::head(&wal, ".wal"));
    commands.push(Command::tree(data_dir));
    if let Some(wal) = &paths.wal_dir
        && !wal.starts_with(&format!("{data_dir}/"))
    {
        commands.push(Command::tree(wal).if_there());
    }
    // `probe` tests writing. It runs after the reads, because the helper stops at the first error.
    commands.push(Command::probe(data_dir));
    if let Some(parent) = wal_parent.as_deref() {
        commands.push(Command::list(parent).if_there());
        commands.push(Command::probe(parent));
        commands.push(Command::space(parent));
    }
    if let Some(aside) = aside {
        commands.extend(aside.inspection_commands(&member_dir));
    }
    for (_, path) in &paths.certificates {
        commands.push(Command::read(path).if_there());
    }
    runner.send(commands.into_iter().collect()).await
}

/// Derives the data's size, the free space and the obstacles from the output of `run_commands`.
/// Failed commands are ignored if the data directory is missing, because it is created again.
fn interpret_output(lines: &[Outcome], paths: &DataPaths, member_label: &str) -> DataInspection {
    let mut inspection = DataInspection::new(paths);
    let (view, obstacles) = (&mut inspection.view, &mut inspection.obstacles);
    let data_dir = lines
        .stat(&paths.data_dir)
        .filter(|stat| stat.kind != Kind::Absent);
    let wal_parent = paths.wal_parent().filter(|path| *path != paths.data_dir);
    // An unreadable WAL (`head`) or certificate does not prevent setting the data aside.
    let may_fail = |command: &str, path: &str| {
        command == "head" || paths.certificates.iter().any(|(_, file)| file == path)
    };
    for line in lines {
        match line {
            // The WAL's parent is not renamed. Its device only shows whether the WAL is a mount point.
            Outcome::Stat(stat) if Some(&stat.path) == wal_parent.as_ref() => {}
            Outcome::Stat(stat) => {
                let parent_dir = match &wal_parent {
                    Some(parent) if Some(&stat.path) == paths.wal_dir.as_ref() => parent,
                    _ => &paths.data_dir,
                };
                let device = lines.stat(parent_dir).map(|parent| parent.device);
                obstacles.extend(stat_obstacle(stat, paths, device, member_label));
                if stat.path == paths.member_dir() {
                    view.member_present = stat.kind != Kind::Absent;
                }
            }
            Outcome::Entry(stat) => {
                let is_mount = stat.kind == Kind::Folder
                    && data_dir.is_some_and(|data_dir| data_dir.device != stat.device);
                if is_mount && mount_holds_data(&stat.path, paths) {
                    let mount = &stat.path;
                    let sentence = format!(
                        "{member_label}: a part of its data is on another file system, mounted at \"{mount}\""
                    );
                    let remedy = "while etcd is stopped, unmount it and copy its content into that directory";
                    obstacles.push(Obstacle::new(RefusalId::DataMountPoint, sentence, remedy));
                }
                record_entry(view, stat, paths);
            }
            // The only other directory that is measured is the parent of `--wal-dir`.
            Outcome::Space {
                path, free_bytes, ..
            } if *path != paths.data_dir => view.wal_free_bytes = Some(*free_bytes),
            Outcome::Space {
                free_bytes,
                total_bytes,
                read_only,
                ..
            } => {
                view.free_bytes = *free_bytes;
                view.total_bytes = *total_bytes;
                if *read_only {
                    obstacles.push(Obstacle::new(
                        RefusalId::DataNotWritable,
                        format!("{member_label}: the file system of its data is mounted read-only"),
                        "check `dmesg` for file system errors, then remount it writable",
                    ));
                }
            }
            Outcome::Failed {
                command,
                path,
                tried,
                errno,
                ..
            } if data_dir.is_some() && !may_fail(command, path) => {
                obstacles.push(command_obstacle(member_label, command, path, tried, *errno));
            }
            // A rename works on a full disk, but the old data must then be moved elsewhere.
            Outcome::Probe { path, full: true } if paths.aside_dir.is_none() => {
                let full_disk = command_obstacle(member_label, "probe", path, "write", ENOSPC);
                obstacles.push(full_disk);
            }
            _ => {}
        }
    }
    inspection
}

/// Counts an entry of the directory walk as current data, or as data that an earlier run set aside.
fn record_entry(view: &mut DataView, stat: &Stat, paths: &DataPaths) {
    let (path, member_dir) = (&stat.path, paths.member_dir());
    if path.starts_with(&format!("{member_dir}/")) {
        view.disk_bytes += stat.disk_bytes;
    } else if names::is_set_aside_path(path, &member_dir)
        || names::is_set_aside_path(path, &paths.in_data_dir(crate::RECOVERY_DIRECTORY))
    {
        view.set_aside.push(path.clone());
    }
    let Some(wal) = &paths.wal_dir else { return };
    let is_scratch = paths
        .wal_scratch()
        .is_some_and(|scratch| names::is_set_aside_path(path, &scratch));
    if is_scratch || names::is_set_aside_path(path, wal) {
        view.set_aside.push(path.clone());
    }
    if path.starts_with(&format!("{wal}/")) {
        view.wal_present = true;
        view.disk_bytes += stat.disk_bytes;
    }
}

/// Whether a mount below the data directory holds data that must be set aside. The helper does not
/// list the contents of mounts. An unrelated mount, such as one for snapshots, does no harm.
fn mount_holds_data(mount: &str, paths: &DataPaths) -> bool {
    let is_inside = |path: &str, directory: &str| path.starts_with(&format!("{directory}/"));
    let mut renamed_dirs = paths.dirs_to_set_aside().into_iter();
    is_inside(mount, &paths.data_dir)
        && renamed_dirs.any(|path| is_inside(mount, &path) || is_inside(&path, mount))
}

/// Reports a file system mounted inside `path`. The mount would stay in place when `path` is
/// renamed, and the new member would find the old content.
pub fn nested_mount_obstacle(member_label: &str, path: &str) -> Obstacle {
    Obstacle {
        refusal: RefusalId::DataMountPoint,
        sentence: format!("{member_label}: another file system is mounted inside \"{path}\""),
        remedy: "mount its parent directory instead, or give the write-ahead log a `--wal-dir` of its own outside the data directory".to_owned(),
    }
}

pub fn mount_point_obstacle(member_label: &str, path: &str) -> Obstacle {
    Obstacle::new(
        RefusalId::DataMountPoint,
        format!("{member_label}: \"{path}\" is a mount point and cannot be renamed"),
        "mount its parent directory instead, or move its content by hand while etcd is stopped",
    )
}

fn command_obstacle(
    member_label: &str,
    command: &str,
    path: &str,
    tried: &str,
    errno: i32,
) -> Obstacle {
    let why = node_helper::linux_error(errno);
    let remedy = if errno == ENOSPC {
        "free some space. A replacement can also move the old data to another disk with `node --aside-dir DIRECTORY`"
    } else {
        "fix that on the node first (`lsattr`, `mount`, `df`, the disk's health in `dmesg`)"
    };
    if command == "probe" {
        let sentence = format!(
            "{member_label}: in \"{path}\", where the data has to be renamed, {tried} fails: {why}"
        );
        return Obstacle::new(RefusalId::DataNotWritable, sentence, remedy);
    }
    let sentence = format!("{member_label}: {command} of \"{path}\" fails: {why}");
    Obstacle::new(RefusalId::HelperFailed, sentence, remedy)
}

/// Reports a data, member or WAL path that exists but is no directory, or a mount point that needs renaming.
fn stat_obstacle(
    stat: &Stat,
    paths: &DataPaths,
    parent_device: Option<u64>,
    member_label: &str,
) -> Option<Obstacle> {
    let is_data_dir = stat.path == paths.data_dir;
    // Before Linux 5.8, a mount point can only be recognized by its device.
    let is_on_other_device = parent_device.is_some_and(|device| device != stat.device);
    let is_mount = stat.mount_point.unwrap_or(is_on_other_device);
    let path = &stat.path;
    match stat.kind {
        Kind::Symlink => Some(Obstacle::new(
            RefusalId::DataSymlink,
            format!("{member_label}: \"{path}\" is a symbolic link"),
            "name the directory that it points to instead, in `--data-dir` or in the mount",
        )),
        Kind::File | Kind::Other => Some(Obstacle::new(
            RefusalId::HelperFailed,
            format!("{member_label}: \"{path}\" is not a directory"),
            "inspect that path on the node",
        )),
        // The data directory may be a mount point, because only its contents are renamed.
        Kind::Folder if !is_data_dir && is_mount => Some(mount_point_obstacle(member_label, path)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use diagnosis::testing::recorded::assert_refusal;

    use super::*;

    #[test]
    fn only_a_mount_that_holds_a_part_of_the_data_is_an_obstacle() {
        let flags = ["--data-dir=/d", "--wal-dir=/d/disk/wal"];
        let paths = DataPaths::from_config(&model::EtcdConfig::from_command(flags, []), "/");
        for (mount, obstacles) in [("/d/snapshots", 0), ("/d/member/snap", 1), ("/d/disk", 1)] {
            let lines = node_helper::parse(&format!(
                "{}\n{}\n",
                serde_json::json!({"did": "stat", "ok": true, "path": "/d", "kind": "folder", "device": 1}),
                serde_json::json!({"did": "entry", "path": mount, "kind": "folder", "device": 2}),
            ));
            let inspection = interpret_output(&lines.unwrap(), &paths, "here");
            assert_eq!(inspection.obstacles.len(), obstacles, "{mount}");
        }
    }

    #[test]
    fn obstacles_are_read_from_the_helpers_lines() {
        let paths = DataPaths {
            data_dir: "/d".to_owned(),
            ..DataPaths::default()
        };
        let lines = node_helper::parse(concat!(
            "{\"did\":\"stat\",\"path\":\"/d\",\"kind\":\"folder\",\"mount_point\":true,\"ok\":true}\n",
            "{\"did\":\"stat\",\"path\":\"/d/member\",\"kind\":\"symlink\",\"ok\":true}\n",
            "{\"did\":\"space\",\"path\":\"/d\",\"ok\":true,\"free_bytes\":5,\"total_bytes\":9,\"free_inodes\":1,\"read_only\":false}\n",
            "{\"did\":\"entry\",\"path\":\"/d/member.before-20261122T101530Z\",\"kind\":\"folder\"}\n",
            "{\"did\":\"probe\",\"path\":\"/d\",\"ok\":false,\"tried\":\"create\",\"errno\":30}\n",
        ))
        .unwrap();
        let inspection = interpret_output(&lines, &paths, "here");
        let ids: Vec<_> = inspection.obstacles.iter().map(|o| o.refusal).collect();
        assert_eq!(ids, [RefusalId::DataSymlink, RefusalId::DataNotWritable]);
        assert_eq!(
            inspection.view.set_aside,
            ["/d/member.before-20261122T101530Z"]
        );
        assert_eq!(inspection.view.free_bytes, 5);
        for obstacle in inspection.obstacles.into_iter().chain([
            mount_point_obstacle("here", "/d/member"),
            command_obstacle("here", "stat", "/d", "stat", 5),
        ]) {
            assert_refusal(&obstacle.into_refusal());
        }
    }
}
