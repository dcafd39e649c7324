// SPDX-License-Identifier: Apache-2.0

//! `copy-part FROM TO OFFSET LENGTH`: copies a byte range to the same offset in TO, and syncs it.
//! Creates TO with mode 0600 if necessary. A large file takes many calls, and each can be repeated.

use core::ffi::CStr;

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

use super::PathError;
use crate::arguments::Command;
use crate::files;
use crate::line::Line;

pub fn run(args: Command) -> i32 {
    let (Some(from), Some(to), Some(offset), Some(length)) =
        (args.get(1), args.get(2), args.number(3), args.number(4))
    else {
        return super::usage(b"copy-part");
    };
    let line = Line::new("copy-part")
        .text("from", from.to_bytes())
        .text("to", to.to_bytes());
    super::report_result(line, copy(from, to, offset, length))
}

fn copy(from: &'static CStr, to: &'static CStr, offset: u64, length: u64) -> Result<(), PathError> {
    let source = files::open_no_follow(from).map_err(|error| (from, "open", error))?;
    let target = rustix::fs::open(
        to,
        OFlags::CREATE | OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC,
        Mode::from_raw_mode(0o600),
    )
    .map_err(|error| (to, "create", error))?;
    let mut buffer = [0_u8; 65536];
    let mut done = 0;
    while done < length {
        let wanted = usize::try_from(length - done).unwrap_or(buffer.len());
        let wanted = wanted.min(buffer.len());
        let chunk = buffer.get_mut(..wanted).unwrap_or_default();
        let read =
            files::read_at(&source, chunk, offset + done).map_err(|error| (from, "read", error))?;
        if read == 0 {
            // The file has shrunk since the caller measured it.
            return Err((from, "read", Errno::IO));
        }
        let bytes = chunk.get(..read).unwrap_or_default();
        files::write_at(&target, bytes, offset + done).map_err(|error| (to, "write", error))?;
        done += read as u64;
    }
    files::sync(&target).map_err(|error| (to, "fsync", error))
}
