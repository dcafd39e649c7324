// SPDX-License-Identifier: Apache-2.0

//! The commands behind the `Machine` trait for a remote node. They print raw bytes on stdout, and a failure
//! as a JSON line on stderr. Each function receives its first argument and the whole command.

use core::ffi::CStr;
use core::mem::MaybeUninit;

use rustix::fs::{MemfdFlags, Mode, OFlags, RawDir};
use rustix::io::{Errno, Result};

use crate::arguments::Command;
use crate::files::{self, PATH_MAX, print};
use crate::line::Line;
use crate::system;

/// Runs `command` with its first argument, and reports a failure.
pub fn run(args: Command, command: fn(&CStr, Command) -> Result<()>) -> i32 {
    let name = args.get(0).unwrap_or(c"");
    let Some(first) = args.get(1) else {
        return super::usage(name.to_bytes());
    };
    let Err(error) = command(first, args) else {
        return crate::SUCCESS;
    };
    let name = name.to_str().unwrap_or_default();
    Line::new(name).failure(name, error).print_to_stderr();
    crate::FAILED
}

fn number(args: Command, index: usize) -> Result<u64> {
    args.number(index).ok_or(Errno::INVAL)
}

/// `cat FILE OFFSET LIMIT`: prints at most LIMIT bytes, starting at OFFSET.
pub fn cat(path: &CStr, args: Command) -> Result<()> {
    let (mut offset, mut left) = (number(args, 2)?, number(args, 3)?);
    let file = rustix::fs::open(path, OFlags::RDONLY | OFlags::NONBLOCK, Mode::empty())?;
    let mut buffer = [0; 65536];
    loop {
        let read = files::read_at(&file, &mut buffer[..left.min(65536) as usize], offset)?;
        if read == 0 {
            return Ok(());
        }
        print(&buffer[..read])?;
        offset += read as u64;
        left -= read as u64;
    }
}

/// `list DIRECTORY`: prints the names in it, each followed by a NUL.
pub fn list(path: &CStr, _: Command) -> Result<()> {
    print_names(path, |name| name != c"." && name != c"..")
}

/// `processes PROGRAM…`: prints the ids of the processes that were started under one of these
/// file names, each followed by a NUL.
pub fn processes(_: &CStr, args: Command) -> Result<()> {
    let proc = files::open_directory(rustix::fs::CWD, c"/proc")?;
    print_names(c"/proc", |id| {
        let mut buffer = [0; PATH_MAX];
        if files::parse_number(id, 10).is_none()
            || super::holders::command_line(&proc, id.to_bytes(), &mut buffer).is_err()
        {
            return false;
        }
        let path = buffer.split(|byte| *byte == 0).next().unwrap_or_default();
        let program = path.rsplit(|byte| *byte == b'/').next();
        (1..args.len()).any(|index| args.get(index).map(CStr::to_bytes) == program)
    })
}

fn print_names(path: &CStr, is_wanted: impl Fn(&CStr) -> bool) -> Result<()> {
    let directory = rustix::fs::open(path, OFlags::RDONLY | OFlags::DIRECTORY, Mode::empty())?;
    let mut buffer = [MaybeUninit::uninit(); 8192];
    let mut entries = RawDir::new(directory, &mut buffer);
    while let Some(entry) = entries.next() {
        let entry = entry?;
        if is_wanted(entry.file_name()) {
            print(entry.file_name().to_bytes_with_nul())?;
        }
    }
    Ok(())
}

/// `metadata PATH`: prints mode, size and times as JSON. Unlike the command `stat`, it follows symlinks.
pub fn metadata(path: &CStr, _: Command) -> Result<()> {
    let stat = rustix::fs::stat(path)?;
    Line::new("metadata")
        .number("mode", stat.st_mode.into())
        .signed("size_bytes", stat.st_size)
        .signed("modified_seconds", stat.st_mtime)
        .number("modified_nanoseconds", stat.st_mtime_nsec)
        .signed("changed_seconds", stat.st_ctime)
        .print();
    Ok(())
}

/// `real-path PATH`: prints the path with its symbolic links resolved.
pub fn real_path(path: &CStr, _: Command) -> Result<()> {
    // Open the file as descriptor 0, so that the fixed link /proc/self/fd/0 holds its resolved path.
    rustix::stdio::dup2_stdin(rustix::fs::open(path, OFlags::PATH, Mode::empty())?)?;
    let mut buffer = [0; PATH_MAX];
    let length = rustix::fs::readlinkat_raw(rustix::fs::CWD, c"/proc/self/fd/0", &mut buffer)?;
    print(&buffer[..length])
}

/// `buffer BYTES`: reads that many bytes into memory and makes them the standard input of the
/// commands that follow, so that a dropped connection cannot make one of them write half a file.
pub fn buffer(_: &CStr, args: Command) -> Result<()> {
    let mut left = number(args, 1)?;
    let mut buffer = [0; 65536];
    let mut file = None;
    let file = loop {
        let part = &mut buffer[..left.min(65536) as usize];
        (part.is_empty() || super::agent::read_stdin(part)?)
            .then_some(())
            .ok_or(Errno::IO)?;
        let open = file.map_or_else(|| unnamed_file(part), Ok)?;
        files::write_all(&open, part)?;
        left -= part.len() as u64;
        if left == 0 {
            break open;
        }
        file = Some(open);
    };
    rustix::stdio::dup2_stdin(file)?;
    // A file on a disk cannot be executed while it is open for writing.
    rustix::stdio::dup2_stdin(rustix::fs::open(
        c"/proc/self/fd/0",
        OFlags::RDONLY,
        Mode::empty(),
    )?)
}

/// Creates a file for the input that begins with `start`. Only a program may leave the memory, because other input can be secret.
fn unnamed_file(start: &[u8]) -> Result<rustix::fd::OwnedFd> {
    let in_memory = |flags| rustix::fs::memfd_create(c"input", MemfdFlags::CLOEXEC | flags);
    if !start.starts_with(b"\x7fELF") {
        return in_memory(MemfdFlags::empty());
    }
    // Kernels before 6.3 reject EXEC. With vm.memfd_noexec, the value 1 requires it, and 2 forbids it.
    match in_memory(MemfdFlags::EXEC) {
        Err(Errno::ACCESS) => [c"/var/lib", c"/root", c"/run", c"/dev/shm", c"/tmp"]
            .into_iter()
            .find_map(|directory| {
                let file = rustix::fs::open(
                    directory,
                    OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC,
                    Mode::RWXU,
                )
                .ok()?;
                let flags = rustix::fs::fstatvfs(&file).ok()?.f_flag;
                (!flags.contains(rustix::fs::StatVfsMountFlags::NOEXEC)).then_some(file)
            })
            .ok_or(Errno::ACCESS),
        Err(_) => in_memory(MemfdFlags::empty()),
        file => file,
    }
}

/// `detach NAME COMMAND…`: runs a command under the process name NAME, in a session of its own that
/// outlives the connection. It must be the last command.
pub fn detach(_: &CStr, args: Command) -> Result<()> {
    let arguments = args.pointers(1).ok_or(Errno::INVAL)?;
    if system::fork()?.is_some() {
        return Ok(());
    }
    rustix::process::setsid()?;
    let environment = [core::ptr::null()];
    // SAFETY: both arrays end with NULL.
    Err(unsafe { system::execve(c"/proc/self/exe", arguments, environment.as_ptr()) })
}
