// SPDX-License-Identifier: Apache-2.0

//! `mkdir DIRECTORY`: creates a directory with mode 0700 unless it exists.

use rustix::fs::Mode;
use rustix::io::Errno;

use crate::arguments::Command;
use crate::files;
use crate::line::Line;

pub fn run(args: Command) -> i32 {
    let Some(path) = args.get(1) else {
        return super::usage(b"mkdir");
    };
    let line = Line::new("mkdir").text("path", path.to_bytes());
    let made = match rustix::fs::mkdir(path, Mode::from_raw_mode(0o700)) {
        Ok(()) => true,
        Err(Errno::EXIST) => false,
        Err(error) => return line.fail("mkdir", error),
    };
    let _ = files::sync_parent(path.to_bytes());
    line.flag("ok", true).flag("made", made).succeed()
}
