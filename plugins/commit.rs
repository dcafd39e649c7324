// SPDX-License-Identifier: Apache-2.0

//! The build script of the plugins, which finds the commit for `--version`. No shared crate uses it, so
//! a new commit rebuilds none of them.
#![allow(clippy::print_stdout)]

use std::path::Path;
use std::process::Command;

/// `git archive` fills this in, as `.gitattributes` asks.
const ARCHIVED_COMMIT: &str = "$Format:%H$";
/// Relative to a plugin's directory. Naming it keeps git from finding a repository around unpacked sources.
const REPOSITORY: &str = "../../.git";

fn main() {
    println!("cargo::rerun-if-changed=../commit.rs");
    let commit = if ARCHIVED_COMMIT.starts_with('$') {
        checked_out_commit().unwrap_or_default()
    } else {
        ARCHIVED_COMMIT.to_owned()
    };
    let commit = commit.get(..12).unwrap_or("unknown");
    println!("cargo::rustc-env=SOURCE_COMMIT={commit}");
}

fn checked_out_commit() -> Option<String> {
    let branch = rev_parse(&["--symbolic-full-name", "HEAD"])?;
    for name in ["HEAD", "logs/HEAD", "reftable", &branch] {
        let path = rev_parse(&["--git-path", name])?;
        // Cargo would run this script for every build if it watched a missing file.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    rev_parse(&["HEAD"])
}

fn rev_parse(arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    git.args(["--git-dir", REPOSITORY, "rev-parse"]);
    let output = git.args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
