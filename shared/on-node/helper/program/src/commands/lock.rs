// SPDX-License-Identifier: Apache-2.0

//! `lock FILE [--test]`: takes the exclusive flock that bbolt takes on its database, and holds it
//! until this process is killed. With `--test`, releases it immediately.

use rustix::fs::{FlockOperation, Mode, OFlags};
use rustix::io::Errno;

use crate::arguments::Command;
use crate::line::Line;

pub fn run(args: Command) -> i32 {
    let Some(path) = args.get(1) else {
        return super::usage(b"lock");
    };
    let line = Line::new("lock").text("path", path.to_bytes());
    // bbolt opens for reading and writing; a lock on a network file system may need that too.
    let file = match rustix::fs::open(path, OFlags::RDWR | OFlags::CLOEXEC, Mode::empty()) {
        Ok(file) => file,
        Err(error) => return line.fail("open", error),
    };
    match rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => line.flag("ok", true).flag("held", true).print(),
        Err(error) => {
            return line
                .flag("held_by_another", error == Errno::WOULDBLOCK)
                .fail("flock", error);
        }
    }
    if args.flag(c"--test") {
        return crate::SUCCESS;
    }
    loop {
        rustix::event::pause();
    }
}
