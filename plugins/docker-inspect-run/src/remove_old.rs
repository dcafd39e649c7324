// SPDX-License-Identifier: Apache-2.0
//! Implements `--remove-old` as a separate action.

use base::error::ShownError;
use cli::output::{Printer, Steps};
use containers::recreate::removable_old_versions;

use crate::args::{Cli, Format};
use crate::recreate::check_files;
use crate::{ask, gather, signals};

/// `--remove-old` without `--recreate`: removes the stopped containers that earlier runs kept.
pub async fn remove_old(cli: &Cli, printer: Printer) -> Result<(), ShownError> {
    if has_unrelated_flags(cli)? {
        return Err(
            ShownError::usage("--remove-old cannot be combined with these flags")
                .with_hint("run `--remove-old` separately, or add `--recreate`"),
        );
    }
    if cli.input.containers.is_empty() {
        return Err(ShownError::usage("--remove-old requires a container name"));
    }
    let engine = gather::engine(&cli.engine)?;
    let warn = |text: &str| printer.warning(text);
    let names = removable_old_versions(&engine, &cli.input.containers, &warn).await?;
    if names.is_empty() {
        printer.note("there is no old container to remove");
        return Ok(());
    }
    for name in &names {
        check_files(&engine, name, name, cli, printer).await?;
    }
    if !cli.act.yes {
        let stop = signals::stop_on_signal(Steps::new(printer));
        ask::confirm(&format!("Remove {}?", names.join(", ")), printer, &stop).await?;
    }
    for name in names {
        let (with_volumes, force) = (false, false);
        engine.remove_container(&name, with_volumes, force).await?;
        printer.data(&format!("container/{name} removed"));
    }
    Ok(())
}

/// Whether the command line has options that `--remove-old` would silently ignore.
fn has_unrelated_flags(cli: &Cli) -> Result<bool, ShownError> {
    let output = &cli.output;
    Ok(!cli.change.changes()?.is_empty()
        || cli.act.diff.is_some()
        || cli.input.all
        || cli.input.file.is_some()
        || cli.input.image_file.is_some()
        || output.output != Format::Shell
        || output.oneline
        || output.create
        || output.fresh_volumes
        || output.redact
        || output.strict)
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn flags_that_would_be_ignored_are_detected() {
        let has_unrelated = |words: &[&str]| {
            let words = [&["x", "--remove-old", "web"], words].concat();
            has_unrelated_flags(&Cli::parse_from(words)).is_ok_and(|has_unrelated| has_unrelated)
        };
        assert!(!has_unrelated(&[]) && !has_unrelated(&["--yes", "--quiet"]));
        for words in [
            &["--diff", "other"][..],
            &["--set-arg", "a=b"],
            &["-o", "json"],
            &["--name", "new"],
        ] {
            assert!(has_unrelated(words), "{words:?}");
        }
    }
}
