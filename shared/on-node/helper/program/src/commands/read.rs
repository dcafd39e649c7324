// SPDX-License-Identifier: Apache-2.0

//! `read FILE [--if-there]`: prints the file in hex, 1 KiB per line, and then its size. With
//! `--if-there`, a missing file gives `"absent":true` instead of a failure.

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

use crate::arguments::Command;
use crate::line::Line;

/// Larger files are refused instead of truncated.
const MAX_BYTES: usize = 1 << 20;

pub fn run(args: Command) -> i32 {
    let Some(path) = args.get(1) else {
        return super::usage(b"read");
    };
    let line = Line::new("read").text("path", path.to_bytes());
    let file = match rustix::fs::open(path, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty()) {
        Ok(file) => file,
        Err(Errno::NOENT) if args.flag(c"--if-there") => {
            let empty = line.flag("ok", true).number("bytes", 0);
            return empty.flag("absent", true).succeed();
        }
        Err(error) => return line.fail("open", error),
    };
    let mut total = 0;
    let mut buffer = [0_u8; 1024];
    loop {
        let read = match rustix::io::retry_on_intr(|| rustix::io::read(&file, &mut buffer)) {
            Ok(read) => read,
            Err(error) => return line.fail("read", error),
        };
        let bytes = buffer.get(..read).unwrap_or_default();
        if bytes.is_empty() {
            break;
        }
        total += read;
        if total > MAX_BYTES {
            return line.fail("read", Errno::FBIG);
        }
        Line::new("part")
            .text("path", path.to_bytes())
            .hex("hex", bytes)
            .print();
    }
    line.flag("ok", true)
        .number("bytes", total as u64)
        .succeed()
}
