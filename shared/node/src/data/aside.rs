// SPDX-License-Identifier: Apache-2.0

//! Sets a member's data aside, which means renaming it to `PATH.before-STAMP` so that etcd starts
//! without it. The stamp is a timestamp such as `20261122T101530Z`.

use jiff::Timestamp;
use node_helper::{Kind, Outcome};

use super::names;
use super::places::DataPaths;
use crate::NodeError;
use crate::transport::{HelperRunner, ensure_success};

/// Renames the member's data in place. Returns the old and new paths, including those that an
/// interrupted run had already renamed.
pub async fn set_aside(
    runner: &dyn HelperRunner,
    paths: &DataPaths,
    stamp: &str,
) -> Result<Vec<(String, String)>, NodeError> {
    let mut renames = Vec::new();
    for path in paths.dirs_to_set_aside() {
        let mut to = names::set_aside_path(&path, stamp);
        let copy = paths.aside_dir.as_ref().map(|aside| aside.copy_path(stamp));
        let mut args = vec!["stat", &path, "--", "stat", &to];
        if let Some(copy) = &copy {
            args.extend(["--", "stat", copy]);
        }
        let lines = ensure_success(runner.description(), runner.run(&args, None).await?)?;
        let is_absent = |wanted: &str| {
            lines.iter().any(|line| {
                matches!(line, Outcome::Stat(stat)
                    if stat.path == wanted && stat.kind == Kind::Absent)
            })
        };
        let is_taken = !is_absent(&to) || copy.as_ref().is_some_and(|copy| !is_absent(copy));
        if !is_absent(&path) && is_taken {
            // An interrupted run has used this stamp, and new data has appeared since. It gets a new stamp.
            to = names::set_aside_path(&path, &base::stamp::stamp(Timestamp::now()));
        }
        if !is_absent(&path) {
            let lines = runner.run(&["rename", &path, &to], None).await?;
            ensure_success(runner.description(), lines)?;
        }
        renames.push((path, to));
    }
    Ok(renames)
}

/// Permanently removes something that was set aside. The helper refuses any other path.
pub async fn remove_aside(runner: &dyn HelperRunner, path: &str) -> Result<(), NodeError> {
    let lines = runner.run(&["remove-aside", path], None).await?;
    ensure_success(runner.description(), lines).map(drop)
}
