// SPDX-License-Identifier: Apache-2.0
//! Answers a completion request in the format of cobra, the Go library behind kubectl and docker.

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
    let cursor_index = args.len() - 1;
    let word = args[cursor_index].to_string_lossy().into_owned();
    let directory = std::env::current_dir().ok();
    let candidates =
        clap_complete::engine::complete(&mut command, args, cursor_index, directory.as_deref());
    render(&candidates.unwrap_or_default(), &word)
}

/// Formats the candidates for `word`, the incomplete word at the cursor.
fn render(candidates: &[CompletionCandidate], word: &str) -> String {
    // After `--flag=`, shells expect only the value.
    let flag_prefix = match word.find('=') {
        Some(index) if word.starts_with('-') => &word[..=index],
        _ => "",
    };
    let mut text = String::new();
    let mut directive = NO_FILES;
    for candidate in candidates.iter().filter(|item| !item.is_hide_set()) {
        if candidate.get_id().is_some_and(|id| id == SHELL_FILES) {
            directive &= !NO_FILES;
            continue;
        }
        let value = candidate.get_value().to_string_lossy();
        let value = value.trim_prefix(flag_prefix);
        // Offer flags only after a dash, so that they do not hide subcommands and names.
        let is_unwanted_flag = value.starts_with('-') && !word.starts_with('-');
        if value.is_empty() || value.chars().any(char::is_control) || is_unwanted_flag {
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

    fn completions(words: &[&str]) -> String {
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
    fn path_completion_is_left_to_the_shell() {
        for words in [&["--file", ""][..], &["--file", "~/.ku"], &["--file=~/.ku"]] {
            assert_eq!(completions(words), ":0\n", "{words:?}");
        }
    }

    #[test]
    fn an_empty_word_offers_subcommands_but_no_flags() {
        assert_eq!(completions(&[""]), "logs\tDiagnose a log\n:4\n");
        assert_eq!(completions(&[]), completions(&[""]));
    }

    #[test]
    fn flags_come_with_their_description_and_hidden_ones_stay_hidden() {
        assert_eq!(completions(&["--con"]), "--context\tThe context\n:4\n");
        assert!(!completions(&["--"]).contains("secret"));
    }

    #[test]
    fn values_are_offered_without_the_flag_prefix() {
        assert_eq!(completions(&["--context", "p"]), "prod\tone\n:4\n");
        assert_eq!(completions(&["--context=p"]), "prod\tone\n:4\n");
        assert_eq!(completions(&["--context=x"]), ":4\n");
    }

    #[test]
    fn invalid_arguments_give_no_candidates() {
        assert_eq!(completions(&["--nothing", "--", "x", "y"]), ":4\n");
    }
}
