// SPDX-License-Identifier: Apache-2.0

//! Checks the relative links of every Markdown page, and the pages that other files name.

use std::fs;
use std::path::{Path, PathBuf};

fn pages_in(directory: &Path) -> Vec<PathBuf> {
    let files = walkdir::WalkDir::new(directory).into_iter();
    files
        .map(|entry| entry.unwrap().into_path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "md"))
        .collect()
}

fn has_heading(page: &Path, anchor: &str) -> bool {
    let text = fs::read_to_string(page).unwrap();
    text.lines()
        .filter(|line| line.starts_with('#'))
        .any(|line| {
            let mut slug = line
                .trim_start_matches('#')
                .trim()
                .to_lowercase()
                .replace(' ', "-");
            slug.retain(|c| c.is_alphanumeric() || "-_".contains(c));
            slug == anchor
        })
}

pub(super) fn markdown_pages() -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut pages = pages_in(&root.join("docs"));
    pages.extend(
        ["README.md", "SECURITY.md", "CHANGELOG.md", "krew/README.md"].map(|name| root.join(name)),
    );
    pages
}

#[test]
fn every_relative_link_resolves() {
    let mut broken = Vec::new();
    for page in markdown_pages() {
        let text = fs::read_to_string(&page).unwrap();
        let links = text
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() {
                page.clone()
            } else {
                page.with_file_name(file)
            };
            if !target.exists() || !(anchor.is_empty() || has_heading(&target, anchor)) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

/// The paths of the manual's pages that `text` names.
fn named_pages(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && !"/-_.".contains(c));
    words
        .map(|word| word.trim_start_matches("../").trim_end_matches('.'))
        .filter(|word| Path::new(word).extension().is_some_and(|it| it == "md"))
        .filter(|word| {
            ["docs/guides/", "docs/reference/", "docs/development/"]
                .iter()
                .any(|folder| word.starts_with(folder))
        })
}

#[test]
fn every_page_that_a_message_or_a_comment_names_exists() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let folders = ["plugins", "shared", "tests", "xtask", "krew", ".github"];
    let (mut count, mut missing) = (0, Vec::new());
    for folder in folders {
        let files = walkdir::WalkDir::new(root.join(folder)).into_iter();
        for file in files.filter_entry(|it| {
            !["target", "fixtures"]
                .map(Some)
                .contains(&it.file_name().to_str())
        }) {
            let file = file.unwrap().into_path();
            // Directories and binary files name no page.
            let text = fs::read_to_string(&file).unwrap_or_default();
            for page in named_pages(&text) {
                count += 1;
                if !root.join(page).is_file() {
                    missing.push(format!("{}: {page}", file.display()));
                }
            }
        }
    }
    assert!(count > 30, "only {count} names were found");
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn a_page_is_found_in_a_string_and_at_the_end_of_a_sentence() {
    let text =
        "\"docs/guides/slow.md#limits\", k3s: docs/cli/etcd.md. See ../docs/reference/json.md.";
    let found = Vec::from_iter(named_pages(text));
    assert_eq!(found, ["docs/guides/slow.md", "docs/reference/json.md"]);
}
