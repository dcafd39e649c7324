// SPDX-License-Identifier: Apache-2.0

//! Whatever a file holds, what is printed steers no terminal but by our own styles.

use std::fs;
use std::path::Path;

use db_report::{FilesReport, InspectOptions, inspect, render, render_json};

use crate::fuzzed::assert_printable;
use crate::writer::{PAGE_BYTES, database, key_value, revision};

/// Clears the screen, sets the title, turns the text, and the one-byte form of the first.
const NASTY: &str = "\u{1b}[2J\u{1b}]0;owned\u{7}\u{202e}\u{9b}2J\r";

fn look(path: &Path) -> FilesReport {
    inspect(path, &InspectOptions::default(), &|_| ()).unwrap()
}

/// Records under a prefix that is nasty without being a control character of C0, and under one
/// that is.
fn nasty_database() -> Vec<u8> {
    let keys = (0..40).map(|n| match n % 3 {
        0 => format!("/registry/{NASTY}/ns/name-{n}"),
        1 => format!("/registry/pods\u{202e}/ns/name-{n}"),
        _ => format!("{NASTY}{n}"),
    });
    let records = keys.zip(2..).map(|(key, main)| {
        let value = key_value(key.as_bytes(), main, &[7; 300]);
        (revision(main, 0, false), value)
    });
    let member = serde_json::json!({
        "id": 7, "name": NASTY, "peerURLs": [NASTY], "clientURLs": [NASTY],
    });
    let version = format!("3.5.0{NASTY}");
    database(&[
        (NASTY, vec![(b"a".to_vec(), b"b".to_vec())]),
        (
            "cluster",
            vec![(b"clusterVersion".to_vec(), version.into_bytes())],
        ),
        ("key", records.collect()),
        (
            "members",
            vec![(NASTY.into(), member.to_string().into_bytes())],
        ),
        ("members_removed", vec![("\u{202e}7".into(), Vec::new())]),
        ("meta", Vec::new()),
        ("turned\u{202e}", Vec::new()),
    ])
}

#[test]
fn nothing_of_a_file_steers_the_terminal() {
    let dir = tempfile::tempdir().unwrap();
    let snap = dir.path().join("member/snap");
    fs::create_dir_all(&snap).unwrap();
    // Names of files are their maker's choice, too.
    fs::write(snap.join(format!("x{NASTY}.snap")), NASTY).unwrap();
    fs::write(snap.join(format!("x{NASTY}.broken")), NASTY).unwrap();
    let sound = nasty_database();
    let leaf = (2..sound.len() / PAGE_BYTES)
        .rfind(|page| {
            sound[page * PAGE_BYTES + 8] == 2
                && sound[page * PAGE_BYTES + 10] > 5
                && sound[page * PAGE_BYTES + 16] == 0
        })
        .unwrap();
    // As it is, and with its records behind a broken page: then they are told as lost.
    for is_broken in [false, true] {
        let mut bytes = sound.clone();
        if is_broken {
            bytes[leaf * PAGE_BYTES + 8] = 0x40;
        }
        fs::write(snap.join("db"), &bytes).unwrap();
        for path in [dir.path().to_owned(), snap.join("db")] {
            let report = look(&path);
            let text = render(&report);
            assert_printable(&text);
            assert!(text.contains("\\u{202e}"), "{text}");
            assert_printable(&render_json(&report));
        }
    }
}

#[test]
fn json_still_says_what_the_file_says() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    fs::write(&path, nasty_database()).unwrap();
    let json: serde_json::Value = serde_json::from_str(&render_json(&look(&path))).unwrap();
    let identity = &json["database"]["state"]["identity"];
    assert_eq!(identity["members"][0]["peer_urls"][0], NASTY);
}
