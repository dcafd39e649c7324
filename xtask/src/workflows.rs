// SPDX-License-Identifier: Apache-2.0

//! The workflows run on GitHub only: what can be read in them is held here.

use std::fs;
use std::path::{Path, PathBuf};

use delivery::dist::platform;

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../.github/workflows")
}

#[test]
fn every_action_is_named_by_its_commit() {
    let mut seen = 0;
    for entry in fs::read_dir(folder()).unwrap() {
        let text = fs::read_to_string(entry.unwrap().path()).unwrap();
        let uses = text.lines().filter_map(|line| line.split_once("uses: "));
        for (_, action) in uses.filter(|(_, action)| !action.starts_with("./")) {
            let (_, commit) = action.split_once('@').unwrap();
            let (commit, version) = commit.split_once(" # v").unwrap_or((commit, ""));
            let is_commit = commit.len() == 40 && commit.chars().all(|c| c.is_ascii_hexdigit());
            assert!(is_commit && !version.is_empty(), "{action}");
            seen += 1;
        }
    }
    assert!(seen > 5, "{seen} actions");
}

#[test]
fn a_release_is_built_for_every_platform_that_manifests_know() {
    let release = fs::read_to_string(folder().join("release.yml")).unwrap();
    for platform in platform::ALL {
        let target = format!("target: {}", platform.triple);
        assert!(release.contains(&target), "{target}");
    }
}

#[test]
fn every_share_is_scheduled() {
    let workflow = fs::read_to_string(folder().join("scheduled.yml")).unwrap();
    let shares = format!("share: {:?}", Vec::from_iter(1..=lab::SHARES));
    assert!(workflow.contains(&shares), "{shares}");
}
