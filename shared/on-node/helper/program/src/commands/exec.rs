// SPDX-License-Identifier: Apache-2.0

//! `exec PROGRAM ARG…`: executes a program without inheriting the environment, so that no `ETCD_*`
//! variable affects `etcd --version`. All remaining words are its arguments, even a `--`.

use crate::arguments::Command;
use crate::line::Line;

pub fn run(args: Command) -> i32 {
    let (Some(program), Some(argv)) = (args.get(1), args.pointers(1)) else {
        return super::usage(b"exec");
    };
    // etcd refuses to start on unlisted architectures without this, even for its version.
    let arch = c"ETCD_UNSUPPORTED_ARCH=arm64";
    let environment = [arch.as_ptr().cast::<u8>(), core::ptr::null()];
    // SAFETY: both arrays end with NULL. `argv` extends to the end of the kernel's argv.
    let error = unsafe { crate::system::execve(program, argv, environment.as_ptr()) };
    Line::new("exec")
        .text("path", program.to_bytes())
        .number("words", args.len() as u64)
        .fail("execve", error)
}
