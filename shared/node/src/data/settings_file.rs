// SPDX-License-Identifier: Apache-2.0

//! Replaces etcd's `--config-file` on a node, and keeps the old one as `PATH.before-STAMP`.

use machine::HELPER_INPUT;
use node_helper::{Kind, Outcome};

use super::names;
use crate::NodeError;
use crate::transport::{HelperRunner, ensure_success};

/// Atomically replaces etcd's config file with `text`, keeping its owner and mode. Returns the path of
/// the backup.
pub async fn replace_settings_file(
    runner: &dyn HelperRunner,
    path: &str,
    text: &str,
    stamp: &str,
) -> Result<String, NodeError> {
    let backup_path = names::set_aside_path(path, stamp);
    let lines = ensure_success(
        runner.description(),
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
            place: runner.description().to_owned(),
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
        ensure_success(runner.description(), lines)?;
    }
    let args = ["write", path, "--from", HELPER_INPUT];
    let lines = runner.run(&args, Some(text.as_bytes())).await?;
    ensure_success(runner.description(), lines)?;
    Ok(backup_path)
}
