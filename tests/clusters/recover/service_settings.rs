// SPDX-License-Identifier: Apache-2.0

//! Services with a separate log directory, with users that log in by certificate, with a full database, or with
//! data that a recovery could overlook.

use std::time::Duration;

use lab::{ServiceLab, Style, Writers};

use crate::recover::operator::{NO_LOSS, Operator, corrupt};
use crate::recover::outage::{Keys, missing, start_writers};
use crate::recover::platforms::operator;

const RECOVER: [&str; 2] = ["recover", "--yes"];
/// `/var/log` is a mount of its own, so no rename reaches it from the data directory.
const WAL: &str = "/var/log/wal/etcd";
const DATA: &str = "/var/lib/etcd/default";

/// Three members that run as the user `etcd`.
fn cluster(name: &str) -> (ServiceLab, Operator) {
    let lab = ServiceLab::up(name, &[Style::Debian; 3]).unwrap();
    let user = operator(&lab);
    (lab, user)
}

fn on_every_node(lab: &ServiceLab, script: &str) -> Vec<String> {
    Vec::from_iter((0..3).map(|node| lab.shell(node, script).unwrap()))
}

fn restart_with(lab: &ServiceLab, setting: &str, while_stopped: &str) {
    let script = format!(
        "systemctl stop etcd; {while_stopped}; echo {setting} >>/etc/default/etcd; systemctl start --no-block etcd"
    );
    on_every_node(lab, &script);
    lab.wait_healthy().unwrap();
}

fn write_keys(lab: &ServiceLab) -> Keys {
    start_writers(&[lab.node(0).client_url()], &lab.client_files())
        .stop()
        .acknowledged
}

fn damage(lab: &ServiceLab, nodes: &[usize]) {
    for &node in nodes {
        lab.shell(node, "systemctl stop etcd").unwrap();
        corrupt(&lab.node(node).host_path(DATA));
    }
}

fn assert_keys_after_a_reboot(lab: &ServiceLab, keys: &Keys) {
    for node in 0..3 {
        lab.power_cycle(node).unwrap();
    }
    lab.wait_healthy().unwrap();
    assert_eq!(lab.member_list(0).unwrap().len(), 3);
    for node in 0..3 {
        assert_eq!(missing(keys, lab.etcdctl(node)), 0);
    }
}

#[test]
fn logs_on_their_own_disk() {
    let (lab, user) = cluster("recover-wal");
    let move_log = format!("install -d -o etcd /var/log/wal; mv {DATA}/member/wal {WAL}");
    restart_with(&lab, &format!("ETCD_WAL_DIR={WAL}"), &move_log);
    let keys = write_keys(&lab);
    damage(&lab, &[1, 2]);
    lab.shell(0, "systemctl stop etcd").unwrap();
    let checksums = |path: &str| on_every_node(&lab, &format!("cat {path}/*.wal | cksum"));
    let old_logs = checksums(WAL);
    let own_files = "find /var/log/wal /var/lib/etcd -name '*kubectl-etcd*'";

    // The run has ended between the two renames that put the restored log and database in place.
    let interrupt_swap = |words: &[&str]| {
        user.kill_after(words, "swap");
        let undo = format!("cd {DATA}; mv member .kubectl-etcd-recover.before-*/restored/");
        lab.shell(0, &undo).unwrap();
    };
    interrupt_swap(&RECOVER);
    user.expect(&["rollback", "--yes"], 0, "rolled back");
    assert_eq!(on_every_node(&lab, own_files), [""; 3]);
    assert_eq!(checksums(WAL)[1..], old_logs[1..]);
    // The first member may have been started again, on its old log.
    lab.shell(0, &format!("test -f {DATA}/member/snap/db"))
        .unwrap();

    user.kill_after(&RECOVER, "restore");
    interrupt_swap(&["resume"]);
    let report = user.expect(&["resume"], 0, NO_LOSS).stdout;
    let suffix = report
        .split_whitespace()
        .find_map(|word| word.strip_prefix("member.before-"));
    let old_log = format!("{WAL}.before-{}", suffix.unwrap());
    assert_eq!(checksums(&old_log)[1..], old_logs[1..]);
    assert_eq!(on_every_node(&lab, own_files), [""; 3]);
    on_every_node(&lab, &format!("test ! -e {DATA}/member/wal"));
    assert_keys_after_a_reboot(&lab, &keys);

    user.expect(&["cleanup", "n1", "--confirm", &old_log], 0, "removed");
    lab.shell(0, &format!("test ! -e {old_log}; test -d {WAL}"))
        .unwrap();
}

#[test]
fn users_that_log_in_with_certificates() {
    let (lab, mut user) = cluster("recover-users");
    restart_with(&lab, "ETCD_CLIENT_CERT_AUTH=true", "true");
    // The members' certificates have the common name `etcd`, and that of the lab has `client`.
    for words in [
        "role add root",
        "user add root --no-password",
        "user add client --no-password",
        "user add etcd --no-password",
        "user grant-role root root",
        "user grant-role client root",
        "auth enable",
    ] {
        lab.etcdctl(0).call(words.split(' '));
    }
    let keys = put_keys(&lab);
    damage(&lab, &[1, 2]);
    let refusal = user.expect(&RECOVER, 3, r#"the role root to "etcd""#);
    lab::assert_contains(&refusal.text(), "--cert FILE --key FILE");
    assert_eq!(user.run_directory(), None);

    let [_, certificate, key] = lab.client_files().map(|path| path.display().to_string());
    user.access
        .extend([format!("--cert={certificate}"), format!("--key={key}")]);
    // Now only the logs have the users.
    damage(&lab, &[0]);
    user.expect(&RECOVER, 0, NO_LOSS);

    lab.etcdctl(0).call("user grant-role etcd root".split(' '));
    damage(&lab, &[1, 2]);
    let user = operator(&lab);
    user.expect(&["repair", "--yes", &user.access[0]], 0, "");
    assert_keys_after_a_reboot(&lab, &keys);
    let outsider = lab.etcdctl(0).args(["--user=root:none", "get", "key"]);
    assert!(!outsider.try_it());
}

#[test]
fn keys_of_the_v2_store_need_consent() {
    let (lab, user) = cluster("recover-v2");
    restart_with(&lab, "ETCD_ENABLE_V2=true", "true");
    damage(&lab, &[1, 2]);
    user.expect(&RECOVER, 0, NO_LOSS);

    let mut curl = lab::Run::new("curl").args(["-sSf", "--noproxy", "*", "-XPUT", "-dvalue=x"]);
    for (flag, file) in ["--cacert", "--cert", "--key"]
        .into_iter()
        .zip(lab.client_files())
    {
        curl = curl.arg(flag).arg(file);
    }
    let url = format!("{}/v2/keys/config", lab.node(0).client_url());
    curl.arg(url).attempt().unwrap();
    damage(&lab, &[1, 2]);
    user.expect(&RECOVER, 3, "v2 store, which has up to 1 key");
    let accepting = [&RECOVER[..], &["--accept-data-loss"]].concat();
    let report = user.expect(&accepting, 0, "v2 store: not kept");
    assert!(!report.text().contains(NO_LOSS), "{report:?}");
}

/// This has too many records for the simulation of an incident script.
#[test]
fn an_old_record_that_differs_across_a_compaction_is_not_overwritten() {
    let (lab, user) = cluster("recover-old-record");
    for key in ["only-good-copy", "later"] {
        lab.etcdctl(0).call(["put", key, "value"]);
    }
    lab.wait_healthy().unwrap();
    lab.shell(0, "systemctl stop etcd").unwrap();
    lab.etcdctl(2).call(["compact", "--physical", "3"]);
    let puts = String::from_iter((0..128).map(|number| format!("put key{number} value\n")));
    for _ in 0..165 {
        assert!(
            lab.etcdctl(2)
                .args(["txn"])
                .input(format!("\n{puts}\n\n"))
                .try_it()
        );
    }
    let rename = format!(
        "systemctl stop etcd; cd {DATA}/member/snap; for at in $(grep -boa only-good-copy db | cut -d: -f1); do printf n | dd of=db bs=1 seek=$at conv=notrunc; done"
    );
    lab.shell(2, &rename).unwrap();
    lab.shell(
        1,
        &format!("systemctl stop etcd; rm -r {DATA}/member/snap/db"),
    )
    .unwrap();

    let checksums = || on_every_node(&lab, &format!("cat {DATA}/member/wal/*.wal | cksum"));
    let before = checksums();
    let asked = user.expect(&["repair", "--yes", &user.access[0]], 3, "databases differ");
    lab::assert_contains(&asked.text(), "only-good-copy");
    user.expect(
        &["restart", "n1", "n3", "--yes", &user.access[0]],
        3,
        "start-unsafe",
    );
    assert_eq!(checksums(), before);
}

/// The writers use etcd's JSON gateway, which takes no user from a certificate.
fn put_keys(lab: &ServiceLab) -> Keys {
    let keys = Keys::from_iter((0..5).map(|number| format!("/writer/{number}")));
    for key in &keys {
        lab.etcdctl(0).call(["put", key, "value"]);
    }
    keys
}

/// Overwrites one key until the database is larger than its quota.
fn fill_quota(lab: &ServiceLab) {
    let put = || {
        lab.etcdctl(0)
            .args(["put", "filler"])
            .input("x".repeat(1 << 20))
            .try_it()
    };
    // etcd checks the size at its last commit, so concurrent writes pass the quota.
    std::thread::scope(|scope| {
        for _ in 0..6 {
            scope.spawn(|| while put() {});
        }
    });
    lab::assert_contains(&lab.etcdctl(0).call(["alarm", "list"]), "NOSPACE");
}

#[test]
fn a_full_database() {
    let (lab, user) = cluster("recover-full");
    restart_with(&lab, "ETCD_QUOTA_BACKEND_BYTES=16777216", "true");
    let keys = write_keys(&lab);
    let recover = || {
        damage(&lab, &[1, 2]);
        user.expect(&RECOVER, 0, NO_LOSS);
        assert_eq!(missing(&keys, lab.etcdctl(2)), 0);
        assert_eq!(lab.etcdctl(0).call(["alarm", "list"]).trim(), "");
    };

    // A client that keeps trying raises another alarm before the new cluster is defragmented.
    let urls = [lab.node(0).client_url()];
    let client = Writers::start(&urls, &lab.client_files(), 1, Duration::from_millis(100)).unwrap();
    fill_quota(&lab);
    recover();
    client.stop();

    // The operator has disarmed the alarm, so only the recovery's own write raises one.
    fill_quota(&lab);
    lab.etcdctl(0).call(["alarm", "disarm"]);
    recover();

    // Keys that no compaction removes really exceed the quota.
    restart_with(&lab, "ETCD_QUOTA_BACKEND_BYTES=65536", "true");
    damage(&lab, &[1, 2]);
    user.expect(&RECOVER, 1, "even after compaction, and etcd's quota is 64");
}

#[test]
fn a_node_that_has_data_but_no_service_is_not_destroyed() {
    let lab = ServiceLab::up("recover-moved", &[Style::Etcdadm; 3]).unwrap();
    let user = operator(&lab);
    for node in [1, 2] {
        let script = "systemctl disable --now etcd; mv /etc/systemd/system/etcd.service /etc/etcd /var/tmp; systemctl daemon-reload";
        lab.shell(node, script).unwrap();
    }
    let recover = [
        "recover",
        "--dry-run",
        "--destroyed=n2",
        "--destroyed=n3",
        "--accept-data-loss",
    ];
    user.expect(&recover, 2, "responds, so it is not destroyed");
    for node in [1, 2] {
        lab.shell(node, "mv /var/lib/etcd/member /var/tmp/elsewhere")
            .unwrap();
    }
    user.expect(&recover, 2, "responds, so it is not destroyed");
    let refused = user.expect(&recover[..2], 3, "no etcd was found on n2, n3");
    assert!(!refused.stderr.contains("--destroyed"), "{refused:?}");
}
