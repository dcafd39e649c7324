// SPDX-License-Identifier: Apache-2.0

use jiff::Timestamp;
use node_helper::{Kind, Outcome};

use super::names;
use super::places::Places;
use crate::NodeError;
use crate::transport::{HelperRunner, check};

/// Renames the member's data in place. Returns the old and new paths, including those that an
/// interrupted run had already renamed.
pub async fn set_aside(
    runner: &dyn HelperRunner,
    places: &Places,
    stamp: &str,
) -> Result<Vec<(String, String)>, NodeError> {
    let mut done = Vec::new();
    for path in places.to_set_aside() {
        let mut to = names::aside(&path, stamp);
        let copy = places.aside.as_ref().map(|aside| aside.copy(stamp));
        let mut words = vec!["stat", &path, "--", "stat", &to];
        if let Some(copy) = &copy {
            words.extend(["--", "stat", copy]);
        }
        let lines = check(runner.place(), runner.run(&words, None).await?)?;
        let absent = |wanted: &str| {
            lines.iter().any(|line| {
                matches!(line, Outcome::Stat(stat)
                    if stat.path == wanted && stat.kind == Kind::Absent)
            })
        };
        let is_taken = !absent(&to) || copy.as_ref().is_some_and(|copy| !absent(copy));
        if !absent(&path) && is_taken {
            // An interrupted run set the first data aside already; what is there now is newer.
            to = names::aside(&path, &base::stamp::stamp(Timestamp::now()));
        }
        if !absent(&path) {
            let lines = runner.run(&["rename", &path, &to], None).await?;
            check(runner.place(), lines)?;
        }
        done.push((path, to));
    }
    Ok(done)
}

/// Permanently removes something that was set aside. The helper refuses any other path.
pub async fn remove_aside(runner: &dyn HelperRunner, path: &str) -> Result<(), NodeError> {
    let lines = runner.run(&["remove-aside", path], None).await?;
    check(runner.place(), lines).map(drop)
}
