// SPDX-License-Identifier: Apache-2.0

//! `top` on real etcd and on its snapshot, compared with what etcdctl returns.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lab::User;
use lab::loopback::EtcdProcesses;
use lab::setup::EtcdRelease;
use serde_json::{Value, json};

use crate::maintenance::data::{BLOBS, Data, QUOTA};

pub fn report(user: &User, arguments: &str) -> Value {
    lab::eventually("a report of the keys", || {
        user.run(&(user.health(&format!("top -o json {arguments}")) + " > top.json"));
        let found: Value = serde_json::from_slice(&std::fs::read(user.file("top.json")).unwrap())
            .unwrap_or_default();
        let notes = found["notes"].to_string();
        println!("{notes}");
        found["revision"].is_number().then_some(found).ok_or(notes)
    })
}

#[track_caller]
pub fn assert_counted(report: &Value, data: &Data<'_>, prefix: &str) {
    let keys = data.keys(prefix);
    let length = |text: &Value| STANDARD.decode(text.as_str().unwrap()).unwrap().len();
    let bytes: usize = keys
        .iter()
        .map(|it| length(&it["key"]) + length(&it["value"]))
        .sum();
    let found = lab::items(&report["resources"])
        .find(|it| it["prefix"] == prefix)
        .unwrap();
    assert_eq!(found["objects"], keys.len());
    // A busy machine counts as a slow link, over which each size is a rounded mean.
    let is_slow = report["notes"].to_string().contains("The link is slow");
    let rounding = if is_slow { 2 * keys.len() as u64 } else { 0 };
    let counted = found["current_bytes"].as_u64().unwrap();
    assert!(
        counted.abs_diff(bytes as u64) <= rounding,
        "{counted} {bytes}"
    );
}

#[test]
fn a_member_and_its_snapshot_agree_with_etcdctl() {
    let cluster =
        EtcdProcesses::start_with(&EtcdRelease::Bookworm, 1, &["--quota-backend-bytes", QUOTA])
            .unwrap();
    let (user, data) = (User::of(&cluster), Data(&|| cluster.etcdctl(0)));
    user.expect_health(
        "top --sample 100ms",
        0,
        &["NOTHING UNUSUAL", "Nothing was written"],
    );
    let value = json!({"apiVersion": "v1", "data": "hunter2", "metadata": {"managedFields": [{"manager": "scanner"}]}});
    for batch in 0..11 {
        let puts =
            (0..100).map(|n| format!("put /own/a.io/scans/n{batch}/{n} {:?}\n", value.to_string()));
        cluster
            .etcdctl(0)
            .arg("txn")
            .input(format!("\n{}\n\n", String::from_iter(puts)))
            .succeed();
    }
    assert!(data.put(0) && data.put(0));
    data.etcdctl(&[
        "compact",
        "--physical",
        &report(&user, "--sample 0")["revision"].to_string(),
    ]);
    assert!((0..4).all(|_| data.put(0)));
    data.etcdctl(&["del", "--prefix", "/own/a.io/scans/n3/"]);
    data.etcdctl(&[
        "snapshot",
        "save",
        &user.file("saved.db").display().to_string(),
    ]);
    user.expect("gzip -k saved.db", 0, &[]);
    let reports = ["--sample 0", "saved.db", "saved.db.gz"].map(|source| report(&user, source));
    for found in &reports {
        assert_counted(found, &data, BLOBS);
        assert_counted(found, &data, "/own/a.io/scans/");
        assert_eq!(found["resources"][1]["name"], "scans.a.io");
        assert_eq!(found["resources"][1]["writer"], "scanner");
        assert_eq!(found["most_written"][0], reports[0]["most_written"][0]);
        assert_eq!(found["compact_revision"], reports[0]["compact_revision"]);
        assert!(!found.to_string().contains("hunter2"));
    }
    assert_eq!(reports[0]["conclusion"]["kind"], "rewrites");
    std::thread::scope(|scope| {
        let top = scope.spawn(|| {
            lab::eventually("a sampled write", || {
                let text = user.run(&user.health("top --plain --sample 1s")).stdout;
                lab::require(
                    text.contains("Most written: /app/counter, writes per second"),
                    text,
                )
            });
        });
        while !top.is_finished() {
            data.etcdctl(&["put", "/app/counter", "1"]);
        }
    });
    user.expect("truncate -s 100000 saved.db", 0, &[]);
    user.expect(
        "kubectl etcd-health top saved.db",
        1,
        &["etcd-health db saved.db"],
    );
}
