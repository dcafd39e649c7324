// SPDX-License-Identifier: Apache-2.0

use std::ffi::{OsStr, OsString};
use std::fmt::Write as _;

use clap::Command;
use clap_complete::CompletionCandidate;

/// cobra's `ShellCompDirectiveNoFileComp`: do not fall back to file names.
const NO_FILES: u8 = 4;
/// cobra's `ShellCompDirectiveNoSpace`: do not append a space.
const NO_SPACE: u8 = 2;

/// The id of a placeholder candidate that enables the shell's file completion.
const SHELL_FILES: &str = "the shell's own file names";

/// Delegates the completion of a path to the shell.
pub(super) fn shell_files(_: &OsStr) -> Vec<CompletionCandidate> {
    vec![CompletionCandidate::new("").id(Some(SHELL_FILES.to_owned()))]
}

/// Completes `words` in cobra's protocol: one `CANDIDATE<tab>DESCRIPTION` per line, and then
/// `:DIRECTIVE`. A failure gives no candidates, so that no error appears at the prompt.
pub fn complete(mut command: Command, words: &[OsString]) -> String {
    let mut args = vec![OsString::from(command.get_name())];
    args.extend_from_slice(words);
    if words.is_empty() {
        args.push(OsString::new());
    }
    let at = args.len() - 1;
    let word = args
        .last()
        .map(|word| word.to_string_lossy().into_owned())
        .unwrap_or_default();
    let directory = std::env::current_dir().ok();
    let candidates = clap_complete::engine::complete(&mut command, args, at, directory.as_deref());
    render(&candidates.unwrap_or_default(), &word)
}

fn render(candidates: &[CompletionCandidate], word: &str) -> String {
    // After `--flag=`, shells expect only the value.
    let flag_length = match word.find('=') {
        Some(at) if word.starts_with('-') => at + 1,
        _ => 0,
    };
    let prefix = word.get(..flag_length).unwrap_or_default();
    let mut text = String::new();
    let mut directive = NO_FILES;
    for candidate in candidates.iter().filter(|one| !one.is_hide_set()) {
        if candidate.get_id().is_some_and(|id| id == SHELL_FILES) {
            directive &= !NO_FILES;
            continue;
        }
        let value = candidate.get_value().to_string_lossy();
        let value = value.strip_prefix(prefix).unwrap_or(&value);
        let is_flag = value.starts_with('-') && prefix.is_empty();
        // Offer flags only after a dash, so that they do not hide subcommands and names.
        let breaks_the_line = value.chars().any(char::is_control);
        if value.is_empty() || breaks_the_line || (is_flag && !word.starts_with('-')) {
            continue;
        }
        if value.ends_with(['/', '=', ':']) {
            directive |= NO_SPACE;
        }
        text.push_str(value);
        let help = candidate.get_help().map(ToString::to_string);
        if let Some(line) = help.as_deref().and_then(|help| help.lines().next()) {
            let _ = write!(text, "\t{}", line.trim().replace('\t', " "));
        }
        text.push('\n');
    }
    let _ = writeln!(text, ":{directive}");
    text
}

#[cfg(test)]
mod tests {
    use clap::{Arg, Command, ValueHint};
    use clap_complete::ArgValueCandidates;

    use super::*;
    use crate::completion::attach;

    fn answered(words: &[&str]) -> String {
        let command = Command::new("tool")
            .bin_name("kubectl tool")
            .disable_help_subcommand(true)
            .arg(Arg::new("context").long("context").help("The context").add(
                ArgValueCandidates::new(|| {
                    vec![CompletionCandidate::new("prod").help(Some("one\ntwo".into()))]
                }),
            ))
            .arg(Arg::new("secret").long("secret").hide(true))
            .arg(Arg::new("file").long("file").value_hint(ValueHint::AnyPath))
            .subcommand(Command::new("logs").about("Diagnose a log"));
        let words: Vec<OsString> = words.iter().map(OsString::from).collect();
        complete(attach(command, &|_| None), &words)
    }

    #[test]
    fn files_are_left_to_the_shell_hidden_ones_and_those_below_a_tilde_too() {
        for words in [&["--file", ""][..], &["--file", "~/.ku"], &["--file=~/.ku"]] {
            assert_eq!(answered(words), ":0\n", "{words:?}");
        }
    }

    #[test]
    fn subcommands_stand_without_flags() {
        assert_eq!(answered(&[""]), "logs\tDiagnose a log\n:4\n");
        assert_eq!(answered(&[]), answered(&[""]));
    }

    #[test]
    fn flags_come_with_their_description_and_hidden_ones_stay_hidden() {
        assert_eq!(answered(&["--con"]), "--context\tThe context\n:4\n");
        assert!(!answered(&["--"]).contains("secret"));
    }

    #[test]
    fn a_value_is_bare_in_both_spellings() {
        assert_eq!(answered(&["--context", "p"]), "prod\tone\n:4\n");
        assert_eq!(answered(&["--context=p"]), "prod\tone\n:4\n");
        assert_eq!(answered(&["--context=x"]), ":4\n");
    }

    #[test]
    fn nonsense_yields_nothing() {
        assert_eq!(answered(&["--nothing", "--", "x", "y"]), ":4\n");
    }
}
