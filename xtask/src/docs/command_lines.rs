// SPDX-License-Identifier: Apache-2.0

//! Checks that the command lines in the Markdown pages and in the help are accepted.

use clap::error::ErrorKind;
use clap::{Command, CommandFactory as _};

use super::links::markdown_pages;

fn programs() -> [(&'static str, Command); 5] {
    [
        ("kubectl etcd-health", kubectl_etcd_health::command()),
        ("./kubectl-etcd_health", kubectl_etcd_health::command()),
        ("kubectl etcd-replace", kubectl_etcd_replace::command()),
        ("docker-inspect-run", docker_inspect_run::command()),
        ("cargo xtask", crate::Xtask::command()),
    ]
}

/// Returns the parser's message if `line` runs one of our programs with arguments that it rejects.
/// A sentence can name a command without its required arguments, but an example must be complete.
fn rejection(line: &str, is_example: bool) -> Option<String> {
    let names = ["kubectl", "docker-inspect-run", "xtask"];
    if !names.iter().any(|name| line.contains(name)) {
        return None;
    }
    programs().into_iter().find_map(|(name, command)| {
        let (before, arguments) = line.split_once(&format!("{name} "))?;
        let starts_command =
            |word: &str| ["$", "|", "&&", "sudo"].contains(&word) || word.contains('=');
        if !before.split_whitespace().last().is_none_or(starts_command) {
            return None;
        }
        let Some(words) = shlex::split(arguments) else {
            return Some(format!("{line}: a quote is not closed"));
        };
        let words = (words.iter().map(String::as_str))
            .take_while(|word| !["|", ">", "<", "&&", "2>&1"].contains(word))
            .map(|word| match word {
                "N" => "1",
                "SIZE" => "4GiB",
                // The parser checks that these files exist.
                word if word.ends_with(".db") || word.ends_with("/etcdutl") => env!("CARGO"),
                // The output of `--version` starts with the command's name.
                env!("CARGO_PKG_VERSION") => "--version",
                word => word,
            });
        let error = (command.try_get_matches_from([name].into_iter().chain(words))).err()?;
        match error.kind() {
            ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => None,
            ErrorKind::MissingRequiredArgument
            | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
                if !is_example =>
            {
                None
            }
            _ => Some(format!("{line}: {error}")),
        }
    })
}

fn rejections_in_example(text: &str) -> Vec<String> {
    let text = text.replace("\\\n", " ");
    let lines = text.lines();
    lines.filter_map(|line| rejection(line, true)).collect()
}

fn rejections_in_markdown(text: &str) -> Vec<String> {
    let blocks = text.split("```").skip(1).step_by(2);
    let prose = text.split("```").step_by(2);
    let spans = prose.flat_map(|part| part.split('`').skip(1).step_by(2));
    let in_spans = spans.filter_map(|span| rejection(span, false));
    let in_blocks = blocks.flat_map(rejections_in_example);
    in_blocks.chain(in_spans).collect()
}

#[test]
fn every_command_line_in_the_docs_parses() {
    let rejected: Vec<_> = markdown_pages()
        .iter()
        .flat_map(|page| rejections_in_markdown(&std::fs::read_to_string(page).unwrap()))
        .collect();
    assert!(rejected.is_empty(), "{}", rejected.join("\n"));
}

#[test]
fn every_example_in_the_help_parses() {
    for (_, program) in programs() {
        let commands = program.get_subcommands().chain([&program]);
        for examples in commands.filter_map(Command::get_after_help) {
            let rejected = rejections_in_example(&examples.to_string());
            assert!(rejected.is_empty(), "{}", rejected.join("\n"));
        }
    }
}

#[test]
fn a_wrong_flag_and_an_incomplete_example_are_noticed() {
    let page = "`kubectl etcd-health db` and `cargo xtask demo --typo`\n\
                ```sh\ntrue | sudo kubectl etcd-health db # no path\n```";
    assert_eq!(rejections_in_markdown(page).len(), 2);
}
