// SPDX-License-Identifier: Apache-2.0
//! Makes a binary available under another name.

use std::fs;
use std::io;
use std::path::Path;

/// Atomically creates or replaces `link` as a symbolic link to a binary. On Windows it makes a
/// copy, because links need privileges. A relative `target` is relative to the link's directory.
pub fn link_program(target: &Path, link: &Path) -> io::Result<()> {
    let name = link.file_name().unwrap_or_default().to_string_lossy();
    let temporary = link.with_file_name(format!(".{name}.{}", std::process::id()));
    let result = link_or_copy(target, &temporary).and_then(|()| fs::rename(&temporary, link));
    if result.is_err() {
        let _ = fs::remove_file(&temporary);
    }
    result
}

#[cfg(unix)]
fn link_or_copy(target: &Path, link: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(target, link)
}

#[cfg(not(unix))]
fn link_or_copy(target: &Path, link: &Path) -> io::Result<()> {
    let directory = link.parent().unwrap_or(Path::new(""));
    fs::copy(directory.join(target), link).map(drop)
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn linking_replaces_the_old_link_and_leaves_no_temporary_file() {
        let directory = tempfile::tempdir().unwrap();
        let link = directory.path().join("link");
        for target in ["one", "two"] {
            link_program(Path::new(target), &link).unwrap();
            assert_eq!(fs::read_link(&link).unwrap(), Path::new(target));
        }
        let taken = directory.path().join("taken");
        fs::create_dir(&taken).unwrap();
        assert!(link_program(Path::new("one"), &taken).is_err());
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2);
    }
}
