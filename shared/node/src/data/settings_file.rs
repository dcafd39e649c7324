// SPDX-License-Identifier: Apache-2.0

//! Replaces etcd's `--config-file` on a node, and keeps the old one as `PATH.before-STAMP`.

use machine::HELPER_INPUT;
use node_helper::{Kind, Outcome};

use super::names;
use crate::NodeError;
use crate::transport::{HelperRunner, check};

/// Atomically replaces etcd's config file with `text`, keeping its owner and mode. Returns the path of
/// the backup.
pub async fn replace_settings_file(
    runner: &dyn HelperRunner,
    path: &str,
    text: &str,
    stamp: &str,
) -> Result<String, NodeError> {
    let backup_path = names::aside(path, stamp);
    let lines = check(
        runner.place(),
        runner
            .run(&["stat", path, "--", "stat", &backup_path], None)
            .await?,
    )?;
    let kind_of = |wanted: &str| {
        lines.iter().find_map(|line| match line {
            Outcome::Stat(stat) if stat.path == wanted => Some(stat.kind),
            _ => None,
        })
    };
    if kind_of(path) != Some(Kind::File) {
        return Err(NodeError::Unexpected {
            place: runner.place().to_owned(),
            why: format!("\"{path}\" is not a regular file"),
        });
    }
    // If an interrupted run made a backup, that one has the original content.
    if kind_of(&backup_path) == Some(Kind::Absent) {
        // The backup is also written atomically, so that a partial one is never mistaken for the
        // original.
        let args = [
            "write",
            &backup_path,
            "--from",
            path,
            "--like",
            path,
            "--new",
        ];
        let lines = runner.run(&args, None).await?;
        check(runner.place(), lines)?;
    }
    let args = ["write", path, "--from", HELPER_INPUT];
    let lines = runner.run(&args, Some(text.as_bytes())).await?;
    check(runner.place(), lines)?;
    Ok(backup_path)
}
