// SPDX-License-Identifier: Apache-2.0

//! Combines commands so that they are safe to paste together.

use base::shell::quote;

/// Joins commands into one, with a line for each. A shell reads all of it before it runs the first
/// command, and stops at the first that fails. No command may contain a bare `;` or `||`.
pub fn chain(commands: impl IntoIterator<Item = String>) -> String {
    Vec::from_iter(commands).join(" &&\n")
}

/// Aligns the later lines of a chain with its first line, which starts at `column`.
pub fn indented(command: &str, column: usize) -> String {
    command.replace(" &&\n", &format!(" &&\n{:column$}", ""))
}

/// Formats one step of a numbered list: its text, and then its commands indented by five columns.
pub fn step(text: &str, commands: impl IntoIterator<Item = String>) -> String {
    format!("{text}\n     {}", indented(&chain(commands), 5))
}

/// Like [`chain`], for a list that can be empty.
pub fn chain_if_any(commands: Vec<String>) -> Option<String> {
    (!commands.is_empty()).then(|| chain(commands))
}

/// Returns one command that runs `lines` and stops at the first that fails.
pub fn bash(lines: &[String]) -> String {
    format!("bash -ec {}", quote(&lines.join("; ")))
}
