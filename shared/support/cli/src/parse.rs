// SPDX-License-Identifier: Apache-2.0

//! Parses a program's command line.

use std::ffi::OsString;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use crate::output::Printer;
use crate::{Help, misplaced, verbose};

/// Parses `argv` for the program that was invoked as `name`, and starts the log if `-v` is given. After
/// printing the help, the version or a usage error, it returns the exit code as the error.
pub fn parse<T: clap::Parser>(argv: Vec<OsString>, name: &str, help: &Help) -> Result<T, u8> {
    let mut command = help.apply(T::command(), name, &argv);
    let argv = verbose::normalize(&command, argv);
    let mut matches = command.try_get_matches_from_mut(&argv);
    if matches.as_ref().is_err_and(clap::Error::use_stderr) {
        if let Some(error) = misplaced::pointer(help, &command, &argv) {
            Printer::new(/* quiet */ false, /* plain */ false).error(&error);
            return Err(2);
        }
        let corrected = corrected(&command, argv.clone());
        if corrected != argv {
            matches = help
                .apply(T::command(), name, &corrected)
                .try_get_matches_from(corrected)
                .or(matches);
        }
    }
    let parsed = matches.and_then(|matches| {
        if matches!(matches.try_get_one::<u8>("v"), Ok(Some(1..))) {
            verbose::start_log();
        }
        note_missing_files(&matches);
        T::from_arg_matches(&matches)
    });
    parsed.map_err(|error| {
        // The help and the version go to stdout, and a usage error to stderr. clap quotes the argument that it
        // rejects, which can be a URL with a password. A closed pipe is all that can go wrong here.
        let _ = if error.use_stderr() {
            let text = std::env::args_os()
                .fold(error.render().ansi().to_string(), |text, argument| {
                    base::url::hide_password_of(&argument.to_string_lossy(), &text)
                });
            anstream::stderr().write_all(text.as_bytes())
        } else {
            error.print()
        };
        if error.use_stderr() { 2 } else { 0 }
    })
}

/// A value that should name a file can be an address with a password, and messages repeat such values.
fn note_missing_files(matches: &clap::ArgMatches) {
    for id in matches.ids().map(clap::Id::as_str) {
        if matches.try_get_many::<PathBuf>(id).is_ok()
            && let Ok(Some(values)) = matches.try_get_raw(id)
        {
            for value in values.filter(|value| !Path::new(value).exists()) {
                base::url::note_missing_file(&value.to_string_lossy());
            }
        }
    }
    if let Some((_, subcommand)) = matches.subcommand() {
        note_missing_files(subcommand);
    }
}

/// Rewrites what kubectl accepts and clap does not: flags before an optional subcommand, and a number after a flag
/// whose value is optional.
fn corrected(command: &clap::Command, mut argv: Vec<OsString>) -> Vec<OsString> {
    let flag = |word: &OsString| {
        let word = word.to_str()?;
        let is_named = |it: &&clap::Arg| {
            it.get_long()
                .is_some_and(|long| word == format!("--{long}"))
                || it
                    .get_short()
                    .is_some_and(|short| word == format!("-{short}"))
        };
        command.get_arguments().find(is_named)
    };
    let mut index = 1;
    while let Some(word) = argv.get(index).cloned().filter(|word| word != "--") {
        let number = argv
            .get(index + 1)
            .and_then(|it| it.to_str()?.parse::<u64>().ok());
        match (flag(&word), number) {
            (Some(flag), Some(number)) if flag.is_require_equals_set() => {
                argv.splice(
                    index..=index + 1,
                    [format!("{}={number}", word.display()).into()],
                );
            }
            (Some(flag), _)
                if flag.get_action().takes_values() && !flag.is_require_equals_set() =>
            {
                index += 1
            }
            (None, _)
                if command.find_subcommand(&word).is_some()
                    && command.find_subcommand(&argv[1]).is_none() =>
            {
                argv[1..=index].rotate_right(1);
            }
            _ => {}
        }
        index += 1;
    }
    argv
}

#[cfg(test)]
mod tests {
    use clap::{Arg, Command};

    use super::*;

    fn command() -> Command {
        let watch = Arg::new("watch")
            .long("watch")
            .num_args(0..=1)
            .require_equals(true);
        let context = Arg::new("context")
            .long("context")
            .action(clap::ArgAction::Set);
        Command::new("x")
            .args([watch, context])
            .subcommand(Command::new("top"))
    }

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn flags_may_precede_the_subcommand_and_a_number_may_follow_a_space() {
        for (typed, expected) in [
            ("x --context a top --watch 2", "x top --context a --watch=2"),
            ("x --context top", "x --context top"),
            ("x --watch top", "x top --watch"),
        ] {
            assert_eq!(corrected(&command(), words(typed)), words(expected));
        }
    }
}
