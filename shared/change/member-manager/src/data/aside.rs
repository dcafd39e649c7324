// SPDX-License-Identifier: Apache-2.0

//! Sets a member's data aside, which means renaming it to `PATH.before-STAMP` so that etcd starts
//! without it. The stamp is a timestamp such as `20261122T101530Z`.

use jiff::Timestamp;
use node_helper::{Command, Kind, Outcome, Reply as _};
use planner::{Refusal, RefusalId};

use super::layout::DataPaths;
use super::names;
use crate::transport::{HelperRunner, ensure_success};
use crate::{Leftover, NodeError};

/// The Linux error number with which the helper reports a mount.
const EXDEV: i32 = 18;

/// Renames the member's data in place. Returns the old and new paths, including those that an
/// interrupted run had already renamed.
pub async fn set_aside(
    runner: &dyn HelperRunner,
    paths: &DataPaths,
    stamp: &str,
) -> Result<Vec<(String, String)>, NodeError> {
    let mut renames = Vec::new();
    for path in paths.dirs_to_set_aside() {
        let mut new_path = names::set_aside_path(&path, stamp);
        let copy = paths.aside_dir.as_ref().map(|aside| aside.copy_path(stamp));
        let all = [&path, &new_path].into_iter().chain(&copy);
        let lines = runner
            .query(all.map(|it| Command::stat(it)).collect())
            .await?;
        let is_absent = |path: &str| lines.kind(path) == Some(Kind::Absent);
        let is_stamp_used = !is_absent(&new_path) || copy.iter().any(|copy| !is_absent(copy));
        if !is_absent(&path) {
            if is_stamp_used {
                // An interrupted run has used this stamp, and new data has appeared since.
                new_path = names::set_aside_path(&path, &base::stamp::stamp(Timestamp::now()));
            }
            runner.execute(Command::rename(&path, &new_path)).await?;
        }
        renames.push((path, new_path));
    }
    Ok(renames)
}

/// Refuses if removing the leftover would reach the files of a mount.
pub async fn check_removable(
    runner: &dyn HelperRunner,
    leftover: &Leftover,
) -> Result<(), NodeError> {
    let (place, path) = (runner.description(), &leftover.name);
    let lines = runner
        .send(Command::check_aside(&leftover.inner_path))
        .await?;
    if let [Outcome::Failed { errno: EXDEV, .. }] = lines[..] {
        let sentence =
            format!("{place}: there is a mount at or below \"{path}\", so nothing was deleted");
        let remedy =
            "find it on the node with `findmnt --list`, unmount it, and run this command again";
        return Err(Refusal::new(RefusalId::DataMountPoint, sentence, remedy).into());
    }
    ensure_success(place, lines).map(drop)
}

/// Permanently removes something that was set aside. The helper refuses any other path.
pub async fn remove_aside(runner: &dyn HelperRunner, path: &str) -> Result<(), NodeError> {
    runner.execute(Command::remove_aside(path)).await
}
