// SPDX-License-Identifier: Apache-2.0

//! `write FILE --from SOURCE [--mode OCTAL] [--like OTHER] [--new]`: writes a file atomically
//! through a temporary file. The owner and mode come from OTHER or the replaced file, and default
//! to root and 0600. `--new` refuses to overwrite.

use core::ffi::CStr;

use rustix::fs::{AtFlags, Mode, OFlags};
use rustix::io::Errno;

use crate::arguments::Command;
use crate::files::{self, Path};
use crate::line::Line;

pub fn run(args: Command) -> i32 {
    let (Some(path), Some(source)) = (args.get(1), args.option(c"--from")) else {
        return super::usage(b"write");
    };
    let parse_octal = |text: &CStr| u32::try_from(files::parse_number(text, 8)?).ok();
    let mode = match args.option(c"--mode").map(parse_octal) {
        Some(None) => return super::usage(b"write"),
        valid_or_absent => valid_or_absent.flatten(),
    };
    let like = args.option(c"--like").unwrap_or(path);
    let line = Line::new("write").text("path", path.to_bytes());
    match write(path, source, mode, like, args.flag(c"--new")) {
        Ok(bytes) => line.flag("ok", true).number("bytes", bytes).succeed(),
        Err((tried, error)) => line.fail(tried, error),
    }
}

/// Returns `.NAME.kubectl-etcd-new` next to `path`. The kubelet ignores names that start with a dot.
fn temporary_path(path: &[u8]) -> Result<Path, Errno> {
    let mut temporary = Path::new(files::parent(path))?;
    temporary.push(b".")?;
    temporary.append(files::file_name(path))?;
    temporary.append(b".kubectl-etcd-new")?;
    Ok(temporary)
}

/// Copies `source` to a temporary file, renames that to `path`, and returns the bytes written.
fn write(
    path: &CStr,
    source: &CStr,
    mode: Option<u32>,
    like: &CStr,
    must_be_new: bool,
) -> Result<u64, (&'static str, Errno)> {
    let from = rustix::fs::open(source, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty())
        .map_err(|error| ("open source", error))?;
    let reference = rustix::fs::statat(rustix::fs::CWD, like, AtFlags::empty()).ok();
    let temporary = temporary_path(path.to_bytes()).map_err(|error| ("path", error))?;
    // A killed run may have left this file.
    let _ = rustix::fs::unlink(temporary.as_c_str());
    let file = rustix::fs::open(
        temporary.as_c_str(),
        OFlags::CREATE | OFlags::EXCL | OFlags::WRONLY | OFlags::CLOEXEC,
        Mode::from_raw_mode(0o600),
    )
    .map_err(|error| ("create", error))?;
    let finished = (|| {
        let bytes = files::copy_bytes(&from, &file).map_err(|error| ("write", error))?;
        if let Some(reference) = &reference {
            let user = rustix::fs::Uid::from_raw(reference.st_uid);
            let group = rustix::fs::Gid::from_raw(reference.st_gid);
            rustix::fs::fchown(&file, Some(user), Some(group)).map_err(|error| ("chown", error))?;
        }
        let mode = mode.or_else(|| reference.as_ref().map(|stat| stat.st_mode & 0o7777));
        rustix::fs::fchmod(&file, Mode::from_raw_mode(mode.unwrap_or(0o600)))
            .map_err(|error| ("chmod", error))?;
        rustix::fs::fsync(&file).map_err(|error| ("fsync", error))?;
        if must_be_new {
            files::rename_no_replace(temporary.as_c_str(), path)
                .map_err(|error| ("rename", error))?;
        } else {
            rustix::fs::rename(temporary.as_c_str(), path).map_err(|error| ("rename", error))?;
        }
        files::sync_parent(path.to_bytes()).map_err(|error| ("fsync directory", error))?;
        Ok(bytes)
    })();
    if finished.is_err() {
        let _ = rustix::fs::unlink(temporary.as_c_str());
    }
    finished
}
