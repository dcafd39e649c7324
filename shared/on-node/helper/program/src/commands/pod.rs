// SPDX-License-Identifier: Apache-2.0

//! The commands for an ephemeral container in etcd's own pod.

use core::ffi::CStr;
use core::mem::MaybeUninit;

use rustix::fs::RawDir;
use rustix::io::{Errno, Result};
use rustix::process::WaitOptions;

use crate::arguments::Command;
use crate::{files, system};

/// The process name of the etcd that `join` runs, by which `holders` finds it.
pub const JOINING_ETCD: &CStr = c"kubectl-etcd-join";

/// `idle SECONDS`: returns on SIGTERM, or once the container has had no other process for that long.
pub fn idle(_: &CStr, args: Command) -> Result<()> {
    let (limit, mut seconds) = (args.number(1).ok_or(Errno::INVAL)?, 0);
    while seconds < limit && !system::receives_termination() {
        while let Ok(Some(_)) = rustix::process::wait(WaitOptions::NOHANG) {}
        let mut buffer = [MaybeUninit::uninit(); 8192];
        let mut entries = RawDir::new(
            files::open_directory(rustix::fs::CWD, c"/proc")?,
            &mut buffer,
        );
        let mut processes = 0;
        while let Some(Ok(entry)) = entries.next() {
            processes += u32::from(files::parse_number(entry.file_name(), 10).is_some());
        }
        seconds = if processes > 1 { 0 } else { seconds + 1 };
    }
    Ok(())
}

/// `isolate DIRECTORY`: runs the following commands in that directory and without a network. It needs no privilege.
pub fn isolate(directory: &CStr, _: Command) -> Result<()> {
    rustix::process::chdir(directory)?;
    system::forbid_network()
}

/// `join PROGRAM NAME=VALUE…`: executes etcd with exactly these variables. It must be the last command.
pub fn join(program: &CStr, args: Command) -> Result<()> {
    let arguments = [JOINING_ETCD.as_ptr().cast(), core::ptr::null()];
    let environment = args.pointers(2).ok_or(Errno::INVAL)?;
    // SAFETY: both arrays end with NULL.
    Err(unsafe { system::execve(program, arguments.as_ptr(), environment) })
}
