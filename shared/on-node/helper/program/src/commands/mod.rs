// SPDX-License-Identifier: Apache-2.0

//! Dispatches the helper's commands.

mod agent;
mod connect;
mod copy_part;
mod counters;
mod exec;
mod head;
mod holders;
mod like;
mod link;
mod lock;
mod machine;
mod mkdir;
mod pod;
mod probe;
mod read;
mod release;
mod remove_aside;
mod remove_copied;
mod rename;
mod same;
mod space;
mod stat;
mod transfer;
mod tree;
mod version;
mod wait;
mod write;

use core::ffi::CStr;

use rustix::io::Errno;

use crate::arguments::Command;
use crate::line::Line;

/// The path, the failed operation and the error number.
type PathError = (&'static CStr, &'static str, Errno);

/// Runs one command and returns its exit code.
pub fn run(args: Command) -> i32 {
    let name = args.get(0).unwrap_or(c"").to_bytes();
    match name {
        b"version" => version::run(),
        b"probe" => probe::run(args),
        b"lock" => lock::run(args),
        b"holders" => holders::run(args),
        b"release" => release::run(args),
        b"remove-aside" => remove_aside::run(args, remove_aside::Pass::Remove),
        b"check-aside" => remove_aside::run(args, remove_aside::Pass::Check),
        b"rename" => rename::run(args),
        b"write" => write::run(args),
        b"copy-part" => copy_part::run(args),
        b"like" => like::run(args),
        b"same" => same::run(args),
        b"remove-copied" => remove_copied::run(args),
        b"read" => read::run(args),
        b"head" => head::run(args),
        b"space" => space::run(args),
        b"stat" => stat::run(args),
        b"tree" => tree::run(args),
        b"mkdir" => mkdir::run(args),
        b"exec" => exec::run(args),
        b"connect" => connect::run(args),
        b"wait" => wait::run(),
        b"agent" => agent::run(args),
        b"append" => machine::run(args, transfer::append),
        b"data-end" => machine::run(args, transfer::data_end),
        b"buffer" => machine::run(args, machine::buffer),
        b"cat" => machine::run(args, machine::cat),
        b"counters" => machine::run(args, counters::run),
        b"idle" => machine::run(args, pod::idle),
        b"isolate" => machine::run(args, pod::isolate),
        b"join" => machine::run(args, pod::join),
        b"link" => machine::run(args, link::run),
        b"detach" => machine::run(args, machine::detach),
        b"list" => machine::run(args, machine::list),
        b"metadata" => machine::run(args, machine::metadata),
        b"processes" => machine::run(args, machine::processes),
        b"real-path" => machine::run(args, machine::real_path),
        _ => usage(name),
    }
}

/// Reports a usage error in the command `name`.
fn usage(name: &[u8]) -> i32 {
    Line::new("usage").text("command", name).print();
    crate::USAGE
}

/// Prints the result of a command that uses two paths, and returns its exit code.
fn report_result(line: Line, result: Result<(), PathError>) -> i32 {
    match result {
        Ok(()) => line.flag("ok", true).succeed(),
        Err((path, tried, error)) => line.text("fault", path.to_bytes()).fail(tried, error),
    }
}
