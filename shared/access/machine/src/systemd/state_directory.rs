// SPDX-License-Identifier: Apache-2.0

//! Locates the files of a unit with `DynamicUser=`. systemd keeps its `StateDirectory=` in a directory that only
//! root can enter, and gives it to the user of each start, whose id can change (systemd.exec(5)).

use std::path::Path;

use super::Unit;

const PUBLIC_STATE: &str = "/var/lib";
pub const PRIVATE_STATE: &str = "/var/lib/private";

/// A path in the state directory of a dynamic user, as the node sees it.
#[derive(Debug, PartialEq, Eq)]
pub struct PrivatePath {
    pub path: String,
    pub state_directory: String,
    /// The link to `state_directory`, which systemd creates at each start.
    pub link: String,
}

impl Unit {
    pub fn has_dynamic_user(&self) -> bool {
        self.get("DynamicUser") == "yes"
    }

    /// The paths of `StateDirectory=`, as the service sees them.
    pub(super) fn state_directories(&self) -> impl Iterator<Item = String> {
        self.state_names()
            .map(|name| format!("{PUBLIC_STATE}/{name}"))
    }

    fn state_names(&self) -> impl Iterator<Item = &str> {
        let entries = self.get("StateDirectory").split_whitespace();
        entries.filter_map(|entry| entry.split(':').next())
    }

    /// Returns `None` unless the unit has a dynamic user, and `path` is in one of its state directories.
    pub fn private_path(&self, path: &str) -> Option<PrivatePath> {
        if !self.has_dynamic_user() || path.contains("/..") {
            return None;
        }
        let path = Path::new(path);
        let relative = (path.strip_prefix(PRIVATE_STATE))
            .or_else(|_| path.strip_prefix(PUBLIC_STATE))
            .ok()?;
        let name = self.state_names().find(|name| relative.starts_with(name))?;
        Some(PrivatePath {
            path: format!("{PRIVATE_STATE}/{}", relative.display()),
            state_directory: format!("{PRIVATE_STATE}/{name}"),
            link: format!("{PUBLIC_STATE}/{name}"),
        })
    }
}
