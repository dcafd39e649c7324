// SPDX-License-Identifier: Apache-2.0

//! `remove-aside PATH`: permanently removes data that was set aside (`NAME.before-STAMP`) or a copy
//! of it (`etcd-before-STAMP`, with `.partial` if unfinished). STAMP is `YYYYMMDDTHHMMSSZ`. Refuses
//! any other name, and removes nothing if there is a mount at or below PATH (`EXDEV`).
//!
//! `check-aside PATH` only makes those checks.

use core::ffi::CStr;
use core::mem::MaybeUninit;

use rustix::fd::{AsFd as _, BorrowedFd};
use rustix::fs::{AtFlags, FileType, RawDir, StatxAttributes, StatxFlags};
use rustix::io::{Errno, Result};

use crate::arguments::Command;
use crate::files;
use crate::line::Line;

/// Limits recursion, so that the stack cannot overflow. Real data directories are much shallower.
const MAX_DEPTH: usize = 16;
/// A copy command can outlive the plugin that sent it and still add files, so removal is retried.
const MAX_RETRIES: usize = 64;

#[derive(Clone, Copy, PartialEq)]
pub enum Pass {
    Check,
    Remove,
}

pub fn run(args: Command, pass: Pass) -> i32 {
    let name = match pass {
        Pass::Check => "check-aside",
        Pass::Remove => "remove-aside",
    };
    let Some(path) = args.get(1) else {
        return super::usage(name.as_bytes());
    };
    let line = Line::new(name).text("path", path.to_bytes());
    if !is_aside(path.to_bytes()) && !is_copy(path.to_bytes()) {
        return line.fail("not set aside", Errno::PERM);
    }
    let mut result = visit_root(path, Pass::Check);
    if result.is_ok() && pass == Pass::Remove {
        for _ in 0..MAX_RETRIES {
            result = visit_root(path, pass);
            if result != Err(Errno::NOTEMPTY) {
                break;
            }
        }
    }
    match result {
        Ok(()) | Err(Errno::NOENT) => line.flag("ok", true).succeed(),
        Err(error) => line.fail("remove", error),
    }
}

fn visit_root(path: &CStr, pass: Pass) -> Result<()> {
    let cwd = rustix::fs::CWD;
    let stat = rustix::fs::statat(cwd, path, AtFlags::SYMLINK_NOFOLLOW)?;
    match FileType::from_raw_mode(stat.st_mode) {
        FileType::Directory | FileType::RegularFile => visit(cwd, path, stat.st_dev, pass, 0),
        _ => Err(Errno::NOTDIR),
    }
}

/// Whether a path ends in `.before-` and a stamp.
pub(super) fn is_aside(path: &[u8]) -> bool {
    strip_stamp(path).is_some_and(|head| head.ends_with(b".before-"))
}

/// Whether the last part of a path is the name of a copy, finished or not.
fn is_copy(path: &[u8]) -> bool {
    let path = path.trim_suffix(b".partial");
    strip_stamp(path).is_some_and(|head| head.ends_with(b"/etcd-before-"))
}

/// Strips a trailing timestamp, or returns `None` if there is none.
fn strip_stamp(path: &[u8]) -> Option<&[u8]> {
    const STAMP_BYTES: usize = 16;
    let (head, stamp) = path.split_at_checked(path.len().checked_sub(STAMP_BYTES)?)?;
    let is_stamp = stamp.iter().enumerate().all(|(index, byte)| match index {
        8 => *byte == b'T',
        15 => *byte == b'Z',
        _ => byte.is_ascii_digit(),
    });
    is_stamp.then_some(head)
}

/// Checks or removes a tree. Fails at a mount, and at a directory that is not on `device`.
fn visit(parent: BorrowedFd<'_>, path: &CStr, device: u64, pass: Pass, depth: usize) -> Result<()> {
    if depth > MAX_DEPTH {
        return Err(Errno::LOOP);
    }
    let stat = rustix::fs::statat(parent, path, AtFlags::SYMLINK_NOFOLLOW)?;
    let mut flags = AtFlags::empty();
    if FileType::from_raw_mode(stat.st_mode) == FileType::Directory {
        let directory = files::open_directory(parent, path)?;
        if stat.st_dev != device || is_mounted_directory(directory.as_fd()) {
            return Err(Errno::XDEV);
        }
        let mut buffer = [MaybeUninit::<u8>::uninit(); 8192];
        let mut entries = RawDir::new(&directory, &mut buffer);
        while let Some(entry) = entries.next() {
            let entry = entry?;
            let name = entry.file_name();
            if name != c"." && name != c".." {
                match visit(directory.as_fd(), name, device, pass, depth + 1) {
                    Err(Errno::NOENT) => {}
                    result => result?,
                }
            }
        }
        flags = AtFlags::REMOVEDIR;
    } else if is_mounted_file(parent, path) {
        return Err(Errno::XDEV);
    }
    match pass {
        Pass::Check => Ok(()),
        Pass::Remove => rustix::fs::unlinkat(parent, path, flags),
    }
}

/// A bind mount can have the device of its parent, and `statx` reports mounts only from Linux 5.8.
/// Renaming "." always fails, but the kernel first checks that both paths are in one mount.
fn is_mounted_directory(directory: BorrowedFd<'_>) -> bool {
    rustix::fs::renameat(directory, c".", directory, c"../.") == Err(Errno::XDEV)
}

/// An older kernel does not report this, but it refuses to unlink such a file.
fn is_mounted_file(parent: BorrowedFd<'_>, path: &CStr) -> bool {
    rustix::fs::statx(parent, path, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::empty())
        .is_ok_and(|statx| statx.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}
