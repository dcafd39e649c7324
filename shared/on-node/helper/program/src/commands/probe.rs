// SPDX-License-Identifier: Apache-2.0

//! `probe DIRECTORY [--like OTHER]`: tests the operations needed to set data aside, by creating,
//! renaming and unlinking a small file. If OTHER exists, also gives the file its owner, as a copy
//! would. A full disk gives `"full":true` instead of a failure, because a rename needs no space.

use core::ffi::CStr;

use rustix::fd::AsFd;
use rustix::fs::{AtFlags, Gid, Mode, OFlags, Uid};
use rustix::io::Errno;

use crate::arguments::Command;
use crate::files::{self, Path};
use crate::line::Line;

const INITIAL_NAME: &[u8] = b".kubectl-etcd-probe-a";
const FINAL_NAME: &[u8] = b".kubectl-etcd-probe-b";

pub fn run(args: Command) -> i32 {
    let Some(directory) = args.get(1) else {
        return super::usage(b"probe");
    };
    let line = Line::new("probe").text("path", directory.to_bytes());
    match probe(directory, args.option(c"--like")) {
        Ok(full) => line.flag("ok", true).flag("full", full).succeed(),
        Err((tried, error)) => line.fail(tried, error),
    }
}

/// Returns whether the disk is full. Once the file exists, errors are reported only after it is unlinked.
fn probe(directory: &CStr, like: Option<&CStr>) -> Result<bool, (&'static str, Errno)> {
    let path = |name: &[u8]| -> Result<Path, (&'static str, Errno)> {
        let mut path = Path::new(directory.to_bytes()).map_err(|error| ("path", error))?;
        path.push(name).map_err(|error| ("path", error))?;
        Ok(path)
    };
    let (before, after) = (path(INITIAL_NAME)?, path(FINAL_NAME)?);
    // A killed run may have left these files.
    let _ = rustix::fs::unlink(before.as_c_str());
    let _ = rustix::fs::unlink(after.as_c_str());
    let file = rustix::fs::open(
        before.as_c_str(),
        OFlags::CREATE | OFlags::EXCL | OFlags::WRONLY | OFlags::CLOEXEC,
        Mode::from_raw_mode(0o600),
    )
    .map_err(|error| ("create", error))?;
    let written = files::write_all(&file, b"probe\n");
    let is_full = matches!(written, Err(Errno::NOSPC | Errno::DQUOT));
    let chown_result = like.map_or(Ok(()), |like| copy_owner(&file, like));
    let renamed = files::rename_no_replace(before.as_c_str(), after.as_c_str());
    let current_path = if renamed.is_ok() { &after } else { &before };
    let unlinked = rustix::fs::unlink(current_path.as_c_str());
    if !is_full {
        written.map_err(|error| ("write", error))?;
    }
    chown_result.map_err(|error| ("chown", error))?;
    renamed.map_err(|error| ("rename", error))?;
    unlinked.map_err(|error| ("unlink", error))?;
    Ok(is_full)
}

fn copy_owner(file: impl AsFd, like: &CStr) -> Result<(), Errno> {
    match rustix::fs::statat(rustix::fs::CWD, like, AtFlags::SYMLINK_NOFOLLOW) {
        Err(Errno::NOENT) => Ok(()),
        stat => {
            let stat = stat?;
            let (user, group) = (Uid::from_raw(stat.st_uid), Gid::from_raw(stat.st_gid));
            rustix::fs::fchown(file, Some(user), Some(group))
        }
    }
}
