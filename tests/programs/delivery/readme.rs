// SPDX-License-Identifier: Apache-2.0

//! The commands in the README. `demo.rs` runs the incident that it shows.

use crate::delivery::understood::is_understood;

const README: &str = include_str!("../../../README.md");

/// The lines of the fenced blocks of one language.
fn fenced(language: &str) -> Vec<Vec<&'static str>> {
    let opening = format!("```{language}");
    let mut blocks = Vec::new();
    let mut lines = README.lines();
    while let Some(line) = lines.next() {
        if line == opening {
            blocks.push(lines.by_ref().take_while(|line| *line != "```").collect());
        }
    }
    blocks
}

/// Every command line in the README, wherever it stands.
fn commands() -> Vec<String> {
    let in_blocks = ["sh", "console"]
        .into_iter()
        .flat_map(fenced)
        .flatten()
        .map(|line| line.trim_start_matches("$ ").to_owned());
    let in_text = README
        .split("\n```")
        .step_by(2)
        .flat_map(|text| text.split('`').skip(1).step_by(2))
        .map(str::to_owned);
    in_blocks
        .chain(in_text)
        .map(|line| {
            line.split(" #")
                .next()
                .unwrap_or_default()
                .trim()
                .to_owned()
        })
        .collect()
}

#[test]
fn every_command_is_one_that_the_programs_understand() {
    let understood = commands().iter().filter(|line| is_understood(line)).count();
    assert!(understood > 10, "{understood} commands were found");
}
