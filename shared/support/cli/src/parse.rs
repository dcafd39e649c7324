// SPDX-License-Identifier: Apache-2.0

//! Parses a program's command line.

use std::ffi::OsString;
use std::io::Write as _;

use crate::{Help, verbose};

/// Parses `argv` for the program that was invoked as `name`, and starts the log if `-v` is given. After
/// printing the help, the version or a usage error, it returns the exit code as the error.
pub fn parse<T: clap::Parser>(argv: Vec<OsString>, name: &str, help: &Help) -> Result<T, u8> {
    let command = help.apply(T::command(), name, &argv);
    let argv = verbose::normalize(&command, argv);
    let parsed = command.try_get_matches_from(argv).and_then(|matches| {
        if matches!(matches.try_get_one::<u8>("v"), Ok(Some(1..))) {
            verbose::start_log();
        }
        T::from_arg_matches(&matches)
    });
    parsed.map_err(|error| {
        print_parse_error(&error);
        if error.use_stderr() { 2 } else { 0 }
    })
}

/// Prints the help or the version to stdout, or a usage error to stderr. clap quotes the argument that it
/// rejects, which can be a URL with a password.
fn print_parse_error(error: &clap::Error) {
    // A closed pipe is all that can go wrong here.
    let _ = if error.use_stderr() {
        let text = std::env::args_os().fold(error.render().ansi().to_string(), |text, argument| {
            base::url::hide_password_of(&argument.to_string_lossy(), &text)
        });
        anstream::stderr().write_all(text.as_bytes())
    } else {
        error.print()
    };
}
