// SPDX-License-Identifier: Apache-2.0

//! Clusters on which the operator has already tried something.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};

use lab::{Lab, LabSpec, Output, PATIENCE, eventually};
use lab::{Leash, Run, until};
use serde_json::json;

use crate::recover::operator::{NO_LOSS, Operator, etcdutl};
use crate::recover::outage::Outage;

#[test]
fn a_snapshot_is_not_restored_beside_its_running_cluster() {
    let mut outage = Outage::new();
    let keys = outage.writers(&[0]).stop().acknowledged;
    let backup = outage.backup();
    outage.lab.inject("foreign-single-member", 0);
    outage.kill(&[0]);
    outage.lab.wait_led(0).unwrap();
    outage.user.access = vec![format!(
        "--docker-host={}",
        outage.lab.node(0).docker_host()
    )];
    let (user, tool, data) = (&outage.user, etcdutl(), outage.lab.node(0).data_dir());
    let others = [outage.name(1), outage.name(2)];
    let recover = ["recover", "--yes", &tool, "--snapshot", &backup];
    let destroyed = ["--destroyed", &others[0], "--destroyed", &others[1]];
    let insisting = [&recover[..], &destroyed].concat();
    user.expect(&recover, 3, "would create a second cluster");

    outage.wipe(&[0]);
    fs::set_permissions(&data, fs::Permissions::from_mode(0o755)).unwrap();
    user.expect(&insisting, 3, "would create a second cluster");
    outage.kill(&[1, 2]);
    outage.start(&[1]);
    eventually("the refusal of a restarted member", || {
        let dry_run = [&recover[..], &["--dry-run"]].concat();
        let text = Output::of(&mut user.command(&dry_run)).stderr;
        lab::require(text.contains("is still running"), text)
    });
    outage.kill(&[1]);
    user.expect(&recover, 3, &destroyed.join(" "));
    assert_eq!(user.run_directory(), None);

    user.expect(&insisting, 0, "It cannot be known");
    outage.assert_recovered(&[0], &keys);
    let open = lab::Run::new("find").arg(data.join("member"));
    assert_eq!(open.call(["-perm", "/077"]), "");
    let mode = |path| fs::metadata(data.join(path)).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode("member"), mode("member/snap/db")), (0o700, 0o600));
}

#[test]
fn a_first_member_that_cannot_start_is_rolled_back_and_a_lost_learner_is_removed() {
    let outage = Outage::new();
    let (lab, user, tool) = (&outage.lab, &outage.user, etcdutl());
    let keys = outage.crash(&[0, 1, 2]);
    outage.corrupt(&[1, 2]);
    let key = lab.node(0).host_path(&lab.node(0).certificate("-key"));
    fs::rename(&key, key.with_extension("away")).unwrap();
    let container = || lab.node(0).docker(["ps", "--all", "--quiet"]).succeed();
    let original = (outage.checksums("member"), container());
    let recover = ["recover", "--yes", &tool];
    user.expect(&recover, 3, "--even-if-would-fail");
    assert_eq!(user.run_directory(), None);

    let insisting = [&recover[..], &["--even-if-would-fail", "--wait=15s"]].concat();
    let failed = user.expect(&insisting, 1, "no such file");
    let rollback = failed.stderr.lines().last().unwrap().trim();
    let output = user.paste(rollback, &["--yes"]);
    output.assert_exit(0, &[]);
    assert_eq!((outage.checksums("member"), container()), original);
    outage.assert_released(&[0, 1, 2]);
    let snapshots = user.account.file(".local/state/kubectl-etcd/snapshots");
    for path in lab::paths_in(snapshots) {
        assert!(output.stderr.contains(path.to_str().unwrap()), "{path:?}");
    }

    fs::rename(key.with_extension("away"), &key).unwrap();
    user.kill_at(&recover, r#""event":"added""#);
    outage.kill(&[1]);
    outage.power_off(&[1]);
    user.expect(&["resume", "--destroyed", &outage.name(1)], 0, NO_LOSS);
    outage.assert_recovered(&[0, 2], &keys);

    // A recovery whose journal was lost leaves such a directory.
    let left = ".kubectl-etcd-recover.before-20260101T000000Z";
    fs::create_dir(lab.node(0).data_dir().join(left)).unwrap();
    let path = format!("/var/lib/etcd/{left}");
    user.expect(&["cleanup", &outage.name(0), "--confirm", &path], 0, left);
    outage.assert_released(&[0]);
}

/// A backup of another cluster is refused, although its members are then probed like our own.
pub fn foreign_snapshot() {
    let (outage, other) = (Outage::new(), Outage::new());
    let backup = other.backup();
    outage.kill(&[0, 1, 2]);
    let recover = ["recover", "--yes", "--snapshot", &backup];
    outage
        .user
        .expect(&recover, 3, "belongs to another cluster");
}

/// The newest segment and the database of one member were moved away, and another member is behind.
pub fn missing_segment() {
    let outage = Outage::new();
    let lab = &outage.lab;
    lab.make_follower(2).unwrap();
    let wal = lab.node(0).data_dir().join("member/wal");
    let second_segment = || {
        let mut names = lab::paths_in(&wal);
        names.find(|path| path.to_string_lossy().contains("/0000000000000001-"))
    };
    while second_segment().is_none() {
        let put = lab.etcdctl_at(0).args(["put", "/large"]);
        put.input(vec![b'x'; 1_400_000]).succeed();
    }
    outage.kill(&[2]);
    outage.crash(&[0, 1]);
    outage.power_off(&[1]);
    fs::remove_file(second_segment().unwrap()).unwrap();
    fs::remove_file(lab.node(0).data_dir().join("member/snap/db")).unwrap();
    let dry_run = ["recover", "--dry-run", "-ojson", &etcdutl()];
    let plan = outage.user.expect(&dry_run, 4, "last segment is full");
    let unread = [outage.name(0), outage.name(1)];
    assert_eq!(
        plan.json()["loss"]["reason"]["logs-not-read"],
        json!(unread)
    );
}

/// etcd 3.5.16 keeps the first peer URL in its database.
pub fn moved_member() {
    let outage = Outage::of(LabSpec::named("recover-moved").etcd("3.5.16").unwrap());
    let lab: &Lab = &outage.lab;
    lab.make_follower(1).unwrap();
    let (node, members) = (lab.node(1), lab.member_list(0).unwrap());
    let member = members.iter().find(|m| m.name == node.member_name());
    let url = node.peer_url().replace(":2380", ":2390");
    let update = [
        "member",
        "update",
        &member.unwrap().hex(),
        "--peer-urls",
        &url,
    ];
    lab.etcdctl_at(0).call(update);
    let flags = [
        ("initial-advertise-peer-urls", url.as_str()),
        ("listen-peer-urls", "https://0.0.0.0:2390"),
    ];
    lab.run_etcd_with(1, &flags).unwrap();
    lab.wait_healthy(PATIENCE).unwrap();
    let keys = outage.crash(&[0, 1, 2]);
    outage.corrupt(&[0, 1]);
    let report = outage.user.recover(&[]);
    assert_eq!(report["loss"]["kind"], "none");
    assert_eq!(report["left_out"], json!([]));
    outage.assert_recovered(&[0, 1, 2], &keys);
}

/// A member that lacks a write is forced. The others keep that write even if its log cannot be read.
pub fn forced_out() {
    let mut outage = Outage::new();
    outage.kill(&[1]);
    outage.lab.wait_led(1).unwrap();
    let etcdctl = outage.lab.etcdctl_at(2);
    etcdctl.call(["put", "late", "x"]);
    // Only the database shows that the write was committed, and etcd saves it every 100 ms.
    std::thread::sleep(std::time::Duration::from_millis(300));
    outage.kill(&[0, 2]);
    force(&outage, 1);
    outage.start(&[1]);
    eventually("the forced member", || {
        let put = outage.lab.etcdctl_at(1);
        let result = put.args(["put", "other", "x"]).ok();
        result.map_err(|error| error.to_string())
    });

    // Only the settings of n2 name n3.
    let peers = [0, 1].map(|at| format!("{}={}", outage.name(at), outage.lab.node(at).peer_url()));
    outage
        .lab
        .run_etcd_with(0, &[("initial-cluster", &peers.join(","))])
        .unwrap();
    outage.kill(&[0]);
    let ssh = format!("--ssh=root@{}", outage.lab.node(0).address);
    let report = Operator::new(vec![ssh], outage.lab.ssh().wrapper_folder).health();
    let advice = lab::advised(&report, "node");
    assert!(advice.iter().any(|it| it.contains("etcd-n3")), "{report:#}");

    let replace = ["node", "etcd-n3", "--yes"];
    outage.user.expect(&replace, 3, "has at least 1 write");
    outage.user.access.drain(..4);
    let unknown = "Lost, because only etcd-n3 has them: 1 object";
    outage.user.expect(&replace, 3, unknown);
}

/// Runs etcd once with `--force-new-cluster` on a stopped member's data, without a network.
fn force(outage: &Outage, node: usize) {
    let (binaries, directory) = (outage.lab.binaries(), tempfile::tempdir().unwrap());
    let mut etcd = Command::new("unshare");
    etcd.arg("--net").arg(&binaries.etcd).args([
        "--force-new-cluster",
        &format!("--name={}", outage.name(node)),
        "--listen-client-urls=unix://c:0",
        "--advertise-client-urls=unix://c:0",
        "--listen-peer-urls=unix://p:0",
        "--enable-grpc-gateway=false",
        "--data-dir",
    ]);
    etcd.arg(outage.lab.node(node).data_dir());
    let etcd = etcd.current_dir(directory.path()).stderr(Stdio::null());
    let _etcd = Leash::from(etcd.spawn().unwrap());
    let keys = until("the forced member", PATIENCE, || {
        let etcdctl = Run::new(&binaries.etcdctl).without_env("ETCDCTL_");
        let get = [
            "--endpoints=unix://c:0",
            "get",
            "/writer/",
            "--prefix",
            "--keys-only",
        ];
        let result = etcdctl.dir(directory.path()).args(get).ok();
        result.map_err(|error| error.to_string())
    });
    keys.unwrap();
}

/// A restore starts the indexes again, so they do not show whether a backup has the writes of a log.
#[test]
fn a_second_restore_of_a_backup_needs_consent_for_the_writes_in_the_logs() {
    let outage = Outage::new();
    let (lab, user, all) = (&outage.lab, &outage.user, [0, 1, 2]);
    let backup = outage.backup();
    outage.kill(&all);
    outage.wipe(&all);
    let peers = all.map(|at| format!("{}={}", outage.name(at), lab.node(at).peer_url()));
    let restore = |at: usize, part: &str| {
        let data = lab.node(at).data_dir();
        Run::new(&lab.binaries().etcdctl)
            .args(["snapshot", "restore", &backup, "--name", &outage.name(at)])
            .args(["--initial-cluster", &peers.join(",")])
            .args(["--initial-advertise-peer-urls", &lab.node(at).peer_url()])
            .args(["--initial-cluster-token=etcd-cluster-1", "--data-dir"])
            .arg(data.join("restored"))
            .succeed();
        fs::rename(data.join("restored").join(part), data.join(part)).unwrap();
        fs::remove_dir_all(data.join("restored")).unwrap();
    };
    let lose_databases = || {
        for at in all {
            fs::remove_file(lab.node(at).data_dir().join("member/snap/db")).unwrap();
        }
    };
    let start_with = |part| {
        for at in all {
            restore(at, part);
        }
        outage.start(&all);
        lab.leader().unwrap()
    };
    lab.etcdctl_at(start_with("member"))
        .call(["put", "/only-in-the-logs", "1"]);
    outage.kill(&all);
    lose_databases();
    let recover = ["recover", "--yes", "--snapshot", &backup];
    user.expect(&recover, 3, "newer-data-exists");

    // These writes take the logs past the backup's index.
    start_with("member/snap/db");
    let keys = outage.crash(&all);
    lose_databases();
    for name in all.map(|at| outage.name(at)) {
        let replay = [&recover[..], &["--source", &name]].concat();
        user.expect(&replay, 3, "is not known to contain (newer-data-exists)");
    }
    assert_eq!(user.run_directory(), None);

    // This is the procedure in docs/guides/recover.md.
    restore(0, "member/snap/db");
    user.recover(&[]);
    outage.assert_recovered(&all, &keys);
}
