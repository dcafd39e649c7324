// SPDX-License-Identifier: Apache-2.0
//! Runs a plugin on a stack of a known size.

use std::ffi::OsString;
use std::process::ExitCode;

use base::error::ShownError;

use crate::output::Printer;

/// The stack that a check or an operation needs. Windows gives the main thread only one or two megabytes.
pub const STACK_BYTES: usize = 8 << 20;

/// Runs `program` with the arguments of this process. It returns its exit code.
pub fn run_main(program: fn(Vec<OsString>) -> u8) -> ExitCode {
    crate::report_panics();
    match std::thread::Builder::new()
        .stack_size(STACK_BYTES)
        .spawn(move || program(std::env::args_os().collect()))
    {
        Ok(thread) => {
            let code = thread.join().map_or(ExitCode::FAILURE, ExitCode::from);
            crate::system::remove_scratch_directories();
            code
        }
        Err(cause) => {
            let error = ShownError::failed("cannot start a thread")
                .caused_by(cause)
                .with_hint("free some memory, or raise the limit on processes");
            Printer::new(/* quiet */ false, /* plain */ false).error(&error);
            ExitCode::FAILURE
        }
    }
}
