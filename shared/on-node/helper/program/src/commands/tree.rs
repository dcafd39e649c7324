// SPDX-License-Identifier: Apache-2.0

//! `tree DIRECTORY [--sum] [--flat] [--if-there]`: prints each entry's metadata, and then the
//! totals. `--sum` prints only the totals, `--flat` does not recurse, and `--if-there` treats a
//! missing directory as empty.
//!
//! The walk stays on one file system. It skips entries that disappear, because etcd may be running.

use core::mem::MaybeUninit;

use rustix::fd::{AsFd, OwnedFd};
use rustix::fs::{AtFlags, FileType, RawDir};
use rustix::io::{Errno, Result};

use super::stat;
use crate::arguments::Command;
use crate::files::{self, Path};
use crate::line::Line;

/// Limits recursion, so that the stack cannot overflow. Real data directories are much shallower.
const MAX_DEPTH: usize = 16;

pub fn run(args: Command) -> i32 {
    let Some(root) = args.get(1) else {
        return super::usage(b"tree");
    };
    let mut walk = Walk {
        totals_only: args.flag(c"--sum"),
        flat: args.flag(c"--flat"),
        ..Walk::default()
    };
    let walked = (|| {
        let mut path = Path::new(root.to_bytes())?;
        let stat = match rustix::fs::statat(rustix::fs::CWD, root, AtFlags::SYMLINK_NOFOLLOW) {
            Err(Errno::NOENT) if args.flag(c"--if-there") => return Ok(()),
            stat => stat?,
        };
        let directory = files::open_directory(rustix::fs::CWD, root)?;
        walk.visit_directory(directory, &mut path, stat.st_dev, /* depth */ 0)
    })();
    let line = Line::new("tree").text("path", root.to_bytes());
    match walked {
        Ok(()) => line
            .flag("ok", true)
            .number("entries", walk.entries)
            .number("size_bytes", walk.size_bytes)
            .number("disk_bytes", walk.disk_bytes)
            .number("other_file_systems", walk.other_file_systems)
            .succeed(),
        Err(error) => line.fail("walk", error),
    }
}

/// The options and the running totals of one `tree` command.
#[derive(Default)]
struct Walk {
    totals_only: bool,
    flat: bool,
    entries: u64,
    size_bytes: u64,
    disk_bytes: u64,
    other_file_systems: u64,
}

impl Walk {
    /// Counts and prints the entries below `path`. Enters only directories that are on `device`.
    fn visit_directory(
        &mut self,
        directory: OwnedFd,
        path: &mut Path,
        device: u64,
        depth: usize,
    ) -> Result<()> {
        if depth > MAX_DEPTH {
            return Err(Errno::LOOP);
        }
        let mut buffer = [MaybeUninit::<u8>::uninit(); 8192];
        let mut entries = RawDir::new(directory.as_fd(), &mut buffer);
        while let Some(entry) = entries.next() {
            let entry = entry?;
            let name = entry.file_name();
            if name == c"." || name == c".." {
                continue;
            }
            let parent_length = path.len();
            path.push(name.to_bytes())?;
            let stat = match rustix::fs::statat(&directory, name, AtFlags::SYMLINK_NOFOLLOW) {
                Err(Errno::NOENT) => {
                    path.truncate(parent_length);
                    continue;
                }
                stat => stat?,
            };
            self.entries += 1;
            self.size_bytes += u64::try_from(stat.st_size).unwrap_or(0);
            // `st_blocks` counts units of 512 bytes.
            self.disk_bytes += u64::try_from(stat.st_blocks)
                .unwrap_or(0)
                .saturating_mul(512);
            if !self.totals_only {
                let line = Line::new("entry").text("path", path.as_bytes());
                match stat::add_metadata(line, &directory, name) {
                    (line, Ok(())) => line.print(),
                    (_, Err(error)) => return Err(error),
                }
            }
            if !self.flat && FileType::from_raw_mode(stat.st_mode) == FileType::Directory {
                if stat.st_dev == device {
                    match files::open_directory(&directory, name) {
                        Err(Errno::NOENT) => {}
                        inner => self.visit_directory(inner?, path, device, depth + 1)?,
                    }
                } else {
                    self.other_file_systems += 1;
                }
            }
            path.truncate(parent_length);
        }
        Ok(())
    }
}
