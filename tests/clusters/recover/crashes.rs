// SPDX-License-Identifier: Apache-2.0

//! All members are killed at once, and two databases are corrupt.

use std::fs;
use std::io::Write as _;
use std::process::{Command, Stdio};

use lab::{LabSpec, Leash, Output, PATIENCE, Run, eventually};

use crate::recover::operator::{NO_LOSS, REPLACE, etcdutl, step};
use crate::recover::outage::{Keys, Outage, missing};

const ALL: &[usize] = &[0, 1, 2];

#[test]
fn etcd_3_4_is_refused_rolled_back_resumed_and_cleaned_up() {
    let outage = Outage::new();
    let (user, tool) = (&outage.user, etcdutl());
    let recover = ["recover", "--yes", &tool];
    user.expect(&recover, 3, "has-quorum");
    let backup = outage.backup();
    let keys = outage.crash(ALL);
    user.expect(&recover, 3, "replace restart etcd-");

    outage.corrupt(&[0, 2]);
    let original = outage.checksums("member");
    // The image of etcd 3.4.23 has only etcdctl, which is enough.
    user.expect(&["recover", "--dry-run"], 4, NO_LOSS);
    let from_backup = ["recover", "--yes", &tool, "--snapshot", &backup];
    user.expect(&from_backup, 3, "newer-data-exists");
    let bytes = fs::read(&backup).unwrap();
    fs::write(&backup, &bytes[..bytes.len() / 2]).unwrap();
    user.expect(&from_backup, 3, "snapshot-damaged");
    user.expect(&["recover", &tool], 4, "log only");
    assert_eq!(user.run_directory(), None);

    user.kill_at(&recover, &step("choose", false));
    user.expect(&["status"], 0, "-recovery-");
    user.expect(&recover, 3, "another-replace");
    user.expect(&["rollback", "--yes"], 0, "rolled back");
    outage.assert_released(ALL);
    assert_eq!(outage.checksums("member"), original);

    user.kill_at(&recover, &step("restore", false));
    // A reboot must not bring an old member back.
    outage.lab.node(2).restart_engine().unwrap();
    assert_eq!(outage.lab.container_state(2).unwrap().status, "exited");
    user.kill_at(&["resume"], r#""event":"added""#);
    user.expect(&["rollback", "--yes"], 3, "too-late");
    let report = user.expect(&["resume"], 0, NO_LOSS).stdout;
    outage.assert_recovered(ALL, &keys);
    outage.lab.assert_consistent();
    assert_eq!(
        user.health()["healthy_members"].as_array().unwrap().len(),
        3
    );

    let old = report
        .split_whitespace()
        .find(|word| word.starts_with("member.before-"))
        .unwrap();
    assert_eq!(outage.checksums(old), original);
    user.expect(
        &[
            "cleanup",
            &outage.name(1),
            "--confirm",
            &format!("/var/lib/etcd/{old}"),
        ],
        0,
        "removed",
    );
    assert!(!outage.lab.node(1).data_dir().join(old).exists());
}

/// The members run again, so two of them crash-loop and the third waits for a quorum.
#[test]
fn etcd_3_5_is_recovered_with_the_command_that_health_advises() {
    let outage = Outage::of(with_raft_snapshots("3.5.16"));
    let keys = outage.crash(ALL);
    outage.corrupt(&[0, 1]);
    for node in outage.lab.members() {
        node.start_etcd().unwrap();
    }
    eventually("the advice to recover", || {
        let remedy = outage.user.health()["findings"][0]["remedy"].to_string();
        lab::require(remedy.contains("kubectl etcd-replace recover"), remedy)
    });
    files_are_copied_only_if_their_node_cannot_check_them(&outage);
    // The snapshot is saved after the start, so the resumed run has to save it.
    outage
        .user
        .kill_at(&["recover", "--yes"], &step("start", false));
    let output = outage.user.expect(&["resume"], 0, NO_LOSS);
    let record = fs::read(outage.user.run_directory().unwrap().join("recovery.json")).unwrap();
    let report = &serde_json::from_slice::<serde_json::Value>(&record).unwrap()["data"];
    let snapshot = report["snapshot"].as_str().unwrap();
    output.assert_stdout(snapshot);
    let mut restore = Command::new(etcdutl().strip_prefix("--etcdutl=").unwrap());
    // The restore verifies the checksum that the plugin has appended.
    restore.args(["snapshot", "restore", snapshot, "--data-dir"]);
    let restored = restore.arg(outage.user.account.file("restored")).output();
    assert!(restored.as_ref().unwrap().status.success(), "{restored:?}");
    assert_eq!(report["loss"]["kind"], "none");
    outage.assert_recovered(ALL, &keys);
    outage.lab.assert_consistent();
    // This is what makes a client that cached the old state list it again.
    let read = outage
        .lab
        .etcdctl(&["get", "x", &format!("--rev={}", report["revision"])])
        .unwrap();
    lab::assert_contains(&read.stderr, "compacted");
}

fn files_are_copied_only_if_their_node_cannot_check_them(outage: &Outage) {
    const COPIED: &str = "copied to this machine";
    // With this limit, a copy of a database or a log would kill the plugin.
    let mut limited = outage.user.account.command("sh");
    limited.args(["-c", r#"ulimit -f 64 && exec "$@""#, "sh", REPLACE]);
    let plan = Output::of(
        limited
            .args(["recover", "--dry-run", "--dial-timeout=5s"])
            .args(&outage.user.access),
    );
    lab::assert_contains(&plan.stdout, NO_LOSS);
    lab::assert_lacks(&plan.stderr, COPIED);

    // A recovery does not use a file with such a name, so it must not rely on a check that does.
    let snap = outage.lab.node(2).data_dir().join("member/snap");
    let files = lab::paths_in(&snap);
    let newest = files
        .filter(|path| path.extension().is_some_and(|it| it == "snap"))
        .max()
        .unwrap();
    let stray = snap.join("my copy.snap");
    fs::rename(&newest, &stray).unwrap();
    let plan = outage.user.expect(&["recover", "--dry-run"], 4, COPIED);
    plan.assert_stdout(NO_LOSS);
    fs::rename(stray, newest).unwrap();
}

fn with_raft_snapshots(release: &str) -> LabSpec {
    let mut spec = LabSpec::named("recover").etcd(release).unwrap();
    spec.etcd
        .flags
        .push(("snapshot-count".to_owned(), "100".to_owned()));
    spec
}

/// Somebody repairs a second member after the plan was made.
#[test]
fn quorum_returns_before_the_stop() {
    let outage = Outage::new();
    let keys = outage.crash(&[1, 2]);
    let database = outage.lab.node(1).data_dir().join("member/snap/db");
    let sound = fs::read(&database).unwrap();
    outage.corrupt(&[1, 2]);
    let started_at = || {
        let inspect = ["inspect", "--format={{.State.StartedAt}}", "etcd"];
        outage.lab.node(0).docker(inspect).succeed()
    };
    let before = started_at();
    let etcdctl = || outage.lab.etcdctl_at(0);

    // `script` provides the terminal on which the plugin waits for the confirmation.
    let (screen, recover) = (
        outage.user.account.file("screen"),
        outage.user.command(&["recover"]),
    );
    let words = recover.get_args().map(|word| word.to_str().unwrap());
    let line = base::shell::join([REPLACE].into_iter().chain(words));
    let mut script = outage.user.account.command("script");
    script
        .args(["-qefc", &line])
        .arg(&screen)
        .env("NO_COLOR", "1");
    let mut child = Leash::spawn(script.stdin(Stdio::piped()).stdout(Stdio::null()));
    let shown = || String::from_utf8_lossy(&fs::read(&screen).unwrap_or_default()).into_owned();
    let cluster = lab::within("the plan", 2 * PATIENCE, || {
        let text = shown();
        let title = text
            .split_once("recover cluster ")
            .filter(|_| text.contains(NO_LOSS));
        let id = title.ok_or_else(|| text.clone())?.1.chars();
        Ok(id.take_while(char::is_ascii_hexdigit).collect::<String>())
    });

    fs::write(&database, sound).unwrap();
    outage.start(&[1]);
    eventually("the quorum", || etcdctl().args(["get", "x"]).attempt());
    let mut keyboard = child.stdin.take().unwrap();
    writeln!(keyboard, "{cluster}").unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(3), "{}", shown());
    assert!(shown().contains("has-quorum"), "{}", shown());
    assert_eq!(started_at(), before);
    assert_eq!(missing(&keys, etcdctl()), 0);
    outage.assert_released(ALL);
}

/// The journal becomes unwritable just before the new cluster would start.
pub fn rollback_after_the_swap() {
    let outage = Outage::new();
    outage.crash(ALL);
    outage.corrupt(&[1, 2]);
    let original = outage.checksums("member");
    let child = outage
        .user
        .run_until(&["recover", "--yes", &etcdutl()], &step("swap", false));
    let obstacle = outage
        .user
        .run_directory()
        .unwrap()
        .join(".recovery.json.new");
    fs::create_dir(&obstacle).unwrap();
    assert_eq!(child.end().code, Some(1));
    fs::remove_dir(obstacle).unwrap();
    assert_ne!(outage.checksums("member"), original);
    outage.user.expect(&["rollback", "--yes"], 0, "rolled back");
    assert_eq!(outage.checksums("member"), original);
    outage.assert_released(ALL);
}

pub fn rounds_beside_a_plain_restore() {
    let rounds = if lab::is_exhaustive() { 50 } else { 2 };
    let (mut written, mut lossy_rounds, mut lost) = (0, 0, 0);
    for round in 0..rounds {
        let release = ["3.4.23", "3.5.16"][usize::from(round >= rounds / 2)];
        let outage = Outage::of(with_raft_snapshots(release).with_short_elections());
        let keys = outage.crash(ALL);
        outage.corrupt(&[(round + 1) % 3, (round + 2) % 3]);
        let plain = lost_by_a_plain_restore(&outage, round % 3, &keys);
        assert_eq!(outage.user.recover(&[])["loss"]["kind"], "none");
        outage.assert_recovered(ALL, &keys);
        written += keys.len();
        lossy_rounds += usize::from(plain > 0);
        lost += plain;
        println!(
            "after {} rounds and {written} writes: recover lost 0, a plain restore lost {lost} in {lossy_rounds} rounds",
            round + 1
        );
    }
}

fn lost_by_a_plain_restore(outage: &Outage, survivor: usize, keys: &Keys) -> usize {
    let (binaries, directory) = (outage.lab.binaries(), tempfile::tempdir().unwrap());
    let etcdctl = || {
        Run::new(&binaries.etcdctl)
            .without_env("ETCDCTL_")
            .dir(directory.path())
    };
    let database = outage.lab.node(survivor).data_dir().join("member/snap/db");
    etcdctl()
        .args(["snapshot", "restore", "--skip-hash-check"])
        .arg(database)
        .succeed();
    let mut etcd = Command::new(&binaries.etcd);
    etcd.args([
        "--listen-client-urls=unix://c:0",
        "--advertise-client-urls=unix://c:0",
        "--listen-peer-urls=unix://p:0",
        "--enable-grpc-gateway=false",
    ]);
    let _etcd = Leash::spawn(etcd.current_dir(directory.path()).stderr(Stdio::null()));
    missing(keys, etcdctl().arg("--endpoints=unix://c:0"))
}

/// An edited record stands in for an older release, whose plan asked for less consent.
#[test]
fn a_resumed_recovery_takes_the_consent_that_it_asks_for() {
    let outage = Outage::new();
    let (user, backup) = (&outage.user, outage.backup());
    outage.crash(ALL);
    outage.corrupt(&[0, 2]);
    let recover = [
        "recover",
        "--yes",
        "--accept-data-loss",
        "--snapshot",
        &backup,
    ];
    user.kill_at(&recover, &step("choose", false));
    let path = user.run_directory().unwrap().join("recovery.json");
    let mut record: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    record["choices"]["accept_data_loss"] = false.into();
    fs::write(path, record.to_string()).unwrap();
    user.expect(&["resume"], 3, "--accept-data-loss");
    user.expect(&["resume", "--accept-data-loss"], 0, "recovered");
    outage.lab.assert_consistent();
}
