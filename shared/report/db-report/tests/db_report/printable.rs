// SPDX-License-Identifier: Apache-2.0

//! Tests that control sequences in a file never reach the terminal.

use std::fs;
use std::path::Path;

use db_report::{FilesReport, InspectOptions, inspect, render, render_backup_json};

use crate::fuzzed::assert_printable;
use crate::writer::{PAGE_BYTES, database, key_value, revision};

/// Sequences that clear the screen, set the title, reverse the text, and clear again in 8-bit form.
const ESCAPES: &str = "\u{1b}[2J\u{1b}]0;owned\u{7}\u{202e}\u{9b}2J\r";

fn inspect_path(path: &Path) -> FilesReport {
    inspect(path, &InspectOptions::default(), &|_| ()).unwrap()
}

/// Builds a database with control characters and bidirectional overrides in its keys and names.
fn database_with_escapes() -> Vec<u8> {
    let keys = (0..40).map(|n| match n % 3 {
        0 => format!("/registry/{ESCAPES}/ns/name-{n}"),
        1 => format!("/registry/pods\u{202e}/ns/name-{n}"),
        _ => format!("{ESCAPES}{n}"),
    });
    let records = keys.zip(2..).map(|(key, main)| {
        let value = key_value(key.as_bytes(), main, &[7; 300]);
        (revision(main, 0, false), value)
    });
    let member = serde_json::json!({
        "id": 7, "name": ESCAPES, "peerURLs": [ESCAPES], "clientURLs": [ESCAPES],
    });
    let version = format!("3.5.0{ESCAPES}");
    database(&[
        (ESCAPES, vec![(b"a".to_vec(), b"b".to_vec())]),
        (
            "cluster",
            vec![(b"clusterVersion".to_vec(), version.into_bytes())],
        ),
        ("key", records.collect()),
        (
            "members",
            vec![(ESCAPES.into(), member.to_string().into_bytes())],
        ),
        ("members_removed", vec![("\u{202e}7".into(), Vec::new())]),
        ("meta", Vec::new()),
        ("turned\u{202e}", Vec::new()),
    ])
}

#[test]
fn control_sequences_in_files_are_escaped() {
    let dir = tempfile::tempdir().unwrap();
    let snap = dir.path().join("member/snap");
    fs::create_dir_all(&snap).unwrap();
    // File names are untrusted too.
    fs::write(snap.join(format!("x{ESCAPES}.snap")), ESCAPES).unwrap();
    fs::write(snap.join(format!("x{ESCAPES}.broken")), ESCAPES).unwrap();
    let sound = database_with_escapes();
    let leaf = (2..sound.len() / PAGE_BYTES)
        .rfind(|page| {
            sound[page * PAGE_BYTES + 8] == 2
                && sound[page * PAGE_BYTES + 10] > 5
                && sound[page * PAGE_BYTES + 16] == 0
        })
        .unwrap();
    // With a broken page, the report also prints the names of lost keys.
    for is_broken in [false, true] {
        let mut bytes = sound.clone();
        if is_broken {
            bytes[leaf * PAGE_BYTES + 8] = 0x40;
        }
        fs::write(snap.join("db"), &bytes).unwrap();
        for path in [dir.path().to_owned(), snap.join("db")] {
            let report = inspect_path(&path);
            let text = render(&report);
            assert_printable(&text);
            assert!(text.contains("\\u{202e}"), "{text}");
            assert_printable(&render_backup_json(&report, None));
        }
    }
}

#[test]
fn escaped_json_decodes_to_the_original_text() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    fs::write(&path, database_with_escapes()).unwrap();
    let json: serde_json::Value =
        serde_json::from_str(&render_backup_json(&inspect_path(&path), None)).unwrap();
    let identity = &json["database"]["state"]["identity"];
    assert_eq!(identity["members"][0]["peer_urls"][0], ESCAPES);
}
