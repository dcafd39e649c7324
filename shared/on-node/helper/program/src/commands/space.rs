// SPDX-License-Identifier: Apache-2.0

//! `space DIRECTORY`: prints the bytes and inodes available to users other than root, and whether
//! the file system is in memory.

use crate::arguments::Command;
use crate::line::Line;

pub fn run(args: Command) -> i32 {
    let Some(path) = args.get(1) else {
        return super::usage(b"space");
    };
    let line = Line::new("space").text("path", path.to_bytes());
    match rustix::fs::statvfs(path) {
        Ok(stats) => line
            .flag("ok", true)
            .number("free_bytes", stats.f_bavail.saturating_mul(stats.f_frsize))
            .number("total_bytes", stats.f_blocks.saturating_mul(stats.f_frsize))
            .number("free_inodes", stats.f_favail)
            .flag("in_memory", is_in_memory(path))
            .flag(
                "read_only",
                stats.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY),
            )
            .succeed(),
        Err(error) => line.fail("statvfs", error),
    }
}

/// Detects tmpfs and ramfs (include/uapi/linux/magic.h). An error counts as a disk, and is unlikely
/// because `statvfs` has just succeeded.
fn is_in_memory(path: &core::ffi::CStr) -> bool {
    const TMPFS: u32 = 0x0102_1994;
    const RAMFS: u32 = 0x8584_58f6;
    // `f_type` is a machine word, but the magic numbers have 32 bits.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    rustix::fs::statfs(path).is_ok_and(|stats| matches!(stats.f_type as u32, TMPFS | RAMFS))
}
