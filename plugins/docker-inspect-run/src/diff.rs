// SPDX-License-Identifier: Apache-2.0
//! Implements `--diff`.

use base::error::ShownError;
use cli::output::Printer;
use containers::inspect::{InspectSource, diff, edit_container};

use crate::args::Cli;
use crate::{gather, new_image};

/// Applies the requested changes to a container's settings, and compares them with the container
/// named `other`. Without `other`, compares the original with what the command would create.
pub async fn show(
    cli: &Cli,
    other: Option<&str>,
    sources: Vec<InspectSource>,
    printer: Printer,
) -> Result<(), ShownError> {
    let mut sources = sources.into_iter();
    let (Some(source), None) = (sources.next(), sources.next()) else {
        return Err(ShownError::usage(
            "--diff requires exactly one container to compare",
        ));
    };
    let changes = cli.change.changes()?;
    let original = source.clone();
    let mut edited = edit_container(source, &changes, cli.output.fresh_volumes)?;
    if changes.image.is_some() && !gather::reads_saved_output(&cli.input) {
        let engine = gather::engine(&cli.engine)?;
        new_image::apply(&engine, &mut edited, &changes, printer).await?;
    }
    let lines = match other {
        Some(other) => {
            let other_container = gather::diff_target(cli, &original, other).await?;
            diff(&edited.source, &other_container)
                .into_iter()
                .map(|difference| difference.line)
                .collect()
        }
        None => edited.differences_from(&original, cli.output.fresh_volumes),
    };
    if lines.is_empty() {
        printer.note("no difference");
    } else {
        printer.raw_data(&lines.join("\n"));
    }
    Ok(())
}
