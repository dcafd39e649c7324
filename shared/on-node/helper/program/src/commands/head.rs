// SPDX-License-Identifier: Apache-2.0

//! `head DIRECTORY SUFFIX`: prints the first 64 KiB of the first file, by name, that ends in
//! SUFFIX. The format is that of `read`, with `"absent":true` if there is no such file. A failure
//! is reported but does not stop later commands, because the files are expected to be damaged.

use core::mem::MaybeUninit;

use rustix::fd::AsFd;
use rustix::fs::RawDir;
use rustix::io::Errno;

use crate::arguments::Command;
use crate::files::{self, Path};
use crate::line::Line;

const MAX_BYTES: usize = 64 << 10;

pub fn run(args: Command) -> i32 {
    let (Some(directory), Some(suffix)) = (args.get(1), args.get(2)) else {
        return super::usage(b"head");
    };
    let line = Line::new("head").text("path", directory.to_bytes());
    match head(directory.to_bytes(), suffix.to_bytes()) {
        Ok(Some(bytes)) => line.flag("ok", true).number("bytes", bytes as u64).print(),
        Ok(None) => line
            .flag("ok", true)
            .number("bytes", 0)
            .flag("absent", true)
            .print(),
        Err((tried, error)) => line.failure(tried, error).print(),
    }
    crate::SUCCESS
}

/// Returns the number of bytes printed, or `None` if there is no such file.
fn head(directory: &[u8], suffix: &[u8]) -> Result<Option<usize>, (&'static str, Errno)> {
    let mut path = Path::new(directory).map_err(|error| ("path", error))?;
    let opened = match files::open_directory(rustix::fs::CWD, path.as_c_str()) {
        Ok(opened) => opened,
        Err(Errno::NOENT) => return Ok(None),
        Err(error) => return Err(("open directory", error)),
    };
    let Some(first) = lowest_name(&opened, suffix).map_err(|error| ("list", error))? else {
        return Ok(None);
    };
    path.push(first.as_bytes())
        .map_err(|error| ("path", error))?;
    let file = files::open_no_follow(path.as_c_str()).map_err(|error| ("open", error))?;
    let mut total = 0;
    let mut buffer = [0_u8; 1024];
    while total < MAX_BYTES {
        let read = rustix::io::retry_on_intr(|| rustix::io::read(&file, &mut buffer))
            .map_err(|error| ("read", error))?;
        let bytes = buffer.get(..read).unwrap_or_default();
        if bytes.is_empty() {
            break;
        }
        total += read;
        // Use the directory's path, to match the final line.
        Line::new("part")
            .text("path", directory)
            .hex("hex", bytes)
            .print();
    }
    Ok(Some(total))
}

/// Returns the lowest name, in byte order, that ends in `suffix`.
fn lowest_name(directory: impl AsFd, suffix: &[u8]) -> rustix::io::Result<Option<Path>> {
    let mut lowest: Option<Path> = None;
    let mut buffer = [MaybeUninit::<u8>::uninit(); 8192];
    let mut entries = RawDir::new(directory, &mut buffer);
    while let Some(entry) = entries.next() {
        let entry = entry?;
        let name = entry.file_name().to_bytes();
        let is_less = lowest
            .as_ref()
            .is_none_or(|lowest| name < lowest.as_bytes());
        if name.ends_with(suffix) && is_less {
            lowest = Some(Path::new(name)?);
        }
    }
    Ok(lowest)
}
