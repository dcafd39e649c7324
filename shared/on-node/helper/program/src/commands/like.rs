// SPDX-License-Identifier: Apache-2.0

//! `like FROM TO [--private]`: gives a file or directory the owner, mode, times and extended attributes
//! of another, and syncs it. With `--private`, it gets only the owner and the SELinux label, and nobody
//! else gets access.

use core::ffi::CStr;

use rustix::fd::OwnedFd;
use rustix::fs::{FileType, Gid, Mode, Stat, Timespec, Timestamps, Uid, XattrFlags};
use rustix::io::Errno;

use super::PathError;
use crate::arguments::Command;
use crate::files;
use crate::line::Line;

pub fn run(args: Command) -> i32 {
    let (Some(from), Some(to)) = (args.get(1), args.get(2)) else {
        return super::usage(b"like");
    };
    let line = Line::new("like")
        .text("from", from.to_bytes())
        .text("to", to.to_bytes());
    super::report_result(line, apply_metadata(from, to, args.flag(c"--private")))
}

fn apply_metadata(
    from: &'static CStr,
    to: &'static CStr,
    is_private: bool,
) -> Result<(), PathError> {
    let source = files::open_no_follow(from).map_err(|error| (from, "open", error))?;
    let stat = rustix::fs::fstat(&source).map_err(|error| (from, "stat", error))?;
    let target = files::open_no_follow(to).map_err(|error| (to, "open", error))?;
    copy_metadata(&source, &target, &stat, is_private)
        .map_err(|error| (to, "keep owner and mode", error))?;
    files::sync(&target).map_err(|error| (to, "fsync", error))
}

/// Copies the owner (first, because chown clears set-id bits), attributes, mode and times.
fn copy_metadata(
    source: &OwnedFd,
    target: &OwnedFd,
    stat: &Stat,
    is_private: bool,
) -> Result<(), Errno> {
    let (user, group) = (Uid::from_raw(stat.st_uid), Gid::from_raw(stat.st_gid));
    rustix::fs::fchown(target, Some(user), Some(group))?;
    copy_attributes(source, target, is_private)?;
    if is_private {
        let mode = match FileType::from_raw_mode(rustix::fs::fstat(target)?.st_mode) {
            FileType::Directory => 0o700,
            _ => 0o600,
        };
        return rustix::fs::fchmod(target, Mode::from_raw_mode(mode));
    }
    rustix::fs::fchmod(target, Mode::from_raw_mode(stat.st_mode & 0o7777))?;
    let time = |seconds: i64, nanoseconds: u64| Timespec {
        tv_sec: seconds,
        tv_nsec: i64::try_from(nanoseconds).unwrap_or(0),
    };
    rustix::fs::futimens(
        target,
        &Timestamps {
            last_access: time(stat.st_atime, stat.st_atime_nsec),
            last_modification: time(stat.st_mtime, stat.st_mtime_nsec),
        },
    )
}

/// Copies all extended attributes, or only the SELinux label.
fn copy_attributes(source: &OwnedFd, target: &OwnedFd, only_label: bool) -> Result<(), Errno> {
    let mut names = [0_u8; 4096];
    let length = match rustix::fs::flistxattr(source, &mut names[..]) {
        Ok(length) => length,
        Err(Errno::NOTSUP) => return Ok(()),
        Err(error) => return Err(error),
    };
    let mut rest = names.get(..length).unwrap_or_default();
    while let Ok(name) = CStr::from_bytes_until_nul(rest) {
        // The names follow one another, each ending with a NUL.
        rest = rest.get(name.count_bytes() + 1..).unwrap_or_default();
        if only_label && name != c"security.selinux" {
            continue;
        }
        let mut value = [0_u8; 4096];
        let length = rustix::fs::fgetxattr(source, name, &mut value[..])?;
        let bytes = value.get(..length).unwrap_or_default();
        match rustix::fs::fsetxattr(target, name, bytes, XattrFlags::empty()) {
            // A file system without extended attributes uses the policy's default label.
            Ok(()) | Err(Errno::NOTSUP) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
