// SPDX-License-Identifier: Apache-2.0

//! `stat PATH`: prints a path's metadata. A missing path succeeds with `"kind":"absent"`.

use core::ffi::CStr;

use rustix::fd::AsFd;
use rustix::fs::{AtFlags, FileType, StatxAttributes, StatxFlags};
use rustix::io::Errno;

use crate::arguments::Command;
use crate::line::Line;

pub fn run(args: Command) -> i32 {
    let Some(path) = args.get(1) else {
        return super::usage(b"stat");
    };
    let line = Line::new("stat").text("path", path.to_bytes());
    match add_metadata(line, rustix::fs::CWD, path) {
        (line, Ok(())) => line.flag("ok", true).succeed(),
        (line, Err(error)) => line.fail("stat", error),
    }
}

/// Adds a path's metadata to `line`, without following symbolic links.
pub fn add_metadata(line: Line, base_dir: impl AsFd, path: &CStr) -> (Line, Result<(), Errno>) {
    let stat = match rustix::fs::statat(&base_dir, path, AtFlags::SYMLINK_NOFOLLOW) {
        Ok(stat) => stat,
        Err(Errno::NOENT) => return (line.text("kind", b"absent"), Ok(())),
        Err(error) => return (line, Err(error)),
    };
    let kind: &[u8] = match FileType::from_raw_mode(stat.st_mode) {
        FileType::RegularFile => b"file",
        FileType::Directory => b"folder",
        FileType::Symlink => b"symlink",
        _ => b"other",
    };
    // `st_blocks` counts units of 512 bytes.
    let blocks = u64::try_from(stat.st_blocks).unwrap_or(0);
    let mut line = line
        .text("kind", kind)
        .number("size_bytes", u64::try_from(stat.st_size).unwrap_or(0))
        .number("disk_bytes", blocks.saturating_mul(512))
        .number("mode", u64::from(stat.st_mode & 0o7777))
        .number("uid", u64::from(stat.st_uid))
        .number("gid", u64::from(stat.st_gid))
        .number("device", stat.st_dev)
        .number("inode", stat.st_ino)
        .number("links", u64::from(stat.st_nlink as u32))
        .signed("modified_seconds", stat.st_mtime);
    // STATX_ATTR_MOUNT_ROOT needs Linux 5.8. Without it, the caller compares device numbers.
    let flags = AtFlags::SYMLINK_NOFOLLOW;
    if let Ok(statx) = rustix::fs::statx(&base_dir, path, flags, StatxFlags::BASIC_STATS) {
        let mount_root = StatxAttributes::MOUNT_ROOT;
        if statx.stx_attributes_mask.contains(mount_root) {
            line = line.flag("mount_point", statx.stx_attributes.contains(mount_root));
        }
        // Even root cannot remove a file after `chattr +i` or `+a`.
        let immutable = StatxAttributes::IMMUTABLE | StatxAttributes::APPEND;
        if statx.stx_attributes.intersects(immutable) {
            line = line.flag("immutable", true);
        }
    }
    (line, Ok(()))
}
