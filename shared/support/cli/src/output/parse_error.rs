// SPDX-License-Identifier: Apache-2.0

use std::io::Write as _;

/// Prints the help or the version to stdout, or a usage error to stderr. clap quotes the argument that it
/// rejects, which can be a URL with a password.
pub fn print_parse_error(error: &clap::Error) {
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
