// SPDX-License-Identifier: Apache-2.0
//! Attaches dynamic completion candidates to the arguments of a clap command.

use clap::{Command, ValueHint};
use clap_complete::{ArgValueCandidates, ArgValueCompleter};

/// Adds the candidates that `candidates_for` returns to each argument of a command and its subcommands. Paths
/// are left to the shell, which handles `~`, hidden files and quoting.
pub fn attach(
    command: Command,
    candidates_for: &dyn Fn(&str) -> Option<ArgValueCandidates>,
) -> Command {
    command
        .mut_args(|arg| match candidates_for(arg.get_id().as_str()) {
            Some(candidates) => arg.add(candidates),
            None if matches!(
                arg.get_value_hint(),
                ValueHint::AnyPath | ValueHint::FilePath | ValueHint::DirPath
            ) =>
            {
                arg.add(ArgValueCompleter::new(super::complete::shell_files))
            }
            None => arg,
        })
        .mut_subcommands(|subcommand| attach(subcommand, candidates_for))
}
