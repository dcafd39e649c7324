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
type Fault = (&'static CStr, &'static str, Errno);

/// Runs one command and returns its exit code.
pub fn run(words: Command) -> i32 {
    let name = words.get(0).unwrap_or(c"").to_bytes();
    match name {
        b"version" => version::run(),
        b"probe" => probe::run(words),
        b"lock" => lock::run(words),
        b"holders" => holders::run(words),
        b"release" => release::run(words),
        b"remove-aside" => remove_aside::run(words),
        b"rename" => rename::run(words),
        b"write" => write::run(words),
        b"copy-part" => copy_part::run(words),
        b"like" => like::run(words),
        b"same" => same::run(words),
        b"remove-copied" => remove_copied::run(words),
        b"read" => read::run(words),
        b"head" => head::run(words),
        b"space" => space::run(words),
        b"stat" => stat::run(words),
        b"tree" => tree::run(words),
        b"mkdir" => mkdir::run(words),
        b"exec" => exec::run(words),
        b"connect" => connect::run(words),
        b"wait" => wait::run(),
        b"agent" => agent::run(words),
        b"append" => machine::run(words, transfer::append),
        b"data-end" => machine::run(words, transfer::data_end),
        b"buffer" => machine::run(words, machine::buffer),
        b"cat" => machine::run(words, machine::cat),
        b"counters" => machine::run(words, counters::run),
        b"link" => machine::run(words, link::run),
        b"detach" => machine::run(words, machine::detach),
        b"list" => machine::run(words, machine::list),
        b"metadata" => machine::run(words, machine::metadata),
        b"processes" => machine::run(words, machine::processes),
        b"real-path" => machine::run(words, machine::real_path),
        _ => usage(name),
    }
}

/// Reports a usage error in the command `name`.
fn usage(name: &[u8]) -> i32 {
    Line::new("usage").text("command", name).print();
    crate::USAGE
}

/// Prints the result of a command that uses two paths, and returns its exit code.
fn report_result(line: Line, done: Result<(), Fault>) -> i32 {
    match done {
        Ok(()) => {
            line.flag("ok", true).print();
            crate::SUCCESS
        }
        Err((path, tried, error)) => {
            line.text("fault", path.to_bytes())
                .failure(tried, error)
                .print();
            crate::FAILED
        }
    }
}
