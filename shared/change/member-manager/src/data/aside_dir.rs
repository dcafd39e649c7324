// SPDX-License-Identifier: Apache-2.0

//! Checks `--aside-dir` before the member is removed. That option names a directory on another disk
//! to which the member's old data is moved.

use node_helper::{Command, Kind, Outcome, Reply as _, Stat};
use planner::RefusalId;

use super::layout::{AsideDir, DataPaths};
use super::names;
use crate::view::{AsideView, Obstacle};

/// Space for directories and file system metadata, in addition to the data.
const MARGIN_BYTES: u64 = 16_000_000;
/// Files take whole blocks.
const BLOCK_BYTES: u64 = 4096;

impl AsideDir {
    /// Where the node helper sees the copy of the data that was set aside at the time `stamp`.
    pub fn copy_path(&self, stamp: &str) -> String {
        format!("{}/{}", self.helper_path, names::copy_dir_name(stamp))
    }

    /// Converts a helper's path in this directory to the path on the node.
    pub(crate) fn to_node_path(&self, path: &str) -> String {
        let rest = path.strip_prefix(&self.helper_path).unwrap_or_default();
        format!("{}{rest}", self.node_path)
    }

    pub(crate) fn is_inside_data(&self) -> bool {
        let rest = self.node_path.strip_prefix(&self.source_data_dir);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// The helper commands that inspect the directory. `probe` tests that a file there can be given the
    /// owner of `member_dir`, the directory to be copied.
    pub(super) fn inspection_commands(&self, member_dir: &str) -> [Command; 3] {
        let path = &self.helper_path;
        [
            Command::stat(path),
            Command::space(path),
            Command::probe(path).like(member_dir),
        ]
    }

    /// Whether a line of the helper's output answers one of [`Self::inspection_commands`].
    pub(super) fn is_inspection_result(&self, line: &Outcome) -> bool {
        match line {
            Outcome::Stat(stat) => stat.path == self.helper_path,
            Outcome::Space { path, .. }
            | Outcome::Probe { path, .. }
            | Outcome::Failed { path, .. } => *path == self.helper_path,
            _ => false,
        }
    }

    /// Finds a reason not to copy the data here. `directory_lines` is the output of the inspection commands.
    fn find_problem(
        &self,
        directory_lines: &[Outcome],
        data_device: Option<u64>,
        copy_bytes: u64,
    ) -> Option<Problem> {
        let needs_other_disk = |what: &str| Some((what.to_owned(), OTHER_DISK_REMEDY));
        if self.is_inside_data() {
            return needs_other_disk("is in the data directory itself");
        }
        let needed_bytes = copy_bytes.saturating_add(MARGIN_BYTES);
        directory_lines.iter().find_map(|line| match line {
            Outcome::Stat(stat) => match stat.kind {
                Kind::Folder if Some(stat.device) == data_device => Some((
                    "is on the same file system as the data".to_owned(),
                    "omit `--aside-dir` to rename the data in place, which needs no space, or \
                     choose a directory on another disk",
                )),
                Kind::Folder => None,
                Kind::Absent => Some(("is not there".to_owned(), MISSING_REMEDY)),
                Kind::Symlink => Some((
                    "is a symbolic link".to_owned(),
                    "name the directory that it leads to",
                )),
                Kind::File | Kind::Other => needs_other_disk("is not a directory"),
            },
            Outcome::Space {
                read_only: true, ..
            } => needs_other_disk("is on a file system that is mounted read-only"),
            // Skip the space checks below if `copy_bytes` is 0. Either the member has no data, or the data
            // was already set aside (renamed) and its copy may be what uses the space.
            Outcome::Space { .. } | Outcome::Probe { .. } if copy_bytes == 0 => None,
            Outcome::Space {
                in_memory: true, ..
            } => needs_other_disk("is in memory: a restart of the node would delete the data"),
            Outcome::Space { free_bytes, .. } if *free_bytes < needed_bytes => {
                let (free, needed) = (free_bytes / 1_000_000, needed_bytes.div_ceil(1_000_000));
                let what = format!("has {free} MB free, and the copy takes {needed} MB");
                needs_other_disk(&what)
            }
            Outcome::Probe { full: true, .. } => needs_other_disk("is full"),
            Outcome::Failed { tried, errno, .. } => Some((
                format!(
                    "cannot hold the data, because {tried} fails: {}",
                    node_helper::linux_error(*errno)
                ),
                "name a directory in which root can create files and change their owner \
                 (NFS needs `no_root_squash`)",
            )),
            _ => None,
        })
    }
}

/// A problem with the directory, and its remedy.
type Problem = (String, &'static str);

const OTHER_DISK_REMEDY: &str = "name a directory on another disk of the node";
const MISSING_REMEDY: &str =
    "create or mount it on the node; the tool does not create it, in case a mount is missing";

/// Returns the size of the copy and the obstacles to it. `data_lines` is the helper's output about
/// the data, and `directory_lines` that about `--aside-dir`. `member_label` names the member in messages.
pub(super) fn check(
    aside: &AsideDir,
    paths: &DataPaths,
    data_lines: &[Outcome],
    directory_lines: &[Outcome],
    member_label: &str,
) -> (AsideView, Vec<Obstacle>) {
    let device = data_lines.stat(&paths.data_dir).map(|stat| stat.device);
    let data_paths = paths.dirs_to_set_aside();
    let mut entries: Vec<&Stat> = Vec::new();
    for line in data_lines {
        let Outcome::Entry(stat) = line else { continue };
        let contains_entry = |directory: &String| stat.path.starts_with(&format!("{directory}/"));
        if data_paths.iter().any(contains_entry) {
            entries.push(stat);
        }
    }
    let view = AsideView {
        folder: aside.node_path.clone(),
        copy_bytes: entries.iter().map(|stat| copy_size(stat)).sum(),
        freed_bytes: entries
            .iter()
            .filter(|stat| Some(stat.device) == device)
            .map(|stat| stat.disk_bytes)
            .sum(),
    };
    let mut obstacles = Vec::new();
    if let Some((what, remedy)) = aside.find_problem(directory_lines, device, view.copy_bytes) {
        obstacles.push(unfit(member_label, &aside.node_path, &what, remedy));
    }
    if let Some(what) = entries.iter().find_map(|stat| uncopyable_reason(stat)) {
        let sentence =
            format!("{member_label}: {what}, so `--aside-dir` cannot copy the data faithfully");
        let remedy =
            "move it out of the data directory, or omit `--aside-dir` to rename the data in place";
        obstacles.push(Obstacle::new(RefusalId::DataNotCopyable, sentence, remedy));
    }
    (view, obstacles)
}

/// Builds the obstacle for an unusable `--aside-dir`. `what` is the problem, such as "is full".
pub fn unfit(member_label: &str, folder: &str, what: &str, remedy: &str) -> Obstacle {
    let sentence = format!("{member_label}: \"{folder}\", the directory of `--aside-dir`, {what}");
    Obstacle::new(RefusalId::AsideDir, sentence, remedy)
}

pub fn missing(member_label: &str, folder: &str) -> Obstacle {
    unfit(member_label, folder, "is not there", MISSING_REMEDY)
}

/// The size of a copy. It is not sparse, even if the original has holes, as WAL segments do.
fn copy_size(stat: &Stat) -> u64 {
    match stat.kind {
        Kind::File => stat.size_bytes.next_multiple_of(BLOCK_BYTES),
        _ => BLOCK_BYTES,
    }
}

/// Why a file cannot be copied faithfully, or cannot be removed afterwards.
pub(super) fn uncopyable_reason(stat: &Stat) -> Option<String> {
    let what = match stat.kind {
        // Invalid UTF-8 in the helper's output is replaced with this character.
        _ if stat.path.contains(char::REPLACEMENT_CHARACTER) => {
            "has a name that is not valid UTF-8"
        }
        _ if stat.immutable => "cannot be removed (`lsattr`)",
        Kind::File if stat.links > 1 => "has hard links",
        Kind::File | Kind::Folder => return None,
        Kind::Symlink => "is a symbolic link",
        Kind::Other | Kind::Absent => "is a socket, a pipe or a device",
    };
    Some(format!("\"{}\" {what}", stat.path))
}

#[cfg(test)]
mod tests {
    use diagnosis::testing::recorded::assert_refusal;

    use super::*;

    const DATA: &str = concat!(
        r#"{"did":"stat","path":"/d","kind":"folder","device":1,"ok":true}"#,
        "\n",
        r#"{"did":"entry","path":"/d/member","kind":"folder","device":1,"disk_bytes":4096}"#,
        "\n",
        r#"{"did":"entry","path":"/d/member/0.wal","kind":"file","links":1,"device":1,"size_bytes":64000000,"disk_bytes":4096}"#,
        "\n",
        r#"{"did":"entry","path":"/d/member/db","kind":"file","links":1,"device":1,"size_bytes":5000,"disk_bytes":20480}"#,
        "\n",
        r#"{"did":"entry","path":"/d/member.old","kind":"symlink","device":1}"#,
    );

    fn run_check(more: &str, directory_lines: &str, folder: &str) -> (AsideView, Vec<Obstacle>) {
        let aside = AsideDir {
            helper_path: "/there".to_owned(),
            node_path: folder.to_owned(),
            source_data_dir: "/var/lib/etcd".to_owned(),
        };
        let paths = DataPaths {
            data_dir: "/d".to_owned(),
            aside_dir: Some(aside.clone()),
            ..DataPaths::default()
        };
        let data_lines = node_helper::parse(&format!("{DATA}\n{more}")).unwrap();
        let directory_lines = node_helper::parse(directory_lines).unwrap();
        for line in &directory_lines {
            assert!(aside.is_inspection_result(line));
        }
        check(&aside, &paths, &data_lines, &directory_lines, "here")
    }

    fn directory_lines(device: u64, free: u64) -> String {
        format!(
            r#"{{"did":"stat","path":"/there","kind":"folder","device":{device},"mount_point":true,"ok":true}}
               {{"did":"space","path":"/there","ok":true,"free_bytes":{free},"total_bytes":9,"free_inodes":1,"read_only":false}}
               {{"did":"probe","path":"/there","ok":true,"full":false}}"#
        )
    }

    #[test]
    fn a_copy_takes_every_byte_and_frees_only_what_was_allocated() {
        let (view, found) = run_check("", &directory_lines(2, 90_000_000), "/mnt/b");
        assert_eq!(found, []);
        assert_eq!(view.copy_bytes, 64_000_000 + 8192);
        assert_eq!(view.freed_bytes, 4096 + 20480);
    }

    #[test]
    fn a_folder_that_cannot_take_the_data_is_refused_with_the_reason() {
        let refused = |directory_lines: &str, folder: &str, reason: &str| {
            let (_, found) = run_check("", directory_lines, folder);
            let [obstacle] = &found[..] else {
                panic!("{reason}: {found:?}");
            };
            assert_eq!(obstacle.refusal, RefusalId::AsideDir);
            assert!(obstacle.sentence.contains(reason), "{obstacle:?}");
            obstacle.clone().into_refusal()
        };
        let good = directory_lines(2, 90_000_000);
        let same_device = directory_lines(1, 90_000_000);
        assert_refusal(&refused(&same_device, "/mnt/b", "same file system"));
        refused(&directory_lines(2, 70_000_000), "/mnt/b", "has 70 MB free");
        refused(&good, "/var/lib/etcd", "in the data directory");
        refused(&good, "/var/lib/etcd/b", "in the data directory");
        let absent = r#"{"did":"stat","path":"/there","kind":"absent","ok":true}"#;
        refused(absent, "/mnt/b", "is not there");
        let squashed = r#"{"did":"probe","path":"/there","ok":false,"tried":"chown","errno":1}"#;
        refused(squashed, "/mnt/b", "chown fails");
        assert_eq!(run_check("", &good, "/var/lib/etcd-b").1, []);
    }

    #[test]
    fn links_and_special_files_are_refused() {
        let good = directory_lines(2, 90_000_000);
        for (facts, reason) in [
            (r#""kind":"symlink""#, "symbolic link"),
            (r#""kind":"other""#, "socket"),
            (r#""kind":"file","links":2"#, "hard links"),
            (r#""kind":"file","links":1,"immutable":true"#, "lsattr"),
        ] {
            let entry = format!(r#"{{"did":"entry","path":"/d/member/x",{facts}}}"#);
            let (_, found) = run_check(&entry, &good, "/mnt/b");
            assert_eq!(found.len(), 1, "{found:?}");
            assert_eq!(found[0].refusal, RefusalId::DataNotCopyable);
            assert!(found[0].sentence.contains(reason), "{found:?}");
            if reason == "socket" {
                assert_refusal(&found[0].clone().into_refusal());
            }
        }
    }
}
