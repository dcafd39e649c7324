// SPDX-License-Identifier: Apache-2.0

//! A static binary that inspects and changes the files on an etcd node. It needs no libc, so it
//! runs in any Linux image, even an empty one. It prints one JSON object per line, and deletes only
//! paths with names that the plugins create.
//!
//! `etcd-node-helper COMMAND ARG… [-- COMMAND ARG…]…` runs the commands in order, and stops at the
//! first failure. The exit code is 0 for success, 1 for a failed command and 2 for a usage error.
#![no_std]
#![no_main]

mod arguments;
mod commands;
mod files;
mod frames;
mod line;
mod memory;
mod start;
mod system;

use arguments::Arguments;
use line::Line;

/// The version of the output format.
const PROTOCOL: u64 = 1;

const SUCCESS: i32 = 0;
const FAILED: i32 = 1;
const USAGE: i32 = 2;

fn run(arguments: Arguments) -> i32 {
    let mut has_command = false;
    for command in arguments.commands() {
        has_command = true;
        let code = commands::run(command);
        if code != SUCCESS {
            return code;
        }
    }
    if has_command {
        SUCCESS
    } else {
        Line::new("usage").number("protocol", PROTOCOL).print();
        USAGE
    }
}

#[panic_handler]
fn panicked(_: &core::panic::PanicInfo<'_>) -> ! {
    Line::new("panic").print();
    crate::system::exit(101)
}
