// SPDX-License-Identifier: Apache-2.0

//! Lists the files that a program left behind.

use std::path::{Path, PathBuf};

/// The paths of a directory's entries, in no particular order.
pub fn paths_in(directory: impl AsRef<Path>) -> impl Iterator<Item = PathBuf> {
    let entries = std::fs::read_dir(directory).unwrap();
    entries.map(|entry| entry.unwrap().path())
}

/// The names of a directory's entries, in no particular order.
pub fn names_in(directory: impl AsRef<Path>) -> impl Iterator<Item = String> {
    paths_in(directory).map(|path| path.file_name().unwrap().to_str().unwrap().to_owned())
}
