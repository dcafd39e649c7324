// SPDX-License-Identifier: Apache-2.0

//! The flag `-v`, which prints the events of [`base::log`].

use std::ffi::OsString;

use clap::Command;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt;
use tracing_subscriber::layer::SubscriberExt as _;

pub fn start_log() {
    let lines = fmt::layer()
        .with_writer(std::io::stderr)
        // Reporting a closed stderr would panic.
        .log_internal_errors(false)
        .with_timer(fmt::time::uptime())
        .with_target(false)
        .with_level(false);
    let ours = Targets::new().with_target(base::log::TARGET, LevelFilter::DEBUG);
    let subscriber = tracing_subscriber::registry().with(lines).with(ours);
    // This only fails if the log has already been started.
    let _ = tracing::subscriber::set_global_default(subscriber);
}

/// Rewrites kubectl's `-v6` and `-v 6` as `-v=6`. If clap accepted them, it would also take the name in
/// `-v NAME` for a level.
pub fn normalize(command: &Command, mut argv: Vec<OsString>) -> Vec<OsString> {
    let level = |word: &str| word.parse::<u8>().ok().filter(|level| *level <= 10);
    let takes_any_value = |name: &str| {
        let mut flags = command.get_arguments();
        flags.any(|flag| flag.is_allow_hyphen_values_set() && flag.get_long() == Some(name))
    };
    let mut index = 1;
    while let Some(word) = argv.get(index).filter(|word| *word != "--") {
        let word = word.to_string_lossy().into_owned();
        let next = argv.get(index + 1).and_then(|next| level(next.to_str()?));
        if word.strip_prefix("--").is_some_and(takes_any_value) {
            index += 1;
        } else if let Some(level) = word.strip_prefix("-v").and_then(level) {
            argv[index] = format!("-v={level}").into();
        } else if let ("-v" | "--v", Some(level)) = (word.as_str(), next) {
            argv.splice(index..=index + 1, [format!("-v={level}").into()]);
        }
        index += 1;
    }
    // Where the subcommand is optional, clap accepts no flag before it.
    if let [_, flag, next, ..] = &argv[..]
        && let Some("-v" | "-vv" | "--v" | "--verbose") = flag.to_string_lossy().split('=').next()
        && command.find_subcommand(next).is_some()
    {
        argv.swap(1, 2);
    }
    argv
}

#[test]
fn values_and_names_are_not_rewritten() {
    let flag = clap::Arg::new("a").long("arg").allow_hyphen_values(true);
    let words = "x --arg -v6 --arg -v 6 -v 123 -- -v6".split(' ');
    let argv: Vec<_> = words.map(OsString::from).collect();
    assert_eq!(normalize(&Command::new("x").arg(flag), argv.clone()), argv);
}
