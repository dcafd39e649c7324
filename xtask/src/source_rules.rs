// SPDX-License-Identifier: Apache-2.0

//! The rules for every source file that clippy cannot check.

use std::path::{Path, PathBuf};

/// The first line of every Rust file (<https://spdx.dev/learn/handling-license-info>).
const HEADER: &str = "// SPDX-License-Identifier: Apache-2.0";

fn source_files() -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    // A source archive has no git history to ask.
    let is_source = |path: &Path| !path.ends_with("target");
    let files: Vec<_> = (["fuzz", "plugins", "shared", "tests", "xtask"].iter())
        .flat_map(|name| {
            walkdir::WalkDir::new(root.join(name))
                .into_iter()
                .filter_entry(|entry| is_source(entry.path()))
        })
        .map(|entry| entry.unwrap().into_path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "rs"))
        .collect();
    assert!(files.len() > 100, "only {} files were found", files.len());
    files
}

#[test]
fn every_source_file_says_its_licence() {
    let without: Vec<_> = source_files()
        .into_iter()
        .filter(|path| {
            let text = std::fs::read_to_string(path).unwrap_or_default();
            text.lines().next() != Some(HEADER)
        })
        .collect();
    assert!(
        without.is_empty(),
        "add `{HEADER}` as the first line of: {without:#?}"
    );
}

/// clippy's `disallowed-methods` cannot resolve this method.
#[test]
fn only_one_function_converts_an_error_number() {
    for path in source_files() {
        let text = std::fs::read_to_string(&path).unwrap();
        let is_exempt = path.ends_with("helper/src/output.rs") || path.ends_with(file!());
        assert!(
            is_exempt || !text.contains("Error::from_raw_os_error"),
            "{path:?}: macOS and Windows misread a node's error numbers; use node_helper::linux_error"
        );
    }
}
