// SPDX-License-Identifier: Apache-2.0

//! Every source file says its licence in its first line.

use std::path::Path;

/// The first line of every Rust file (<https://spdx.dev/learn/handling-license-info>).
const HEADER: &str = "// SPDX-License-Identifier: Apache-2.0";

#[test]
fn every_source_file_says_its_licence() {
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
    let without: Vec<_> = files
        .iter()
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
