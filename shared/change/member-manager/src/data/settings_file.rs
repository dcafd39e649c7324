// SPDX-License-Identifier: Apache-2.0

//! Replaces etcd's `--config-file` on a node, and keeps the old one as `PATH.before-STAMP`.

use node_helper::{Command, Kind, Reply as _};

use super::names;
use crate::NodeError;
use crate::transport::HelperRunner;

/// Atomically replaces etcd's config file with `text`, keeping its owner and mode. Returns the path of
/// the backup.
pub async fn replace_settings_file(
    runner: &dyn HelperRunner,
    path: &str,
    text: &str,
    stamp: &str,
) -> Result<String, NodeError> {
    let backup = names::set_aside_path(path, stamp);
    let lines = runner
        .query(Command::stat(path).then(Command::stat(&backup)))
        .await?;
    let kind_of = |path: &str| lines.kind(path);
    if kind_of(path) != Some(Kind::File) {
        let why = format!("\"{path}\" is not a regular file");
        return Err(NodeError::unexpected(runner.description(), why));
    }
    // If an interrupted run made a backup, that one has the original content.
    if kind_of(&backup) == Some(Kind::Absent) {
        // The backup is also written atomically, so that a partial one is never mistaken for the original.
        runner
            .execute(Command::copy(path, &backup).like(path).if_new())
            .await?;
    }
    runner
        .execute(Command::write(path, text.as_bytes()))
        .await?;
    Ok(backup)
}
