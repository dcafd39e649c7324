// SPDX-License-Identifier: Apache-2.0

//! `remove-copied PATH COPY`: removes a file or empty directory from data that was set aside
//! (`NAME.before-YYYYMMDDTHHMMSSZ`). COPY must be a different inode of the same kind and, for a
//! file, the same size. A missing PATH is not an error.

use core::ffi::CStr;

use rustix::fs::{AtFlags, FileType};
use rustix::io::Errno;

use super::PathError;
use super::remove_aside::is_aside;
use crate::arguments::Command;
use crate::files;
use crate::line::Line;

pub fn run(args: Command) -> i32 {
    let (Some(path), Some(copy)) = (args.get(1), args.get(2)) else {
        return super::usage(b"remove-copied");
    };
    let line = Line::new("remove-copied").text("path", path.to_bytes());
    super::report_result(line, remove(path, copy))
}

fn remove(path: &'static CStr, copy: &'static CStr) -> Result<(), PathError> {
    let mut parts = path.to_bytes().split(|byte| *byte == b'/');
    if !parts.any(is_aside) {
        return Err((path, "not set aside", Errno::PERM));
    }
    let cwd = rustix::fs::CWD;
    let stat = match rustix::fs::statat(cwd, path, AtFlags::SYMLINK_NOFOLLOW) {
        Err(Errno::NOENT) => return Ok(()),
        stat => stat.map_err(|error| (path, "stat", error))?,
    };
    let copy_stat = rustix::fs::statat(cwd, copy, AtFlags::SYMLINK_NOFOLLOW)
        .map_err(|error| (copy, "stat", error))?;
    let kind = FileType::from_raw_mode(stat.st_mode);
    let is_file = kind == FileType::RegularFile;
    let is_a_copy = kind == FileType::from_raw_mode(copy_stat.st_mode)
        && (copy_stat.st_dev, copy_stat.st_ino) != (stat.st_dev, stat.st_ino)
        && (copy_stat.st_size == stat.st_size || !is_file);
    if !is_a_copy {
        return Err((path, "not copied", Errno::PERM));
    }
    let flags = if is_file {
        AtFlags::empty()
    } else {
        AtFlags::REMOVEDIR
    };
    match rustix::fs::unlinkat(cwd, path, flags) {
        Ok(()) | Err(Errno::NOENT) => {}
        Err(error) => return Err((path, "remove", error)),
    }
    // If a power failure undoes the removal, the resumed run repeats it.
    let _ = files::sync_parent(path.to_bytes());
    Ok(())
}
