// SPDX-License-Identifier: Apache-2.0

//! `rename FROM TO`: renames without overwriting, and syncs both parent directories.

use crate::arguments::Command;
use crate::files;
use crate::line::Line;

pub fn run(args: Command) -> i32 {
    let (Some(from), Some(to)) = (args.get(1), args.get(2)) else {
        return super::usage(b"rename");
    };
    let line = Line::new("rename")
        .text("from", from.to_bytes())
        .text("to", to.to_bytes());
    if let Err(error) = files::rename_no_replace(from, to) {
        return line.fail("rename", error);
    }
    let synced =
        files::sync_parent(to.to_bytes()).and_then(|()| files::sync_parent(from.to_bytes()));
    match synced {
        Ok(()) => line.flag("ok", true).succeed(),
        Err(error) => line.fail("fsync", error),
    }
}
