// SPDX-License-Identifier: Apache-2.0

//! Reads many of the kernel's small files in one request, so that they describe one moment.

use core::ffi::CStr;
use core::mem::MaybeUninit;

use rustix::fs::{Mode, OFlags, RawDir};
use rustix::io::Result;

use crate::arguments::Command;
use crate::files::{self, Path, print};

/// `counters PATH…`: prints each path and the first 16 KiB of its text, each followed by a NUL. One
/// `*` in a path stands for every numeric name in its directory. Unreadable files are left out.
pub fn run(_: &CStr, args: Command) -> Result<()> {
    for pattern in (1..args.len()).filter_map(|index| args.get(index)) {
        let mut parts = pattern.to_bytes().splitn(2, |byte| *byte == b'*');
        let mut path = Path::new(parts.next().unwrap_or_default())?;
        let Some(rest) = parts.next() else {
            print_file(&path)?;
            continue;
        };
        let Ok(directory) = files::open_directory(rustix::fs::CWD, path.as_c_str()) else {
            continue;
        };
        let (length, mut buffer) = (path.len(), [MaybeUninit::uninit(); 8192]);
        let mut entries = RawDir::new(directory, &mut buffer);
        while let Some(Ok(entry)) = entries.next() {
            if files::parse_number(entry.file_name(), 10).is_some() {
                path.truncate(length);
                path.append(entry.file_name().to_bytes())?;
                path.append(rest)?;
                print_file(&path)?;
            }
        }
    }
    Ok(())
}

fn print_file(path: &Path) -> Result<()> {
    // The last byte is never filled, so the text always ends with a NUL.
    let mut buffer = [0; 16384];
    let flags = OFlags::RDONLY | OFlags::NONBLOCK;
    let file = rustix::fs::open(path.as_c_str(), flags, Mode::empty());
    let read = file.and_then(|file| files::read_at(&file, &mut buffer[..16383], 0));
    if read.is_err() {
        return Ok(());
    }
    print(path.as_c_str().to_bytes_with_nul())?;
    let text = CStr::from_bytes_until_nul(&buffer).unwrap_or(c"");
    print(text.to_bytes_with_nul())
}
