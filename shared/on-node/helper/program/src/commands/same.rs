// SPDX-License-Identifier: Apache-2.0

//! `same FROM TO OFFSET LENGTH`: checks that two files have the same size and the same bytes in a
//! range. TO is read from disk instead of the page cache. A difference fails with `"tried":"compare"`.

use core::ffi::CStr;
use core::num::NonZeroU64;

use rustix::fs::Advice;
use rustix::io::Errno;

use super::PathError;
use crate::arguments::Command;
use crate::files;
use crate::line::Line;

pub fn run(args: Command) -> i32 {
    let (Some(from), Some(to), Some(offset), Some(length)) =
        (args.get(1), args.get(2), args.number(3), args.number(4))
    else {
        return super::usage(b"same");
    };
    let line = Line::new("same")
        .text("from", from.to_bytes())
        .text("to", to.to_bytes());
    super::report_result(line, compare(from, to, offset, length))
}

fn compare(
    from: &'static CStr,
    to: &'static CStr,
    offset: u64,
    length: u64,
) -> Result<(), PathError> {
    let source = files::open_no_follow(from).map_err(|error| (from, "open", error))?;
    let target = files::open_no_follow(to).map_err(|error| (to, "open", error))?;
    let source_stat = rustix::fs::fstat(&source).map_err(|error| (from, "stat", error))?;
    let target_stat = rustix::fs::fstat(&target).map_err(|error| (to, "stat", error))?;
    let mismatch = (to, "compare", Errno::IO);
    if source_stat.st_size != target_stat.st_size {
        return Err(mismatch);
    }
    // This evicts only clean pages, which is enough because `copy-part` syncs every part. It has no
    // effect on a file system in memory.
    let _ = rustix::fs::fadvise(&target, offset, NonZeroU64::new(length), Advice::DontNeed);
    let (mut source_buffer, mut target_buffer) = ([0_u8; 65536], [0_u8; 65536]);
    let mut done = 0;
    while done < length {
        let wanted = usize::try_from(length - done).unwrap_or(source_buffer.len());
        let wanted = wanted.min(source_buffer.len());
        let source_chunk = source_buffer.get_mut(..wanted).unwrap_or_default();
        let target_chunk = target_buffer.get_mut(..wanted).unwrap_or_default();
        let read = files::read_at(&source, &mut *source_chunk, offset + done)
            .map_err(|error| (from, "read", error))?;
        let read_back = files::read_at(&target, &mut *target_chunk, offset + done)
            .map_err(|error| (to, "read", error))?;
        if read == 0 || source_chunk.get(..read) != target_chunk.get(..read_back) {
            return Err(mismatch);
        }
        done += read as u64;
    }
    Ok(())
}
