// SPDX-License-Identifier: Apache-2.0

//! Checks that the helper's build does not depend on its directory. `cargo xtask dist --twice` and
//! `reproducible.yml` check the plugins, whose builds take minutes.

#![allow(clippy::unwrap_used)]

use std::fs;
use std::path::Path;

use node_helper::{Architecture, binary};

// Only cargo calls the build script's `main`.
#[allow(dead_code)]
#[path = "../build.rs"]
mod build;

#[test]
fn another_folder_gives_the_same_program() {
    let elsewhere = tempfile::tempdir().unwrap();
    let source = elsewhere.path().join("program");
    copy_directory(
        &Path::new(env!("CARGO_MANIFEST_DIR")).join("program"),
        &source,
    );
    let name = std::env::consts::ARCH;
    let (_, triples) = build::TARGETS
        .iter()
        .find(|(candidate, _)| *candidate == name)
        .unwrap();
    let triple = triples
        .iter()
        .find(|candidate| build::is_installed(candidate))
        .unwrap();
    let out = elsewhere.path().join("out");
    let rebuilt = build::build(build::cargo, &source.join("Cargo.toml"), triple, &out).unwrap();

    let embedded = binary(Architecture::from_name(name).unwrap()).unwrap();
    assert!(
        embedded == fs::read(rebuilt).unwrap(),
        "two builds of the helper program differ"
    );
}

fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        let to = to.join(path.file_name().unwrap());
        if path.is_dir() {
            copy_directory(&path, &to);
        } else {
            fs::copy(&path, &to).unwrap();
        }
    }
}
