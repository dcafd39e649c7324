// SPDX-License-Identifier: Apache-2.0

//! Lays out the help. `-h` is an extract of `--help` that fits on one screen.

use std::ffi::OsString;

use base::wrap::TextWidth;
use clap::{Arg, Command};

use crate::output::Style;

const COLUMNS: usize = 80;
const HEAD: &str = "{about}\n\n{usage-heading} {usage}\n";

/// What a program's `-h` shows, beside the first two examples of each command.
pub struct Help {
    /// The program's name in its examples, which is replaced with the name that it was invoked by.
    pub program: &'static str,
    /// The long names of the usual flags, separated by spaces. Each command shows those that it has.
    pub flags: &'static str,
    /// Each task, with the names of its subcommands. Only `--help` lists the other subcommands.
    pub tasks: Tasks,
}

type Tasks = &'static [(&'static str, &'static [&'static str])];

pub const HEALTH_TASKS: Tasks = &[
    ("Look closer", &["preflight", "top", "explain"]),
    ("Check saved files", &["logs", "db", "diff"]),
];

pub const REPLACE_TASKS: Tasks = &[
    (
        "Repair",
        &[
            "repair", "node", "restart", "stop", "remove", "recover", "salvage", "undelete",
        ],
    ),
    (
        "Maintain and practice",
        &["defrag", "move-leader", "snapshot", "rehearse"],
    ),
    (
        "Follow up on a run",
        &["status", "resume", "rollback", "history", "cleanup"],
    ),
];

impl Help {
    pub(crate) fn apply(&self, command: Command, name: &str, argv: &[OsString]) -> Command {
        let command = self
            .rename_examples(command, name)
            .bin_name(name.to_owned());
        if !argv.iter().any(|word| word == "--help" || word == "help") {
            return self.shorten(command);
        }
        // clap cannot combine a custom list of subcommands with the headings of a command's own flags.
        if !command.is_subcommand_required_set() {
            return command;
        }
        let is_other = |name: &str| self.tasks.iter().all(|(_, names)| !names.contains(&name));
        let lists = self.by_task(&command) + &subcommands("Other", &command, is_other);
        let heading = Style::Heading.paint("Options:");
        command.help_template(format!(
            "{HEAD}\n{lists}\n{heading}\n{{options}}{{after-help}}"
        ))
    }

    fn rename_examples(&self, command: Command, name: &str) -> Command {
        let examples = match command.get_after_help() {
            Some(text) => text.to_string().replace(self.program, name),
            // Only the completion commands have none, because all programs share them.
            None => format!("Examples:\n  {name} completion install\n  {name} completion bash"),
        };
        command
            .after_help(examples)
            .mut_subcommands(|child| self.rename_examples(child, name))
    }

    fn by_task(&self, command: &Command) -> String {
        let tasks = self.tasks.iter();
        tasks
            .map(|(task, names)| subcommands(task, command, |name| names.contains(&name)))
            .collect()
    }

    fn shorten(&self, command: Command) -> Command {
        let mut commands = self.by_task(&command);
        if commands.is_empty() {
            commands = subcommands("Commands", &command, |_| true);
        }
        let find = |name| {
            command
                .get_arguments()
                .find(|flag| flag.get_long() == Some(name))
        };
        let usual = command
            .get_positionals()
            .chain(self.flags.split(' ').filter_map(find));
        let mut options = Style::Heading.paint("Options:") + "\n";
        // Elsewhere, this flag selects an application's etcd, which few users have.
        let namespace = find("namespace").filter(|_| command.get_name() == "undelete");
        let usual = usual.chain(namespace);
        options.extend(usual.filter(|flag| !flag.is_hide_set()).map(option));
        options += &row("-v", 24, "Log requests, commands and decisions to stderr");
        options += &row("--help", 24, "Show the full help");

        let text = command.get_after_help().unwrap_or_default().to_string();
        // The heading is followed by a comment and a command for each example.
        let mut examples: Vec<_> = text
            .lines()
            .filter(|line| !line.is_empty())
            .take(5)
            .collect();
        if let Some(codes) = text.lines().find(|line| line.starts_with("Exit codes: ")) {
            examples.extend(["", codes]);
        }
        let parts = [HEAD, &commands, &options, &examples.join("\n")];
        let template = parts.join("\n").replace("\n\n\n", "\n\n");
        command
            .help_template(template)
            .mut_subcommands(|child| self.shorten(child))
    }
}

fn subcommands(heading: &str, command: &Command, is_listed: impl Fn(&str) -> bool) -> String {
    let rows: String = (command.get_subcommands())
        .filter(|child| is_listed(child.get_name()))
        .map(|child| {
            row(
                child.get_name(),
                14,
                &child.get_about().unwrap_or_default().to_string(),
            )
        })
        .collect();
    if rows.is_empty() {
        return rows;
    }
    format!("{}\n{rows}", Style::Heading.paint(format!("{heading}:")))
}

fn option(flag: &Arg) -> String {
    let mut label = Vec::from_iter(flag.get_short().map(|short| format!("-{short},")));
    label.extend(flag.get_long().map(|long| format!("--{long}")));
    let mut text = flag.get_help().unwrap_or_default().to_string();
    if flag.get_action().takes_values() && !flag.is_require_equals_set() {
        label.extend(
            flag.get_value_names()
                .into_iter()
                .flatten()
                .map(ToString::to_string),
        );
        for (index, value) in flag.get_possible_values().iter().enumerate() {
            text += if index == 0 { ": " } else { ", " };
            text += value.get_name();
        }
    }
    row(&label.join(" "), 24, &text)
}

fn row(label: &str, width: usize, text: &str) -> String {
    let lines = TextWidth::new(Some(COLUMNS)).wrap(text, width + 4);
    let text = lines.join(&format!("\n    {:width$}", ""));
    format!("  {label:width$}  {text}\n")
}
