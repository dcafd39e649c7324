// SPDX-License-Identifier: Apache-2.0

//! The help of every command, and the spellings of `-v`.

use clap::Command;

use crate::delivery::support::programs;
use crate::delivery::understood::{is_understood, trees};

/// Runs a program in an empty home directory, and returns its stdout and stderr.
fn run(line: &str) -> [String; 2] {
    let line = line.replace("kubectl etcd-", "kubectl-etcd_");
    let words: Vec<_> = line.split(' ').collect();
    let home = tempfile::tempdir().expect("a folder");
    let mut command = std::process::Command::new(programs().join(words[0]));
    command
        .env_clear()
        .env("HOME", home.path())
        .env("COLUMNS", "80");
    let output = command.args(&words[1..]).output().expect("a program");
    [output.stdout, output.stderr]
        .map(|text| String::from_utf8_lossy(&text).replace("kubectl-etcd_", "kubectl etcd-"))
}

#[test]
fn the_short_help_fits_a_screen_and_the_long_help_has_everything() {
    for (name, tree) in trees() {
        if !name.starts_with("sudo") {
            check_help(name, &tree);
        }
    }
}

fn check_help(name: &str, command: &Command) {
    let [[short, _], [long, _]] = ["-h", "--help"].map(|flag| run(&format!("{name} {flag}")));
    assert!(short.lines().count() <= 35, "{short}");
    assert!(short.lines().all(|line| line.len() <= 80), "{short}");
    let purpose = command.get_about().expect("a purpose").to_string();
    assert!(short.starts_with(&purpose), "{short}");
    let examples = |text: &str| {
        let lines = text.lines().skip_while(|line| *line != "Examples:");
        let parts = lines.flat_map(|line| line.split('|')).map(str::trim);
        parts
            .filter(|part| is_understood(part) || *part == name)
            .count()
    };
    assert_eq!(examples(&short), 2, "{short}");
    assert!(
        command
            .get_after_help()
            .is_none_or(|all| examples(&all.to_string()) >= 2)
    );
    let flags = command.get_arguments().filter(|flag| !flag.is_hide_set());
    for flag in flags.filter_map(clap::Arg::get_long) {
        assert!(long.contains(&format!("--{flag}")), "{name} --{flag}");
    }
    for child in command.get_subcommands() {
        let row = format!("\n  {} ", child.get_name());
        let is_rare = ["plan", "completion"].contains(&child.get_name());
        assert!(
            long.contains(&row) && (is_rare || short.contains(&row)),
            "{row}"
        );
        check_help(&format!("{name} {}", child.get_name()), child);
    }
}

#[test]
fn every_spelling_of_the_verbose_flag_works() {
    for flag in ["-v", "-vv", "-v=6", "--v=6", "-v6", "-v 6", "--v 6", "-v=0"] {
        for command in ["health _", "health _ top", "replace status _"] {
            // Without any endpoints, this fails before it connects.
            let line = format!("kubectl etcd-{command} --via endpoints").replace('_', flag);
            let [_, log] = run(&line);
            let is_logged = log.contains("access method: endpoints");
            assert_eq!(is_logged, flag != "-v=0", "{line}: {log}");
        }
    }
}
