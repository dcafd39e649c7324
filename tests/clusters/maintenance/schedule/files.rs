// SPDX-License-Identifier: Apache-2.0

//! The shipped files, and those that the jobs write.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

pub fn shipped(name: &str) -> String {
    let directory = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../plugins/kubectl-etcd-replace/deploy"
    );
    std::fs::read_to_string(Path::new(directory).join(name)).unwrap()
}

/// The command in the guide that begins with `start`.
pub fn from_guide(start: &str) -> &'static str {
    let mut lines = include_str!("../../../../docs/guides/backups.md").lines();
    lines
        .find(|it| it.starts_with(start))
        .unwrap()
        .trim_start_matches("sudo ")
}

/// The files in `directory` whose names contain `part`.
pub fn named(directory: &Path, part: &str) -> BTreeSet<PathBuf> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let found = entries.filter(|it| it.file_name().to_string_lossy().contains(part));
    found.map(|it| it.path()).collect()
}
