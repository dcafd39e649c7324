// SPDX-License-Identifier: Apache-2.0

//! The directories of scheduled backups: the usual one, and a list of the others that `--keep` has used.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use cli::system::{create_private_dir, private_file};

/// The timer and the CronJob each write to a directory in this one.
pub(super) const SCHEDULED: &str = "/var/backups/etcd";
/// It is in the state directory, and has one absolute path on each line.
const LIST: &str = "backup-directories-v1.txt";

/// The list on a node, where a timer runs as root.
pub(super) fn list_of_root() -> String {
    format!("/root/.local/state/kubectl-etcd/{LIST}")
}

fn own_list() -> io::Result<PathBuf> {
    let runs = journal::runs_directory().map_err(io::Error::other)?;
    Ok(runs.with_file_name(LIST))
}

pub fn parse_directories(list: &str) -> Vec<String> {
    let lines = list.lines().filter(|it| !it.is_empty());
    lines.map(str::to_owned).collect()
}

pub(super) fn remembered() -> Vec<String> {
    parse_directories(&own_list().and_then(fs::read_to_string).unwrap_or_default())
}

/// Adds the absolute path `directory` to the places that this user's commands search.
pub fn remember_directory(directory: &Path) -> io::Result<()> {
    let line = directory.to_str().filter(|it| !it.contains(['\n', '\r']));
    let line = line.ok_or_else(|| io::Error::other("its name is not one line of text"))?;
    if directory.parent() == Some(SCHEDULED.as_ref()) || remembered().iter().any(|it| it == line) {
        return Ok(());
    }
    let list = own_list()?;
    create_private_dir(list.parent().unwrap_or(&list))?;
    let mut file = private_file().append(true).create(true).open(list)?;
    // The first line break ends a line that a full disk has cut short.
    file.write_all(format!("\n{line}\n").as_bytes())
}

/// Says so if this machine has scheduled backups that this user may not read.
pub fn unreadable_note() -> Option<String> {
    let is_closed = |path: &Path| {
        fs::read_dir(path).is_err_and(|it| it.kind() == io::ErrorKind::PermissionDenied)
    };
    let mut below = fs::read_dir(SCHEDULED).into_iter().flatten().flatten();
    (is_closed(SCHEDULED.as_ref()) || below.any(|it| is_closed(&it.path()))).then(|| {
        format!("You may not read the backups in {SCHEDULED} on this machine. To search them too, run this command as root.")
    })
}
