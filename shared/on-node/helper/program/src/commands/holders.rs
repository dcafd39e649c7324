// SPDX-License-Identifier: Apache-2.0

//! `holders PROGRAM… [--end]`: counts the helpers on this node that hold etcd's database lock. Their command
//! line is exactly `PROGRAM lock FILE`. An etcd that `join` started counts too.
//! With `--end`, kills them and waits until they have exited.

use core::mem::MaybeUninit;

use rustix::event::Timespec;
use rustix::fd::{AsFd as _, OwnedFd};
use rustix::fs::{AtFlags, Mode, OFlags, RawDir};
use rustix::io::{Errno, Result};
use rustix::process::{Pid, Signal};

use crate::arguments::Command;
use crate::files::{self, PATH_MAX, Path};
use crate::line::Line;

/// How many times to check that the killed processes have exited.
const EXIT_CHECKS: usize = 100;
const POLL_INTERVAL: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 50_000_000,
};

pub fn run(args: Command) -> i32 {
    let line = Line::new("holders");
    match holders(args) {
        Ok(found) => line.flag("ok", true).number("found", found).succeed(),
        Err(error) => line.fail("end", error),
    }
}

/// Returns the number of holders before any was killed. Fails with `BUSY` if one does not exit.
fn holders(args: Command) -> Result<u64> {
    let should_kill = args.flag(c"--end");
    let found = count_and_maybe_kill(args, should_kill)?;
    if !should_kill || found == 0 {
        return Ok(found);
    }
    for _ in 0..EXIT_CHECKS {
        // Polling no descriptors only sleeps.
        let _ = rustix::event::poll(&mut [], Some(&POLL_INTERVAL));
        if count_and_maybe_kill(args, should_kill)? == 0 {
            return Ok(found);
        }
    }
    Err(Errno::BUSY)
}

fn count_and_maybe_kill(args: Command, should_kill: bool) -> Result<u64> {
    let proc_dir = files::open_directory(rustix::fs::CWD, c"/proc")?;
    let mut buffer = [MaybeUninit::<u8>::uninit(); 8192];
    let mut entries = RawDir::new(proc_dir.as_fd(), &mut buffer);
    let mut found = 0;
    while let Some(entry) = entries.next() {
        let entry = entry?;
        let name = entry.file_name();
        let pid = files::parse_number(name, /* radix */ 10).and_then(|pid| i32::try_from(pid).ok());
        let Some(pid) = pid.and_then(Pid::from_raw) else {
            continue;
        };
        if is_holder(&proc_dir, name.to_bytes(), args) {
            found += 1;
            if should_kill {
                // The process may already have exited.
                let _ = rustix::process::kill_process(pid, Signal::KILL);
            }
        }
    }
    Ok(found)
}

/// Whether the process runs `PROGRAM lock FILE` on this node, for any PROGRAM in `args`.
fn is_holder(proc_dir: &OwnedFd, pid: &[u8], args: Command) -> bool {
    let mut chunk = [0_u8; PATH_MAX + 256];
    let arguments = match command_line(proc_dir, pid, &mut chunk) {
        Ok(length) => chunk.get(..length).unwrap_or_default(),
        // The process has exited or belongs to another user.
        Err(_) => return false,
    };
    let mut arguments = arguments.split(|byte| *byte == 0);
    let program = arguments.next().unwrap_or_default();
    if program == super::pod::JOINING_ETCD.to_bytes() {
        return shares_pid_namespace(proc_dir, pid);
    }
    let mut programs = (1..args.len()).filter_map(|index| args.get(index));
    let is_helper = programs.any(|known| known.to_bytes() == program);
    is_helper
        && arguments.next() == Some(b"lock")
        && arguments.next().is_some_and(|path| !path.is_empty())
        // The command line ends with a NUL, so the last piece is empty.
        && arguments.next() == Some(b"")
        && arguments.next().is_none()
        && shares_pid_namespace(proc_dir, pid)
}

/// Reads a process's NUL-separated arguments into `chunk`, and returns the bytes read.
pub fn command_line(proc_dir: &OwnedFd, pid: &[u8], chunk: &mut [u8]) -> Result<usize> {
    let mut path = Path::new(pid)?;
    path.push(b"cmdline")?;
    let flags = OFlags::RDONLY | OFlags::CLOEXEC;
    let file = rustix::fs::openat(proc_dir, path.as_c_str(), flags, Mode::empty())?;
    files::read_at(&file, chunk, 0)
}

/// Excludes other PID namespaces, which may be other nodes running in containers, as with kind.
fn shares_pid_namespace(proc_dir: &OwnedFd, pid: &[u8]) -> bool {
    let process_namespace = namespace(proc_dir, pid);
    process_namespace.is_ok() && process_namespace == namespace(proc_dir, b"self")
}

/// Returns the device and inode of a process's PID namespace.
fn namespace(proc_dir: &OwnedFd, pid: &[u8]) -> Result<(u64, u64)> {
    let mut path = Path::new(pid)?;
    path.push(b"ns/pid")?;
    let stat = rustix::fs::statat(proc_dir, path.as_c_str(), AtFlags::empty())?;
    Ok((stat.st_dev, stat.st_ino))
}
