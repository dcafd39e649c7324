// SPDX-License-Identifier: Apache-2.0

//! What must never cost a good backup.

use std::fs::{self, File};
use std::time::{Duration, SystemTime};

use lab::{Running, ServiceLab, Style, User, assert_contains, assert_lacks};

use super::files::named;
use super::prometheus;
use crate::maintenance::advice::printed;
use crate::maintenance::data::Data;

const REFUSED: i32 = 3;

#[test]
fn no_failure_displaces_a_good_backup() {
    let lab = ServiceLab::with_short_elections("keep", &[Style::Etcdadm; 3]).unwrap();
    let shell = |nodes: &[usize], script: &str| {
        for node in nodes {
            lab.shell(*node, script).unwrap();
        }
    };
    let access = format!("--ssh ubuntu@{}", lab.node(0).address);
    let user = User::new(access, &lab.directory().join("bin"));
    let data = Data(&|| lab.etcdctl(0));
    // A node's spare disk is one that the test can fill.
    lab.mount_disk(0).unwrap();
    let directory = format!("/proc/{}/root/mnt/backups", lab.node(0).init_pid().unwrap());
    let files = |part| named(directory.as_ref(), part);
    let backup = user.replace(&format!(
        "snapshot {directory} --keep 2 --metrics-file metrics/prod.prom"
    ));
    let metrics = || fs::read_to_string(user.file("metrics/prod.prom")).unwrap();
    lab.fill(0..20).unwrap();
    for _ in 0..3 {
        user.expect(&backup, 0, &["saved"]);
    }
    let good = (files("-h1.db"), metrics());
    assert_eq!(good.0.len(), 2);
    let assert_unchanged = || assert_eq!((files("-h1.db"), metrics()), good);

    let halfway =
        Running::start(&mut user.shell(&format!("exec {backup}"))).until("a part", || {
            let parts = files(".part");
            parts
                .iter()
                .any(|it| it.metadata().is_ok_and(|it| it.len() > 0))
        });
    halfway.signal("STOP");
    user.expect(&backup, REFUSED, &["another run is saving"]);
    halfway.kill();
    assert_eq!(files(".part").len(), 1);
    assert_unchanged();

    shell(&[0], "cat /dev/zero > /mnt/filler || true");
    user.expect(&backup, 1, &["MB are missing"]);
    shell(&[0], "rm /mnt/filler");
    assert!(files(".part").is_empty());
    assert_unchanged();

    shell(&[1, 2], "systemctl stop etcd");
    for _ in 0..2 {
        user.expect(&backup, REFUSED, &["unconfirmed", "n1 had no quorum"]);
    }
    assert_eq!(files("unconfirmed").len(), 1);
    assert_unchanged();
    shell(&[1, 2], "systemctl start --no-block etcd");
    lab.wait_healthy().unwrap();
    user.expect(&backup, 0, &["unconfirmed.db"]);
    assert!(files("unconfirmed").is_empty());

    shell(
        &[2],
        "systemctl stop etcd; sed -i 's/item-7x7/item-7y7/' /var/lib/etcd/member/snap/db; systemctl start etcd",
    );
    lab.wait_healthy().unwrap();
    let good = files("-h1.db");
    user.expect(&backup, REFUSED, &["unconfirmed", "the members differ"]);
    assert_eq!(files("-h1.db"), good);

    let keys = data.keys("/registry/");
    shell(
        &[0, 1, 2],
        "systemctl stop etcd; rm -r /var/lib/etcd/member",
    );
    shell(&[0, 1, 2], "systemctl start --no-block etcd");
    lab.wait_healthy().unwrap();
    user.expect(&backup, REFUSED, &["wiped or restored", "-h2.db"]);
    let keep_more = backup.replace("--keep 2", "--keep 3");
    for name in 0..4 {
        data.put(name);
        user.expect(&keep_more, 0, &["never deletes"]);
    }
    assert_eq!((files("-h1.db"), files("-h2.db").len()), (good, 3));

    // Three newer backups must not hide those from before the wipe.
    shell(
        &[0, 1, 2],
        "systemctl stop etcd; rm -r /var/lib/etcd/member",
    );
    let text = user.expect_replace("recover --yes", REFUSED, &["The newest is"]);
    let restore = printed(&text, "recover").unwrap();
    assert_contains(&restore, "-h1.db");
    user.expect(&restore, 0, &["3 members"]);
    assert!(data.keys("/registry/") == keys);
    user.expect(&backup, 0, &["saved"]);

    let preflight = |flags| {
        user.run(&user.health(&format!("preflight n2 {flags}")))
            .stdout
    };
    assert_lacks(&preflight(""), "more than a day old");
    assert_contains(
        &preflight("-o prometheus"),
        "etcd_preflight_backup_revision{context=\"\",access=\"--ssh ",
    );
    user.expect_replace("snapshot old.db", 0, &[]);
    let old = File::open(user.file("old.db")).unwrap();
    old.set_modified(SystemTime::now() - Duration::from_hours(26))
        .unwrap();
    assert_contains(&preflight("--backups old.db"), "more than a day old");

    let unreachable = "snapshot other --keep 2 --metrics-file metrics/other.prom --endpoints";
    user.expect(
        &format!(
            "kubectl etcd-replace {unreachable} http://{}:1",
            lab.node(0).address
        ),
        1,
        &[],
    );
    prometheus::alerts_fire(&user.file("metrics"));
}
