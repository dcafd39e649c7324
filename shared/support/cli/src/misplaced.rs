// SPDX-License-Identifier: Apache-2.0

//! Points to the right command when a rejected command line shows which job the user came for.

use std::ffi::OsString;

use base::error::ShownError;
use base::plugin::Plugin;

use crate::{HEALTH_TASKS, Help, REPLACE_TASKS};

/// The error for `argv`, which `command` has rejected, if another command or flag does that job.
pub(crate) fn pointer(
    help: &Help,
    command: &clap::Command,
    argv: &[OsString],
) -> Option<ShownError> {
    let (other, tasks) = match help.program {
        name if name == Plugin::Health.name() => (Plugin::Replace, REPLACE_TASKS),
        name if name == Plugin::Replace.name() => (Plugin::Health, HEALTH_TASKS),
        _ => return None,
    };
    let word = argv.get(1)?.to_str()?;
    let is_other = tasks.iter().any(|(_, commands)| commands.contains(&word));
    let has = |wanted: &str| {
        let mut words = argv.iter().skip(2).filter_map(|it| it.to_str());
        words.any(|it| it.split('=').next() == Some(wanted))
    };
    let line = |arguments| Plugin::Replace.line(arguments);
    let missing = |typed: &str| ShownError::usage(format!("there is no `{typed}`"));
    let undelete = line("undelete TYPE/NAME --from FILE");
    let restore = |typed: &str| {
        missing(typed)
            .with_hint(format!(
                "to restore a backup, run `{}`",
                line("recover --snapshot FILE")
            ))
            .with_hint(format!(
                "to take only some objects from it, run `{undelete}`"
            ))
    };
    let save = |typed: &str| {
        missing(typed).with_hint(format!("to save a backup, run `{}`", line("snapshot FILE")))
    };
    match word {
        "restore" => Some(restore("restore")),
        "snapshot" if has("restore") => Some(restore("snapshot restore")),
        "recover" if has("--from") => Some(restore("recover --from")),
        "undelete" if has("--snapshot") => Some(
            missing("undelete --snapshot")
                .with_hint(format!("to take objects from a backup, run `{undelete}`")),
        ),
        "backup" => Some(save("backup")),
        "snapshot" if has("save") => Some(save("snapshot save")),
        _ if is_other && command.find_subcommand(word).is_none() => Some(
            ShownError::usage(format!("`{word}` is a command of `{}`", other.name()))
                .with_hint(format!("run `{}`", other.line(word))),
        ),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misplaced_word_leads_to_the_command_for_its_job() {
        let help = Help {
            program: "kubectl etcd-health",
            flags: "",
            tasks: HEALTH_TASKS,
        };
        let command = clap::Command::new("x").subcommand(clap::Command::new("top"));
        let hints = |line: &str| {
            let argv = Vec::from_iter(line.split(' ').map(OsString::from));
            pointer(&help, &command, &argv).map(|it| it.hints().join("\n"))
        };
        for (typed, right) in [
            ("x defrag", "etcd-replace defrag`"),
            ("x restore a.db", "recover --snapshot FILE"),
            ("x snapshot restore a.db", "recover --snapshot FILE"),
            ("x recover --from=a.db", "recover --snapshot FILE"),
            ("x undelete --snapshot a.db", "undelete TYPE/NAME --from"),
            ("x backup", "snapshot FILE"),
            ("x snapshot save a.db", "snapshot FILE"),
        ] {
            assert!(hints(typed).unwrap().contains(right), "{typed}");
        }
        assert!(
            !hints("x undelete --snapshot a.db")
                .unwrap()
                .contains("recover")
        );
        assert!(hints("x top").is_none() && hints("x typo").is_none());
    }
}
