// SPDX-License-Identifier: Apache-2.0

//! `release FILE`: unlinks a file if it exists. Its name must start with `.kubectl-etcd-`.

use rustix::io::Errno;

use crate::arguments::Command;
use crate::files;
use crate::line::Line;

/// The name prefix of the files that the plugins create.
const OWNED_PREFIX: &[u8] = b".kubectl-etcd-";

pub fn run(args: Command) -> i32 {
    let Some(path) = args.get(1) else {
        return super::usage(b"release");
    };
    let line = Line::new("release").text("path", path.to_bytes());
    let bytes = path.to_bytes();
    if !files::file_name(bytes).starts_with(OWNED_PREFIX) {
        return line.fail("not ours", Errno::PERM);
    }
    match rustix::fs::unlink(path) {
        Ok(()) => {
            let _ = files::sync_parent(bytes);
            line.flag("ok", true).flag("was_there", true).succeed()
        }
        Err(Errno::NOENT) => line.flag("ok", true).flag("was_there", false).succeed(),
        Err(error) => line.fail("unlink", error),
    }
}
