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
    let name = bytes
        .iter()
        .rposition(|byte| *byte == b'/')
        .and_then(|slash| bytes.get(slash + 1..))
        .unwrap_or(bytes);
    if !name.starts_with(OWNED_PREFIX) {
        line.failure("not ours", Errno::PERM).print();
        return crate::FAILED;
    }
    match rustix::fs::unlink(path) {
        Ok(()) => {
            let _ = files::sync_parent(bytes);
            line.flag("ok", true).flag("was_there", true).print();
            crate::SUCCESS
        }
        Err(Errno::NOENT) => {
            line.flag("ok", true).flag("was_there", false).print();
            crate::SUCCESS
        }
        Err(error) => {
            line.failure("unlink", error).print();
            crate::FAILED
        }
    }
}
