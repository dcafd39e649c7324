// SPDX-License-Identifier: Apache-2.0

//! `remove-aside PATH`: permanently removes data that was set aside (`NAME.before-STAMP`) or a copy
//! of it (`etcd-before-STAMP`, with `.partial` if unfinished). STAMP is `YYYYMMDDTHHMMSSZ`. Refuses
//! any other name, and never enters another file system.

use core::ffi::CStr;
use core::mem::MaybeUninit;

use rustix::fd::AsFd;
use rustix::fs::{AtFlags, FileType, RawDir};
use rustix::io::{Errno, Result};

use crate::arguments::Command;
use crate::files;
use crate::line::Line;

/// Limits recursion, so that the stack cannot overflow. Real data directories are much shallower.
const MAX_DEPTH: usize = 16;
/// A copy command can outlive the plugin that sent it and still add files, so removal is retried.
const MAX_RETRIES: usize = 64;

pub fn run(args: Command) -> i32 {
    let Some(path) = args.get(1) else {
        return super::usage(b"remove-aside");
    };
    let line = Line::new("remove-aside").text("path", path.to_bytes());
    if !is_aside(path.to_bytes()) && !is_copy(path.to_bytes()) {
        return line.fail("not set aside", Errno::PERM);
    }
    let mut removed = remove(path);
    for _ in 0..MAX_RETRIES {
        if removed != Err(Errno::NOTEMPTY) {
            break;
        }
        removed = remove(path);
    }
    match removed {
        Ok(()) | Err(Errno::NOENT) => line.flag("ok", true).print(),
        Err(error) => return line.fail("remove", error),
    }
    crate::SUCCESS
}

fn remove(path: &CStr) -> Result<()> {
    let cwd = rustix::fs::CWD;
    let stat = rustix::fs::statat(cwd, path, AtFlags::SYMLINK_NOFOLLOW)?;
    match FileType::from_raw_mode(stat.st_mode) {
        FileType::Directory => {}
        FileType::RegularFile => return rustix::fs::unlinkat(cwd, path, AtFlags::empty()),
        _ => return Err(Errno::NOTDIR),
    }
    remove_children(cwd, path, stat.st_dev, /* depth */ 0)?;
    rustix::fs::unlinkat(cwd, path, AtFlags::REMOVEDIR)
}

/// Whether a path ends in `.before-` and a stamp.
pub(super) fn is_aside(path: &[u8]) -> bool {
    strip_stamp(path).is_some_and(|head| head.ends_with(b".before-"))
}

/// Whether the last part of a path is the name of a copy, finished or not.
fn is_copy(path: &[u8]) -> bool {
    let path = path.strip_suffix(b".partial").unwrap_or(path);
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

/// Empties a directory recursively. Fails at an entry that is not on the file system `device`.
fn remove_children(base_dir: impl AsFd, path: &CStr, device: u64, depth: usize) -> Result<()> {
    if depth > MAX_DEPTH {
        return Err(Errno::LOOP);
    }
    let directory = files::open_directory(base_dir, path)?;
    let mut buffer = [MaybeUninit::<u8>::uninit(); 8192];
    let mut entries = RawDir::new(&directory, &mut buffer);
    while let Some(entry) = entries.next() {
        let entry = entry?;
        let name = entry.file_name();
        if name == c"." || name == c".." {
            continue;
        }
        let stat = rustix::fs::statat(&directory, name, AtFlags::SYMLINK_NOFOLLOW)?;
        if stat.st_dev != device {
            return Err(Errno::XDEV);
        }
        if FileType::from_raw_mode(stat.st_mode) == FileType::Directory {
            remove_children(&directory, name, device, depth + 1)?;
            rustix::fs::unlinkat(&directory, name, AtFlags::REMOVEDIR)?;
        } else {
            rustix::fs::unlinkat(&directory, name, AtFlags::empty())?;
        }
    }
    Ok(())
}
