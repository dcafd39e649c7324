// SPDX-License-Identifier: Apache-2.0

//! Records the text and the JSON shape of the commands that work on files, so that a change shows in review.

use diagnosis::testing::recorded::{assert_section, json_shape};
use kube_objects::Profile;
use serde_json::json;

use super::*;

const RECORDED: &str = "../../tests/etcd_health_db/recorded.txt";
/// The objects whose keys are data.
const MAPS: &[&str] = &["fault_counts", "captured"];

/// Runs each line beside sound and damaged files, records its text, and returns its JSON.
fn record(lines: &[&str]) -> Vec<Value> {
    let user = User::default();
    let put = |name: &str, bytes: &[u8]| {
        fs::create_dir_all(user.file(name).parent().unwrap()).unwrap();
        fs::write(user.file(name), bytes).unwrap();
    };
    let wal = "0000000000000000-0000000000000000.wal";
    let snap = "0000000000000002-0000000000000015.snap";
    let recording = "../../../shared/report/log-report/tests/data";
    for (name, source) in [
        ("snapshot.db", "etcd-3.5.1-snapshot.db"),
        ("data/member/snap/db", "etcd-3.5.1-db"),
        (&format!("data/member/snap/{snap}"), snap),
        (&format!("data/member/wal/{wal}"), wal),
        (
            "other.db",
            "../../../shared/change/operations/testdata/three-members.db",
        ),
        ("healthy.log", "../logs/3.5.16/healthy.log"),
        ("corrupt.log", "../logs/3.5.16/multiref.log"),
        ("slow.log", "../logs/3.5.16/slow-disk.log"),
        (
            "status.json",
            &format!("{recording}/one-lost/endpoint-status.json"),
        ),
        (
            "members.json",
            &format!("{recording}/one-lost/member-list.json"),
        ),
        ("bundle.tar.xz", &format!("{recording}/two-lost.tar.xz")),
    ] {
        put(name, &fs::read(fixture(source)).unwrap());
    }
    let mut bytes = fs::read(fixture("etcd-3.5.1-db")).unwrap();
    let start = key_page(&bytes) * PAGE_BYTES;
    bytes[start..start + PAGE_BYTES].fill(0);
    put("damaged.db", &bytes);

    let mut documents = Vec::new();
    for line in lines {
        let run = |more: &[&str]| {
            let mut command = user.command(HEALTH);
            Output::of(
                command
                    .current_dir(&user.home)
                    .args(line.split(' '))
                    .args(more),
            )
        };
        let done = run(&[]);
        let text = format!(
            "{}{}[exit {}]",
            done.stdout,
            done.stderr,
            done.code.unwrap()
        );
        assert_section(RECORDED, line, &text);
        documents.push(run(&["-o", "json"]).json());
    }
    documents
}

#[test]
fn logs() {
    let documents = record(&[
        "logs healthy.log",
        "logs corrupt.log",
        "logs bundle.tar.xz",
        "logs status.json members.json slow.log",
    ]);
    assert_section(RECORDED, "logs: JSON", &json_shape(&documents, MAPS));
}

#[test]
fn db() {
    let mut documents = record(&[
        "db snapshot.db",
        "db data",
        "db data/member/snap/db",
        "db damaged.db",
        "db data --rev 25",
    ]);
    // No fixture is the backup of a real Kubernetes cluster.
    let profile = json!({
        "last_written": 1_800_000_000,
        "nodes": [{"name": "cp1", "kubelet_version": "v1.34.1", "is_control_plane": true, "pod_ranges": ["10.244.0.0/24"]}],
        "ca_fingerprints": ["5c10"],
        "service_range": "10.96.0.0/12",
        "values": [{"resource": "secrets", "sealing": {"provider": "aescbc", "version": "v1", "name": "key1"}, "count": 1, "samples": []}],
    });
    let mut fields = json!(Profile::default());
    fields
        .as_object_mut()
        .unwrap()
        .extend(profile.as_object().unwrap().clone());
    let profile: Profile = serde_json::from_value(fields).unwrap();
    documents.push(json!({"backup": db_report::BackupFacts::new(&profile)}));
    assert_section(RECORDED, "db: JSON", &json_shape(&documents, MAPS));
}

#[test]
fn diff() {
    let documents = record(&[
        "diff snapshot.db data",
        "diff snapshot.db other.db",
        "diff damaged.db snapshot.db",
    ]);
    assert_section(RECORDED, "diff: JSON", &json_shape(&documents, MAPS));
}

#[test]
fn top() {
    let mut documents = record(&["top snapshot.db"]);
    // A file has no rates, so this stands in for a member that is written to.
    let mut tally = top::Tally::default();
    let object = json!({"apiVersion": "v1", "metadata": {
        "managedFields": [{"manager": "scanner", "time": "2026-01-01T00:00:01Z"}],
        "ownerReferences": [{"kind": "Job", "name": "scan"}],
    }});
    let value = object.to_string();
    for number in 0..2000 {
        let key = format!("/registry/events/shop/scan-{number}");
        let usage = top::KeyUsage {
            current_bytes: 500_000,
            history_bytes: 0,
            old_revisions: 0,
        };
        tally.add(key.as_bytes(), value.as_bytes(), usage);
        tally.add_write(key.as_bytes(), value.as_bytes(), top::Change::Created);
    }
    let report = tally.finish(top::Report {
        source: top::Source::Member,
        source_name: "etcd-n1".to_owned(),
        quota_bytes: Some(2 << 30),
        file_bytes: Some(2 << 30),
        free_bytes: Some(1 << 30),
        history_seconds: Some(300),
        sample_seconds: Some(5.0),
        ..top::Report::default()
    });
    let mut text = top::render(&report, None, /* plain */ false);
    while let Some(start) = text.find('\x1b') {
        text.replace_range(start..=start + text[start..].find('m').unwrap(), "");
    }
    assert_section(RECORDED, "top: a member", &text);
    documents.push(serde_json::from_str(&report.to_json()).unwrap());
    assert_section(RECORDED, "top: JSON", &json_shape(&documents, MAPS));
}
